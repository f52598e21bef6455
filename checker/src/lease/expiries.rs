//! Adds possible lease expiries, as indeterminate writes, to the operations of the linearizability check.

use std::collections::{BTreeMap, BTreeSet};

use super::collect::Leases;
use crate::history::{Blob, History, Record, Request};
use crate::linearizability::CheckedRange;
use crate::linearizability::follow_support::ambiguity::AmbiguousRevision;
use crate::linearizability::ops::{Ops, attached};
use crate::model::Store;
use crate::verdict::Verdict;

/// The lease expiries that may have happened in a range of revisions.
#[derive(Debug, Default)]
pub(crate) struct Ends {
    records: Vec<Record>,
    /// For each lease that may end, the keys attached to it at the start of the range.
    attached: BTreeMap<i64, Vec<Blob>>,
}

impl Ends {
    /// Collects the possible expiries, starting from the state in `store`. If `tolerance_ns` is `None`, a lease may
    /// expire at any time.
    pub(crate) fn new(
        leases: &Leases<'_>,
        history: &History,
        store: &Store,
        judged: &CheckedRange,
        tolerance_ns: Option<u64>,
    ) -> Self {
        let records = leases.ends(tolerance_ns, judged.until.unwrap_or(i64::MAX));
        let attached = attached(store, &history.records, &records);
        Ends { records, attached }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Returns the operations of the range, including the possible expiries.
    pub(crate) fn ops<'a>(
        &'a self,
        leases: &Leases<'_>,
        history: &'a History,
        judged: &CheckedRange,
    ) -> Result<Ops<'a>, Verdict> {
        let mut ops = Ops::new(history, &self.records, judged)?;
        ops.lives = leases.lives(&history.records, judged);
        ops.attached = Some(&self.attached);
        ops.ambiguities = self.ambiguities(leases, &ops);
        Ok(ops)
    }

    /// Returns the revisions whose writer is ambiguous, each with its remaining candidates. A lease's end is ruled
    /// out if the lease was renewed, used in a put, or revoked later. A revision is dropped if its lease id was
    /// granted again, or if an indeterminate transaction may have put a key with the lease.
    fn ambiguities(&self, leases: &Leases<'_>, ops: &Ops<'_>) -> Vec<AmbiguousRevision> {
        let ends = |doubt: &AmbiguousRevision| doubt.among.iter().find_map(|writer| writer.ended());
        let ended: BTreeSet<i64> = ops.ambiguities.iter().filter_map(ends).collect();
        if ended.is_empty() {
            return ops.ambiguities.clone();
        }
        let mut by: BTreeMap<i64, u64> = BTreeMap::new();
        for record in &self.records {
            if let Request::LeaseRevoke(lease) = &record.request {
                by.insert(lease.id, record.call_ns);
            }
        }
        let unclear = leases.unclear(ops.unknown.iter().map(|place| ops.record(*place)));
        let put = leases.put_with(ops.made().map(|(_, place)| ops.record(place)), &ended);
        let open = ops
            .ambiguities
            .iter()
            .filter(|doubt| !ends(doubt).is_some_and(|id| unclear.contains(&id)));
        open.cloned()
            .map(|mut doubt| {
                doubt.among.retain(|writer| {
                    writer.ended().is_none_or(|id| {
                        let in_time = by.get(&id).is_some_and(|at| *at <= doubt.by);
                        !put.contains(&id)
                            && !leases.ended_after(id, doubt.revision)
                            && (doubt.asked || in_time)
                    })
                });
                doubt
            })
            .collect()
    }
}
