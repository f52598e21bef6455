//! Truncates the log after the store has been flushed.

use super::{Storage, wal_writer};
use crate::consensus::types::{Index, Role, SnapshotMark};
use crate::node::context::Context;
use crate::node::handle::Shared;
use crate::node::integrity::repair_stats::RepairMethod;
use crate::{planted, probe};

impl Storage {
    /// Truncates the log as far as possible now that the store is durable up to `index`.
    pub(crate) fn on_flushed(&mut self, node: &mut Context, index: Index) {
        let index = if planted!("truncate_to_applied") { node.applied } else { index };
        self.truncation
            .set_cluster_size(node.shared.known_members().map_or(usize::MAX, |known| known.len()));
        let place_of_tail = |bytes_max| node.core.place_of_tail(bytes_max);
        let cut = self.truncation.truncation_index(index, node.held_by_all(), place_of_tail);
        if cut > node.core.first_index()
            && let Some(mark) = node.mark_at(cut)
        {
            node.core.compact(cut);
            let _ = node.writer.send(wal_writer::Job::Cut(mark));
            probe!("log cut");
        }
        if self.truncation.takes_damage()
            && let Some(mark) = node.mark_at(index)
        {
            let _ = node.writer.send(wal_writer::Job::CutDamage(mark));
        }
        node.report_repaired(RepairMethod::StateFromMemory);
        self.truncation.done(node.core.log_bytes());
    }
}

impl Context {
    /// Returns the snapshot metadata for truncating the log at `index`, if the log still has that entry's term.
    pub(crate) fn mark_at(&self, index: Index) -> Option<SnapshotMark> {
        Some(SnapshotMark { index, term: self.core.term_at(index)?, ..SnapshotMark::default() })
    }

    /// Returns the highest index up to which no peer needs entries from this member.
    ///
    /// Only the leader knows the match indexes. While a peer is unreachable, a follower keeps as much as it can,
    /// because it may be the leader when that peer returns.
    fn held_by_all(&self) -> Index {
        let Shared { identity, config, platform, traffic, .. } = &*self.shared;
        let (now, absence_max) = (platform.clock.now(), config.limits.absence_max);
        if self.core.role() == Role::Leader {
            return self.core.held_by_all(|id| traffic.silence(id, now) < absence_max);
        }
        // A live peer sends a message at least once per election timeout.
        let away = 2 * config.election_timeout..absence_max;
        let mut others = self.core.membership().everyone();
        others.retain(|id| *id != identity.member_id);
        let is_missed = others.into_iter().any(|id| away.contains(&traffic.silence(id, now)));
        if is_missed { 0 } else { Index::MAX }
    }
}
