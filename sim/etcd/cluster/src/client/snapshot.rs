//! Downloads a member's snapshot, and reads the keys that it must hold.

use mettle_api::etcdserverpb::SnapshotResponse;
use mettle_checker::history::{Blob, KeyValue, RangeRequest, Request, Response};
use mettle_world::member::Member;
use tonic::Status;

use super::Client;
use crate::target::StoredKey;

fn stored(kv: &KeyValue) -> StoredKey {
    (kv.key.clone(), kv.value.clone(), [kv.create_revision, kv.mod_revision, kv.version, kv.lease])
}

/// Builds a linearizable read of the whole key space.
pub(crate) fn all_keys() -> RangeRequest {
    RangeRequest { key: Blob::from(b"\0"), range_end: Blob::from(b"\0"), ..RangeRequest::default() }
}

/// Reads all keys at `revision` from a member, which is what a snapshot of that revision must hold.
pub(crate) async fn expected(
    client: &mut Client,
    member: Member,
    revision: i64,
    deadline_ns: u64,
) -> Option<Vec<StoredKey>> {
    let request = RangeRequest { revision, ..all_keys() };
    let called = client.call(member, Request::Range(request), deadline_ns).await;
    let Response::Range(range) = called.response()? else { return None };
    Some(range.kvs.iter().map(stored).collect())
}

/// Returns the whole file that `Maintenance.Snapshot` streams.
pub(crate) async fn download(
    client: &Client,
    from: Member,
    deadline_ns: u64,
) -> Result<Vec<u8>, Status> {
    let mut pieces = client.snapshot(from, deadline_ns).await?;
    let (mut saved, mut left) = (Vec::new(), u64::MAX);
    while let Some(SnapshotResponse { blob, remaining_bytes, .. }) = pieces.message().await? {
        saved.extend(blob);
        left = remaining_bytes;
    }
    if left == 0 { Ok(saved) } else { Err(Status::unavailable("the snapshot stream ended early")) }
}
