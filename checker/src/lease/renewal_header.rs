//! Checks that the header of a successful renewal names a revision at which the lease still existed.
//!
//! A revocation that deletes keys makes a new revision, and the lease does not exist at that revision. A revocation
//! without keys reports the current revision, and a renewal just before the revocation may report the same revision.
//! The two cases differ only in the order of writes, so the rule has a part that needs no order and a part that does.
//!
//! # Source
//! etcd `v3rpc/lease.go`, `leaseKeepAlive`: the header is filled in before the renewal.

use super::describe::at;
use super::gather::{Leases, revision};
use super::life::Lease;
use super::violation::{Checked, wrong};
use crate::history::{Blob, Outcome, PlainOp, Record};
use crate::model::{Span, Store};
use crate::verdict::Verdict;
use crate::words;

/// Checks that no renewal names a revision after the one in the response to the revocation.
pub(super) fn not_after_revocation(lease: &Lease<'_>) -> Checked {
    let (Some(renewal), Some(end)) = (lease.newest_renewal(), lease.revoked()) else {
        return Ok(());
    };
    // Revision 0 was not recorded.
    if revision(end) > 0 && revision(renewal) > revision(end) {
        return too_new(renewal, end);
    }
    Ok(())
}

/// Finds a renewal that names the revision in which a revocation deleted the keys of the lease. `store` is the result
/// of ordering `records`, and is certain up to the revision `up_to`.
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
        // In another order, indeterminate writes may have left the revocation no key to delete.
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
        "{} was {} from revision {}, but {} had ended the lease at revision {}",
        words::describe(renewal),
        at(renewal),
        revision(renewal),
        words::describe(end),
        revision(end)
    );
    wrong(what, &[renewal, end])
}
