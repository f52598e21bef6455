//! Sends requests just below, at and just above a lowered `--max-request-bytes`. The history checker does not know a
//! request's encoded size, so these are not recorded. None of them changes a key.
//!
//! # Source
//! etcd `v3_server.go` applies the limit to the encoded `InternalRaftRequest`.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::request_op::Request;
use mettle_checker::model::Invalid;
use mettle_scenarios::checks;
use mettle_world::host::ClientNumber;
use mettle_world::stream::Stream;
use prost::Message as _;
use tonic::Code;

use super::Workload;
use super::choices::{endpoint, episodes};
use crate::client::timed;
use crate::context::RunContext;
use crate::generator::NO_SUCH_LEASE;

pub(super) const WORKLOAD: Workload = Workload {
    is_requested: |run| run.lowered_limit("max-request-bytes").is_some(),
    start: |run, tasks| tasks.foreground(send_all(run.clone())),
};

async fn send_all(run: RunContext) {
    for (at_ns, mut stream) in episodes(&run, "request size", 3) {
        run.sleep_until(at_ns).await;
        send(&run, &mut stream).await;
    }
}

async fn send(run: &RunContext, stream: &mut Stream) -> Option<()> {
    let limit = run.lowered_limit("max-request-bytes").filter(|_| run.has_edge_cases())?;
    let (member, deadline_ns) = (endpoint(run, stream), run.election_ns());
    let mut kv = KvClient::new(run.client_beside(ClientNumber::auxiliary(71)).channel(member));
    let id = async |kv: &mut KvClient<_>| {
        let get = pb::RangeRequest { key: "size".into(), serializable: true, ..Default::default() };
        Some(kv.range(timed(get, deadline_ns)).await.ok()?.into_inner().header?.member_id)
    };
    let member_id = id(&mut kv).await?;
    // A large read would take the room that a lowered limit leaves for the others.
    let kinds = if run.lowered_limit("bound-reads-bytes").is_some() { 3 } else { 4 };
    let (kind, size) =
        (stream.below(kinds), limit + [0, 1, 1, 2, 2, 2][stream.below(6) as usize] - 1);
    let overhead = proposal_bytes(request(kind, limit), member_id) - limit;
    let (what, result) = match request(kind, size - overhead) {
        Request::RequestPut(put) => ("put", kv.put(timed(put, deadline_ns)).await.map(drop)),
        Request::RequestDeleteRange(delete) => {
            ("delete", kv.delete_range(timed(delete, deadline_ns)).await.map(drop))
        }
        Request::RequestTxn(txn) => {
            ("transaction", kv.txn(timed(txn, deadline_ns)).await.map(drop))
        }
        Request::RequestRange(range) => {
            ("range", kv.range(timed(range, deadline_ns)).await.map(drop))
        }
    };
    let is_rejected = match result {
        Err(status)
            if status.message() == Invalid::TooLarge.text()
                || status.message().contains("larger than max") =>
        {
            true
        }
        Err(status) if status.code() != Code::NotFound => return None,
        _ => false,
    };
    // The size depends on the member's id, which changes if it is replaced.
    id(&mut kv).await.filter(|it| *it == member_id)?;
    let verb = if is_rejected { "rejected" } else { "accepted" };
    let reason = format!("{member} {verb} a {what} of {size} bytes, with a limit of {limit}");
    run.verify(
        checks::REQUEST_SIZE,
        [member],
        is_rejected == (size > limit && what != "range"),
        reason,
    );
    Some(())
}

/// Builds a request for a key of `bytes` bytes, which never exists.
fn request(kind: u64, bytes: usize) -> Request {
    let key = vec![b's'; bytes].into();
    match kind {
        0 => {
            Request::RequestPut(pb::PutRequest { key, lease: NO_SUCH_LEASE, ..Default::default() })
        }
        1 => Request::RequestDeleteRange(pb::DeleteRangeRequest { key, ..Default::default() }),
        2 => {
            let failure = vec![pb::RequestOp { request: Some(request(1, bytes)) }];
            Request::RequestTxn(pb::TxnRequest { failure, ..Default::default() })
        }
        _ => Request::RequestRange(pb::RangeRequest { key, ..Default::default() }),
    }
}

/// Returns the size of etcd's proposal: the request, and in field 100 a header with an id that begins with the member's.
fn proposal_bytes(request: Request, member_id: u64) -> usize {
    let header: u64 = (member_id << 48) | (1 << 47);
    prost::encoding::message::encoded_len(100, &header)
        + pb::RequestOp { request: Some(request) }.encoded_len()
}
