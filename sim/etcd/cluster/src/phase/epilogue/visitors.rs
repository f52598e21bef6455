//! Clients that begin every kind of call that waits or streams, and leave at a random moment in a random way.

use std::convert::Infallible;

use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt as _};
use http_body::Frame;
use http_body_util::{Full, StreamBody};
use mettle_api::{etcdserverpb as pb, v3electionpb, v3lockpb};
use mettle_world::host::{CLIENT_PORT, ClientNumber, Host};
use tokio::sync::oneshot;
use tonic::body::Body;

use super::baseline::{self, RESERVED, metric, metrics_of};
use super::keys::{LARGE_BYTES, allows_large, get};
use super::line::{Line, framed};
use super::proxy::{self, PROXY};
use super::rig::{Checked, Rig, ensure};
use crate::client::watch_request;
use crate::target::ProxyOptions;

pub(super) const VISITOR: ClientNumber = ClientNumber::auxiliary(59);
const LOCK: &str = "~visit";
const HOLDER: &str = "~visit/0";

pub(super) async fn of_member(rig: &Rig) -> Checked {
    let idle = visit(rig, Host::Member(rig.member)).await?;
    baseline::of_member(rig, rig.member, 0, idle.as_ref().map(|_| VISITOR)).await
}

pub(super) async fn of_proxy(rig: &Rig) -> Checked {
    proxy::start(rig, ProxyOptions { cache_prefix: LOCK.into(), ..proxy::config(rig) }).await?;
    let idle = visit(rig, Host::Client(PROXY)).await?;
    baseline::of_proxy(rig, PROXY, idle.as_ref().map(|_| VISITOR)).await?;
    baseline::of_member(rig, rig.member, 1, None).await
}

/// Returns the connection if the client has only cancelled its calls.
async fn visit(rig: &Rig, server: Host) -> Checked<Option<Line>> {
    let bytes = if allows_large(&rig.run) && rig.one_in(3) { LARGE_BYTES } else { 1 };
    rig.put(HOLDER, vec![b'v'; bytes]).await?;
    let line =
        Line::new(&rig.run.client_env(VISITOR), server, CLIENT_PORT).recorded(&rig.run, VISITOR);
    let (mut calls, mut open_requests) = (Vec::new(), Vec::new());
    for (path, message, streams) in requests(rig.lease().await?) {
        let (open, closed) = oneshot::channel::<()>();
        // Any request may also stop in the middle of its message.
        let is_cut = rig.one_in(8);
        open_requests.extend((is_cut || streams && rig.one_in(2)).then_some(open));
        let first = Frame::data(message.slice(..message.len() - usize::from(is_cut)));
        let frames =
            stream::iter([Ok::<_, Infallible>(first)]).chain(stream::pending().take_until(closed));
        let line = if rig.one_in(2) { line.with("hasleader", "true") } else { line.clone() };
        calls.push(line.open(path, Body::new(StreamBody::new(frames))));
    }
    let mut calls = Box::pin(join_all(calls));
    tokio::select! {
        biased;
        () = rig.pause(4 << rig.below(7)) => {}
        _ = &mut calls => {}
    }
    if rig.one_in(3) {
        rig.run.transcript().step(None, format!("kill the {VISITOR}"));
        rig.run.environment.net.kill(Host::Client(VISITOR));
        return Ok(None);
    }
    Ok(rig.one_in(2).then_some(line))
}

/// Returns the path and the first message of each call, and whether more messages may follow.
fn requests(lease: i64) -> [(&'static str, Bytes, bool); 10] {
    let campaign = v3electionpb::CampaignRequest { name: LOCK.into(), lease, value: Bytes::new() };
    let put = pb::PutRequest { key: "~other".into(), ..Default::default() };
    [
        ("/etcdserverpb.Watch/Watch", framed(&watch_request(LOCK, "~visit0")), true),
        ("/etcdserverpb.Watch/Watch", framed(&watch_request("~other", "")), true),
        (
            "/etcdserverpb.Lease/LeaseKeepAlive",
            framed(&pb::LeaseKeepAliveRequest { id: lease }),
            true,
        ),
        ("/etcdserverpb.KV/Range", framed(&get(HOLDER)), false),
        ("/etcdserverpb.KV/RangeStream", framed(&get(HOLDER)), false),
        ("/etcdserverpb.KV/Put", framed(&put), false),
        ("/v3lockpb.Lock/Lock", framed(&v3lockpb::LockRequest { name: LOCK.into(), lease }), false),
        ("/v3electionpb.Election/Campaign", framed(&campaign), false),
        (
            "/v3electionpb.Election/Observe",
            framed(&v3electionpb::LeaderRequest { name: LOCK.into() }),
            false,
        ),
        ("/grpc.health.v1.Health/Watch", framed(&()), false),
    ]
}

/// Requests a large response from the member, and stays connected without reading it.
pub(super) async fn stop_reading(rig: &Rig) -> Checked {
    rig.put(HOLDER, vec![b'v'; LARGE_BYTES]).await?;
    let (path, message) = if rig.one_in(2) {
        ("/etcdserverpb.KV/Range", framed(&get(HOLDER)))
    } else {
        let read =
            pb::RequestOp { request: Some(pb::request_op::Request::RequestRange(get(HOLDER))) };
        (
            "/etcdserverpb.KV/Txn",
            framed(&pb::TxnRequest { success: vec![read], ..Default::default() }),
        )
    };
    let line = Line::new(&rig.run.client_env(VISITOR), Host::Member(rig.member), CLIENT_PORT)
        .recorded(&rig.run, VISITOR);
    let unread = line.open(path, Body::new(Full::new(message))).await?;
    rig.direct.inspect(unread.headers());
    rig.pause(3000).await;
    let reserved = metric(&metrics_of(rig, rig.member).await?, RESERVED);
    ensure!(
        rig,
        reserved > Some(0),
        "an unread response has no reservation: {path} at {}",
        rig.member
    );
    rig.pause(2300).await;
    baseline::of_member(rig, rig.member, 0, None).await
}
