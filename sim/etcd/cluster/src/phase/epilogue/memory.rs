//! Small requests that touch many values, while the memory of each member's jobs is measured.

use bytes::Bytes;
use mettle_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use mettle_api::etcdserverpb::{self as pb, request_op::Request};
use mettle_scenarios::checks;
use mettle_world::memory;

use super::rig::{Checked, Rig, ensure};

const VALUES: usize = 64;
const VALUE_BYTES: usize = 48 << 10;
/// The memory that a job may take beside its response: half of the values.
const BUDGET_BYTES: usize = VALUES * VALUE_BYTES / 2;
/// Time for a member to write the values to its state file, and to apply a request (ms).
const FLUSH_MS: u64 = 3000;

pub(super) async fn run(rig: &Rig) -> Checked {
    for number in 0..VALUES {
        rig.put(format!("~m/{number:02}"), vec![number as u8; VALUE_BYTES]).await?;
    }
    rig.pause(FLUSH_MS).await;
    if memory::take_peaks().values().all(|bytes| *bytes == 0) {
        rig.run.model().not_checked("memory, which this program does not count".to_owned());
        return Ok(());
    }
    let (key, range_end) = (Bytes::from("~m/"), Bytes::from("~m0"));
    let all =
        pb::RangeRequest { key: key.clone(), range_end: range_end.clone(), ..Default::default() };
    let mut kv = rig.direct.kv().max_decoding_message_size(usize::MAX);
    let last_first = pb::RangeRequest { sort_order: SortOrder::Descend.into(), ..all.clone() };

    kv.range(pb::RangeRequest { keys_only: true, ..last_first.clone() }).await?;
    check(rig, "a range of keys only", 0).await;
    kv.range(pb::RangeRequest { sort_target: SortTarget::Value.into(), limit: 1, ..last_first })
        .await?;
    check(rig, "a range for the highest value", 0).await;

    let put = Request::RequestPut(pb::PutRequest { key: "~m".into(), ..Default::default() });
    let txn = |lists: usize| {
        let requests =
            std::iter::repeat_n(Request::RequestRange(all.clone()), lists).chain([put.clone()]);
        let success = requests.map(|it| pb::RequestOp { request: Some(it) }).collect();
        pb::TxnRequest { success, ..Default::default() }
    };
    let is_refused = kv.txn(txn(100)).await.is_err();
    ensure!(rig, is_refused, "a transaction got a response of 300 MB");
    check(rig, "a transaction with 100 ranges", 0).await;
    kv.txn(txn(1)).await?;
    check(rig, "a transaction with a range", VALUES * VALUE_BYTES).await;

    kv.delete_range(pb::DeleteRangeRequest { key, range_end, prev_kv: false }).await?;
    check(rig, "a delete without `prev_kv`", 0).await;
    Ok(())
}

/// Checks every member's jobs since the last call. Only the member that was called may hold `response_bytes`.
async fn check(rig: &Rig, request: &str, response_bytes: usize) {
    rig.pause(FLUSH_MS / 10).await;
    for (member, bytes) in memory::take_peaks() {
        // Records are read into one buffer, and then copied from it.
        let allowed = BUDGET_BYTES + if member == rig.member { 2 * response_bytes } else { 0 };
        let reason = format!(
            "{member} took {} KiB of memory for {request} at {}, on {} KiB of values; expected at most {} KiB",
            bytes >> 10,
            rig.member,
            (VALUES * VALUE_BYTES) >> 10,
            allowed >> 10
        );
        // Unlike a session's other failures, this one has no excuse in a slow or refused request.
        rig.run.verify(checks::MEMORY_BOUNDED, [rig.member], bytes <= allowed, reason);
    }
}
