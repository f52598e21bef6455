//! What the proxy sends to the cluster, and what it does when a request or the whole cluster fails.

use http::StatusCode;
use mettle_api::etcdserverpb::{
    self as pb, cluster_client::ClusterClient, lease_client::LeaseClient,
};
use tonic::Status;

use super::TAG;
use crate::client::timed;
use crate::phase::epilogue::keys::get;
use crate::phase::epilogue::line::Line;
use crate::phase::epilogue::rig::{Checked, Rig, ensure};
use crate::phase::epilogue::tap::Mishap;
use crate::show::{Show as _, list};
use crate::target::ProxyOptions;

const KEY: &str = "~failure";
const URL: &str = "http://proxy.test:2379";

async fn write(rig: &Rig, line: &Line, method: &str) -> Result<(), Status> {
    let (put, limit_ns) =
        (pb::PutRequest { key: KEY.into(), ..Default::default() }, rig.unit.as_nanos() as u64);
    match method {
        "Put" => line.kv().put(timed(put, limit_ns)).await.map(drop),
        "Txn" => {
            let success =
                vec![pb::RequestOp { request: Some(pb::request_op::Request::RequestPut(put)) }];
            line.kv()
                .txn(timed(pb::TxnRequest { success, ..Default::default() }, limit_ns))
                .await
                .map(drop)
        }
        _ => LeaseClient::new(line.clone())
            .lease_grant(timed(pb::LeaseGrantRequest { id: 0, ttl: 3600 }, limit_ns))
            .await
            .map(drop),
    }
}

pub(in crate::phase::epilogue) async fn forward(rig: &Rig) -> Checked {
    let advertises = rig.one_in(2);
    let config = ProxyOptions {
        cache_prefix: KEY.into(),
        advertise_client_url: advertises.then(|| URL.to_owned()),
        ..super::config(rig)
    };
    let line = super::start(rig, config)
        .await?
        .with(TAG, "3.6")
        .with("hasleader", "true")
        .with("other", "1");
    let members = ClusterClient::new(line.clone())
        .member_list(pb::MemberListRequest::default())
        .await?
        .into_inner()
        .members;
    let is_alone = matches!(&members[..], [it] if it.client_urls == [URL]);
    ensure!(rig, is_alone == advertises, "wrong member list of the proxy: {}", members.show());
    for _ in 0..4 {
        let (method, mishap) = (rig.pick(&["Put", "Txn", "LeaseGrant"]), rig.pick(Mishap::ALL));
        rig.tap.fail(method, mishap);
        let (result, sent) = (write(rig, &line, method).await, rig.tap.take(method));
        ensure!(
            rig,
            result.is_err() && sent.len() == 1,
            "the proxy hid the failure of a write: {method} with {mishap} was sent {} times",
            sent.len()
        );
        let headers =
            [TAG, "hasleader", "grpc-timeout", "other"].map(|it| sent[0].headers.contains_key(it));
        ensure!(
            rig,
            headers == [true, true, true, false],
            "the proxy forwarded the wrong headers: {method} has {}",
            list(sent[0].headers.keys().map(ToString::to_string))
        );
        write(rig, &line, method).await?;
        match mishap {
            Mishap::Declined | Mishap::Unavailable(_) => {
                let has_moved = rig.tap.take(method).iter().all(|it| it.port != sent[0].port);
                ensure!(
                    rig,
                    has_moved,
                    "the proxy stayed with a member that had failed a request: {mishap}"
                );
            }
            // The proxy's own requests have failed too, and may change its member at any time.
            Mishap::Reset => break,
            Mishap::Cancelled | Mishap::Silence => {}
        }
    }
    Ok(())
}

pub(in crate::phase::epilogue) async fn outage(rig: &Rig) -> Checked {
    rig.put(KEY, "before").await?;
    let line =
        super::start(rig, ProxyOptions { cache_prefix: KEY.into(), ..super::config(rig) }).await?;
    let mut patient = line.watch(&[KEY]).await?;
    let mut impatient = line.with("hasleader", "true").watch(&[KEY]).await?;
    line.kv().range(get(KEY)).await?;
    rig.tap.set_down(true);
    rig.same(
        "health of a proxy without a cluster",
        &line.page("/health").await?.0,
        &StatusCode::SERVICE_UNAVAILABLE,
    )?;
    let read = rig.within(4, "the failure of a read", line.kv().range(get(KEY))).await?;
    ensure!(rig, read.is_err(), "the proxy served a read while its cache was disconnected: {KEY}");
    let ended =
        rig.within(6, "the end of a stream that requires a leader", impatient.message()).await?;
    ensure!(
        rig,
        ended.is_err(),
        "a stream that requires a leader did not fail without one: the watcher of {KEY} got {}",
        ended.show()
    );
    let revision = rig.put(KEY, "during").await?;
    rig.tap.set_down(false);
    let events = rig.next("the event of a write during an outage", &mut patient).await?.events;
    let revisions: Vec<_> = events.iter().map(crate::phase::epilogue::keys::revision_of).collect();
    rig.same("events after an outage", &revisions, &vec![revision])?;
    rig.same("health of the proxy after an outage", &line.page("/health").await?.0, &StatusCode::OK)
}
