//! State digests at recent log indexes, which members compare to detect divergence.
//!
//! The digest covers all replicated state: records, revisions, leases, members, alarms, users and applied proposals.
//! Any change to its inputs or algorithm must increase the digest version in
//! [`DigestReport`](crate::command::DigestReport).

use std::collections::VecDeque;
use std::sync::Arc;

use super::memory::Memory;
use super::mix::mixed;
use super::{Cluster, Store};
use crate::command::Lineage;
use crate::planted;

/// The number of log entries between digests. A `DigestReport` adds its digest version, which is lower, to the index.
pub(crate) const DIGEST_EVERY: u64 = 64;
/// The number of digests retained.
const RETAINED_MAX: usize = 64;

/// Recent log indexes, each with the state digest after that entry. Not persisted across restarts.
#[derive(Clone, Debug, Default)]
pub(crate) struct Checkpoints(Arc<VecDeque<(u64, u64)>>);

impl Memory {
    /// Records the digest if one is due at the applied index. Skipped while compaction is pruning the key index,
    /// because members prune at different rates.
    pub(super) fn note_checkpoint(&mut self) {
        let index = self.state.applied.index;
        if !index.is_multiple_of(DIGEST_EVERY) || self.pruning.is_some() {
            return;
        }
        let digest = self.digest();
        let remembered = Arc::make_mut(&mut self.checkpoints.0);
        if remembered.len() == RETAINED_MAX {
            remembered.pop_front();
        }
        remembered.push_back((index, digest));
    }

    fn origin(&self) -> u64 {
        if self.state.revision == 1 && self.leases.granted().is_empty() && !self.auth.is_used() {
            return Lineage::EMPTY;
        }
        let keys = mixed([self.index.digest(), self.state.revision as u64, self.leases.digest()]);
        self.with_auth(keys) | 2
    }

    /// Returns the cluster metadata for an arbiter's snapshot. Before the first marker is applied, only the keys show
    /// which backup the cluster started from, so their digest takes the marker's place.
    pub(super) fn cluster_for_arbiter(&self) -> Cluster {
        let mut cluster = Cluster::clone(&self.cluster);
        if planted!("restored_arbiter_has_no_origin") {
            return cluster;
        }
        if cluster.published.is_empty() {
            cluster.publish(&Lineage { origin: self.origin(), ..Lineage::default() }.attributes(0));
        }
        cluster
    }

    /// Mixes the auth state into `digest`, unless authentication is unused.
    fn with_auth(&self, digest: u64) -> u64 {
        self.auth.digest().map_or(digest, |auth| mixed([digest, auth]))
    }

    /// Computes the state digest. Record and lease digests are maintained incrementally, so this scans neither.
    fn digest(&self) -> u64 {
        let rest = postcard::to_stdvec(&(&*self.cluster, &*self.proposals))
            .expect("cluster and proposals always serialize");
        self.with_auth(mixed([
            self.index.digest(),
            self.state.revision as u64,
            self.state.compact_revision as u64,
            self.leases.digest(),
            u64::from(crc32c::crc32c(&rest)),
        ]))
    }
}

impl Store {
    /// Returns the lineage of the applied log.
    pub fn lineage(&self) -> Lineage {
        let cluster = self.cluster();
        Lineage::among(&cluster.published).unwrap_or_else(|| {
            // Members publish their attributes at startup. If none has yet, the store is in its initial state.
            // An arbiter that an earlier release restored has neither the origin nor the keys to compute it.
            let is_known = !self.limits().is_keyless || self.applied().index == 0;
            let memory = self.memory().ok().filter(|_| is_known && cluster.published.is_empty());
            Lineage { origin: memory.map_or(0, |memory| memory.origin()), ..Lineage::default() }
        })
    }
}

impl Checkpoints {
    /// Returns the digest after log entry `index`, if it is still retained.
    pub(crate) fn after(&self, index: u64) -> Option<u64> {
        self.0.iter().find(|(after, _)| *after == index).map(|(_, digest)| *digest)
    }

    /// Returns the most recent log index that has a digest, and that digest.
    pub(crate) fn newest(&self) -> Option<(u64, u64)> {
        self.0.back().copied()
    }
}
