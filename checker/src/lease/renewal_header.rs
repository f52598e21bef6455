//! Checks that a successful renewal returns a revision at which the lease still existed.
//!
//! A revocation that deletes keys creates a new revision, at which the lease no longer exists. A revocation without
//! keys returns the current revision, which a renewal just before it may also return. Only the write order tells the
//! two cases apart, so one check here runs without that order and the other after it is established.
//!
//! # Source
//! etcd `v3rpc/lease.go`, `leaseKeepAlive`: the header is filled in before the renewal.
//!
//! An older etcd can violate this rule. Its leader renews without waiting for committed entries to be applied, so a
//! follower may apply the revocation first.

use super::collect::{Leases, revision};
use super::describe::at;
use super::lifecycle::Lease;
use super::violation::{Checked, wrong};
use crate::display;
use crate::history::{Blob, Outcome, PlainOp, Record};
use crate::model::{Span, Store};
use crate::verdict::Verdict;

/// Checks that no successful renewal returns a higher revision than the lease's revocation.
pub(super) fn not_after_revocation(lease: &Lease<'_>) -> Checked {
    let (Some(renewal), Some(end)) = (lease.newest_renewal(), lease.revoked()) else {
        return Ok(());
    };
    // Revision 0 means that the revision was not recorded.
    if revision(end) > 0 && revision(renewal) > revision(end) {
        return too_new(renewal, end);
    }
    Ok(())
}

/// Finds a renewal that returned the very revision at which a revocation deleted the lease's keys. `store` is the
/// result of linearizing `records`, and is final up to revision `up_to`.
pub(crate) fn renewed_at_revocation(
    leases: &Leases<'_>,
    records: &[Record],
    store: &Store,
    up_to: i64,
) -> Option<Verdict> {
    leases.all.iter().find_map(|(id, lease)| {
        let end = lease.revoked()?;
        let ended = revision(end);
        if ended > up_to || store.lease_ended_at(*id) != Some(ended) {
            return None;
        }
        let renewal = lease.newest_renewal().filter(|renewal| revision(renewal) == ended)?;
        // In another valid order, indeterminate writes may have detached all keys before the revocation.
        let may_detach = |record: &Record, key: &Blob| {
            record.outcome == Outcome::Unknown
                && Some(record.call_ns) <= end.return_ns
                && may_write(record, key)
        };
        let mut keys = store.changes(ended).map(|change| change.key);
        if keys.all(|key| records.iter().any(|record| may_detach(record, key))) {
            return None;
        }
        too_new(renewal, end).err().map(Verdict::Broken)
    })
}

fn may_write(record: &Record, key: &Blob) -> bool {
    record.request.ops().any(|op| match op {
        PlainOp::Range(_) => false,
        PlainOp::Put(put) => put.key == *key,
        PlainOp::DeleteRange(delete) => {
            Span::new(&delete.key, &delete.range_end).contains(key.as_slice())
        }
    })
}

fn too_new(renewal: &Record, end: &Record) -> Checked {
    let what = format!(
        "{} {} with revision {}, but {} had already ended the lease at revision {}",
        display::describe(renewal),
        at(renewal),
        revision(renewal),
        display::describe(end),
        revision(end)
    );
    wrong(what, &[renewal, end])
}
