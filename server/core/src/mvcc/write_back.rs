//! Collects the changes not yet written to the backend, so that they can be written while apply continues.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::file::{
    AUTH, CLUSTER, DIGESTED, FileHeader, HEAD, KEYLESS, PROPOSALS, STATE, WITH_AUTH, seal_lease,
};
use super::memory::{Memory, State};
use super::proposals::Proposals;
use super::record::Revision;
use super::storage::{Batch, ReadView};
use super::{Cluster, Lease};
use crate::auth::AuthState;
use crate::identity::Identity;

/// The metadata that has changed since the last write to the backend.
#[derive(Debug, Default)]
pub(crate) struct DirtyMetadata {
    pub(crate) leases: BTreeSet<i64>,
    pub(crate) cluster: bool,
    pub(crate) auth: bool,
    pub(crate) proposals: bool,
}

/// A point-in-time copy of all changes not yet written to the backend.
pub(crate) struct Unstored {
    pub(crate) state: State,
    /// The digest of the records.
    digest: u64,
    /// The compact revision that `digest` reflects, if it lags behind the one in `state`.
    digested: Option<i64>,
    records: Vec<(Revision, Bytes)>,
    /// Compacted records to remove.
    pub(crate) removed: Vec<Revision>,
    cluster: Option<Arc<Cluster>>,
    auth: Option<Arc<AuthState>>,
    proposals: Option<Arc<Proposals>>,
    leases: Vec<(i64, Option<Lease>)>,
}

impl Unstored {
    /// Converts the changes to a backend write batch for the file of `identity`.
    pub(crate) fn batch(&self, identity: Identity, is_keyless: bool) -> Batch<'_> {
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
        if let Some(auth) = &self.auth {
            let format = if is_keyless { KEYLESS } else { WITH_AUTH };
            batch.put(HEAD, &FileHeader { format, identity });
            batch.put(AUTH, &**auth);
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
    /// Collects all unwritten changes, and one [step](Memory::step) of compacted records to remove. Later changes go
    /// into the next write.
    pub(crate) fn take_unstored(&mut self, base_step: usize) -> Unstored {
        let (durable, applied) = (self.durable.index, self.state.applied.index);
        assert!(durable <= applied, "durable index {durable} exceeds applied index {applied}");
        let DirtyMetadata { leases, cluster, auth, proposals } =
            std::mem::take(&mut self.unwritten);
        let step = self.step(base_step);
        self.prune_step(step);
        let forgotten = self.pruning.map_or(0, |pruning| pruning.forgotten);
        Unstored {
            state: self.state,
            digest: self.index.digest().wrapping_add(forgotten),
            digested: self.pruning.map(|pruning| pruning.done),
            records: self.records.recent().clone(),
            removed: self.next_removed(step),
            cluster: cluster.then(|| Arc::clone(&self.cluster)),
            auth: auth.then(|| Arc::clone(&self.auth)),
            proposals: proposals.then(|| Arc::clone(&self.proposals)),
            leases: leases.into_iter().map(|id| (id, self.leases.get(id))).collect(),
        }
    }

    /// Records that `stored` was written to the backend, and switches reads to the backend's new `view`.
    pub(crate) fn is_stored(&mut self, stored: &Unstored, view: Arc<dyn ReadView>) {
        for revision in &stored.removed {
            self.awaiting_removal.remove(revision);
        }
        self.records = self.records.after(stored.records.len(), view);
    }
}
