//! A client leaves a large response unread, while others need the proxy's memory.

use http_body_util::{BodyExt as _, Full};
use mettle_api::etcdserverpb::request_op::Request;
use mettle_api::etcdserverpb::{self as pb, watch_request::RequestUnion};
use tonic::Code;
use tonic::body::Body;

use super::{BUDGET_BYTES, PROXY};
use crate::phase::epilogue::baseline::{self, PROXY_RESERVED, metric};
use crate::phase::epilogue::keys::{LARGE_BYTES, get};
use crate::phase::epilogue::line::{Line, framed};
use crate::phase::epilogue::rig::{Checked, Rig, ensure};
use crate::target::ProxyOptions;

const KEY: &str = "~slow/large";
const SMALL: &str = "~slow/small";

pub(in crate::phase::epilogue) async fn run(rig: &Rig) -> Checked {
    let cache_prefix = rig.pick(&["~slow/", SMALL]).into();
    let other = &super::start(rig, ProxyOptions { cache_prefix, ..super::config(rig) }).await?;
    let (slow, mut prompt) = (super::connect(rig), other.watch(&[KEY]).await?);
    let put = pb::PutRequest {
        key: KEY.into(),
        value: vec![b'v'; LARGE_BYTES].into(),
        ..Default::default()
    };
    let start_revision =
        other.kv().put(put).await?.into_inner().header.unwrap_or_default().revision;
    // An open watcher that has read its event holds no memory.
    rig.next("a large event", &mut prompt).await?;
    rig.eventually(2, || reserves(rig, other, 0..=0)).await?;
    let watch = pb::WatchCreateRequest { key: KEY.into(), start_revision, ..Default::default() };
    let (path, message, units) = match rig.below(5) {
        0 | 1 => ("/etcdserverpb.KV/Range", framed(&get(KEY)), 3),
        2 => ("/etcdserverpb.KV/RangeStream", framed(&get(KEY)), 8),
        _ => (
            "/etcdserverpb.Watch/Watch",
            framed(&pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(watch)) }),
            8,
        ),
    };
    let unread = slow.open(path, Body::new(Full::new(message))).await?;
    rig.eventually(2, || reserves(rig, other, 2 * LARGE_BYTES..=BUDGET_BYTES * 3 / 4)).await?;
    rig.within(1, "a small response beside an unread one", slow.kv().range(get(SMALL))).await??;
    write_once(rig, other).await?;
    let read =
        rig.within(units, "the memory of an unread response", other.kv().range(get(KEY))).await??;
    rig.same(
        "size of a large value",
        &read.into_inner().kvs.pop().map(|it| it.value.len()),
        &Some(LARGE_BYTES),
    )?;
    let rest = rig.within(2, "the end of a stalled call", unread.into_body().collect()).await?;
    ensure!(
        rig,
        rest.is_err(),
        "the proxy exceeded its budget: it kept an unread response of {path} beside another"
    );
    slow.kv().range(get(SMALL)).await?;
    if rig.one_in(3) {
        let twice = txn(vec![Request::RequestRange(get(KEY)); 2], true);
        let code = other.kv().txn(twice).await.err().map(|it| it.code());
        rig.same(
            "status of a response above the proxy's limit",
            &code,
            &Some(Code::ResourceExhausted),
        )?;
    }
    drop(prompt);
    baseline::of_proxy(rig, PROXY, None).await
}

async fn reserves(rig: &Rig, line: &Line, expected: std::ops::RangeInclusive<usize>) -> Checked {
    let found = metric(&line.page("/metrics").await?.1, PROXY_RESERVED).unwrap_or(0) as usize;
    ensure!(
        rig,
        expected.contains(&found),
        "wrong reservation of the proxy: {found} bytes, expected {} to {}",
        expected.start(),
        expected.end()
    );
    Ok(())
}

/// The proxy repeats a read whose response does not fit, and must not mistake a write for one.
async fn write_once(rig: &Rig, line: &Line) -> Checked {
    let mut write = if rig.one_in(2) {
        Request::RequestPut(pb::PutRequest { key: SMALL.into(), ..Default::default() })
    } else {
        Request::RequestDeleteRange(pb::DeleteRangeRequest {
            key: SMALL.into(),
            ..Default::default()
        })
    };
    if rig.one_in(2) {
        write = Request::RequestTxn(txn(vec![write], rig.one_in(2)));
    }
    let request = txn(vec![Request::RequestRange(get(KEY)), write], rig.one_in(2));
    line.with(super::TAG, "write").kv().txn(request).await?;
    rig.same(
        "number of attempts of a write with a large response",
        &super::forwarded(rig, "Txn", "write"),
        &1,
    )
}

/// Returns a transaction that runs `requests`, in its first or its second branch.
fn txn(requests: Vec<Request>, succeeds: bool) -> pb::TxnRequest {
    let ops = requests.into_iter().map(|it| pb::RequestOp { request: Some(it) }).collect();
    if succeeds {
        return pb::TxnRequest { success: ops, ..Default::default() };
    }
    let target_union = Some(pb::compare::TargetUnion::Version(0));
    let is_absent = pb::Compare { key: KEY.into(), target_union, ..Default::default() };
    pb::TxnRequest { compare: vec![is_absent], success: Vec::new(), failure: ops }
}
