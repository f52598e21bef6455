//! What the storage does not have yet. Whoever applies entries goes on while the storage takes it.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::file::{CLUSTER, DIGESTED, PROPOSALS, STATE, seal_lease};
use super::memory::{Memory, State};
use super::proposals::Proposals;
use super::record::Revision;
use super::storage::{Batch, ReadView};
use super::{Cluster, Lease};

/// What changed since the storage took the state, but for the records.
#[derive(Debug, Default)]
pub(crate) struct Unwritten {
    pub(crate) leases: BTreeSet<i64>,
    pub(crate) cluster: bool,
    pub(crate) proposals: bool,
}

/// All that the storage does not have, as of one moment.
pub(crate) struct Unstored {
    pub(crate) state: State,
    /// What the records of the state add up to.
    digest: u64,
    /// The compaction that the digest is of, if that is not the state's.
    digested: Option<i64>,
    records: Vec<(Revision, Bytes)>,
    /// Compacted records that go.
    removed: Vec<Revision>,
    cluster: Option<Arc<Cluster>>,
    proposals: Option<Arc<Proposals>>,
    leases: Vec<(i64, Option<Lease>)>,
}

impl Unstored {
    /// The same for the storage.
    pub(crate) fn batch(&self) -> Batch<'_> {
        let Unstored { records, removed, .. } = self;
        let mut batch = Batch { records, removed, ..Batch::default() };
        batch.put(STATE, &(self.state, self.digest));
        match self.digested {
            Some(compacted) => batch.put(DIGESTED, &compacted),
            None => batch.meta.push((DIGESTED, None)),
        }
        if let Some(cluster) = &self.cluster {
            batch.put(CLUSTER, &**cluster);
        }
        if let Some(proposals) = &self.proposals {
            batch.put(PROPOSALS, &**proposals);
        }
        let leases = self.leases.iter();
        let sealed = leases.map(|(id, lease)| (*id, lease.map(|lease| seal_lease(*id, lease))));
        batch.leases = sealed.collect();
        batch
    }
}

impl Memory {
    /// All that the storage does not have, and one [step](Memory::step) of compacted records that it is to remove.
    /// Whatever changes from now on is for the next time.
    pub(crate) fn take_unstored(&mut self, usual_step: usize) -> Unstored {
        let (durable, applied) = (self.durable.index, self.state.applied.index);
        assert!(durable <= applied, "durable up to {durable}, but applied up to {applied}");
        let Unwritten { leases, cluster, proposals } = std::mem::take(&mut self.unwritten);
        let step = self.step(usual_step);
        self.forget_some(step);
        let forgotten = self.forgetting.map_or(0, |forgetting| forgetting.forgotten);
        Unstored {
            state: self.state,
            digest: self.index.digest().wrapping_add(forgotten),
            digested: self.forgetting.map(|forgetting| forgetting.done),
            records: self.records.recent().clone(),
            removed: self.next_removed(step),
            cluster: cluster.then(|| Arc::clone(&self.cluster)),
            proposals: proposals.then(|| Arc::clone(&self.proposals)),
            leases: leases.into_iter().map(|id| (id, self.leases.get(id))).collect(),
        }
    }

    /// The storage has taken it, and shows it in `view`.
    pub(crate) fn is_stored(&mut self, stored: &Unstored, view: Arc<dyn ReadView>) {
        for revision in &stored.removed {
            self.awaiting_removal.remove(revision);
        }
        self.records = self.records.after(stored.records.len(), view);
    }
}
