//! Saves a snapshot, and checks that it is valid and matches a range read at its revision.

use mettle_api::etcdserverpb::SnapshotResponse;
use mettle_checker::history::{Blob, RangeRequest, Request, Response};
use mettle_scenarios::checks;
use mettle_server::etcd_file::{Reader, SkippedChecks};
use tonic::{Status, Streaming};

use super::Operator;
use crate::member::Member;

/// Key, value, and `[create_revision, mod_revision, version, lease]`.
pub(super) type Held = (Blob, Blob, [i64; 4]);

impl Operator<'_> {
    /// Downloads a snapshot from a member and compares it with a range read. Returns the file if it is complete.
    pub(super) async fn save(&mut self, from: Member) -> Option<Vec<u8>> {
        let deadline_ns = self.run.plan.traffic.deadline_ns;
        let pieces = self.client.snapshot(from, deadline_ns).await.ok()?;
        let saved = all(pieces).await.ok()?;
        let (revision, held) = match read(saved.clone()) {
            Ok(read) => read,
            Err(why) => {
                self.run.looked(checks::BACKUP_CONTENT);
                self.run.broken(
                    checks::BACKUP_CONTENT,
                    format!("cannot read the snapshot from {from}: {why}"),
                );
                return Some(saved);
            }
        };
        let all = Blob::from(b"\0");
        let request =
            RangeRequest { key: all.clone(), range_end: all, revision, ..RangeRequest::default() };
        let answer = self.client.call(from, Request::Range(request), deadline_ns).await;
        if let Some(Response::Range(answer)) = answer.response() {
            let read_keys = answer.kvs.iter().map(|kv| {
                let numbers = [kv.create_revision, kv.mod_revision, kv.version, kv.lease];
                (kv.key.clone(), kv.value.clone(), numbers)
            });
            self.run.looked(checks::BACKUP_CONTENT);
            if !read_keys.eq(held.iter().cloned()) {
                let (read_keys, held) = (answer.kvs.len(), held.len());
                let reason = format!(
                    "the snapshot from {from} ({held} keys) differs from a range read at its revision {revision} \
                     ({read_keys} keys)"
                );
                self.run.broken(checks::BACKUP_CONTENT, reason);
            }
        }
        Some(saved)
    }
}

async fn all(mut pieces: Streaming<SnapshotResponse>) -> Result<Vec<u8>, Status> {
    let (mut saved, mut left) = (Vec::new(), u64::MAX);
    while let Some(SnapshotResponse { blob, remaining_bytes, .. }) = pieces.message().await? {
        saved.extend(blob);
        left = remaining_bytes;
    }
    if left == 0 { Ok(saved) } else { Err(Status::unavailable("the snapshot stream ended early")) }
}

/// Parses a snapshot file. Returns its revision and its live keys in key order.
pub(super) fn read(saved: Vec<u8>) -> Result<(i64, Vec<Held>), String> {
    let bytes = saved.len() as u64;
    let reader =
        Reader::open(saved, bytes, SkippedChecks::default()).map_err(|error| error.to_string())?;
    let mut held = std::collections::BTreeMap::new();
    let read = reader.changes(&mut |_, kv| {
        let key = Blob::from(&kv.key[..]);
        if kv.version == 0 {
            held.remove(&key);
        } else {
            let numbers = [kv.create_revision, kv.mod_revision, kv.version, kv.lease];
            held.insert(key, (Blob::from(&kv.value[..]), numbers));
        }
        Ok(())
    });
    read.map_err(|error| error.to_string())?;
    let held = held.into_iter().map(|(key, (value, numbers))| (key, value, numbers));
    Ok((reader.summary().revision, held.collect()))
}
