//! Handles the applier's events: completes proposals, and truncates the log after a flush.

use super::EventLoop;
use crate::command::{Applied, ProposalId, Rejected};
use crate::consensus::types::{Index, Role, SnapshotMark};
use crate::node::handle::Shared;
use crate::node::repairs::Means;
use crate::node::{applier, writer};
use crate::{planted, probe};

impl EventLoop {
    pub(super) fn on_applied(
        &mut self,
        index: Index,
        answers: Vec<(ProposalId, Result<Applied, Rejected>)>,
    ) {
        self.note_applied(index);
        for (id, answer) in answers {
            let is_own = id.member == self.shared.identity.member_id
                && id.boot == self.shared.beginning.life.boot;
            match answer {
                // A member that proposed its own rejoin has kept its log, so its progress stays valid.
                Ok(Applied::Rejoin(member)) if member != id.member => self.core.forget(member),
                Ok(Applied::Member(())) => self.follow_members(),
                Ok(Applied::Audit(statement)) => self.on_statement(statement, is_own),
                _ => {}
            }
            if is_own {
                self.proposals.answer(id, answer);
            }
        }
        if self.cutting.is_due(self.applied, self.core.log_bytes()) {
            let _ = self.applier.send(applier::Job::Flush);
        }
    }

    pub(super) fn note_applied(&mut self, index: Index) {
        self.applied = self.applied.max(index);
        self.core.applied(self.applied);
        self.intake.applied(self.applied);
        self.backlog.applied(self.applied);
        self.is_blocked = false;
    }

    /// Truncates the log as far as possible now that the store is durable up to `index`.
    pub(super) fn on_flushed(&mut self, index: Index) {
        let index = if planted!("truncate_to_applied") { self.applied } else { index };
        self.cutting
            .set_cluster_size(self.shared.known_members().map_or(usize::MAX, |known| known.len()));
        let place_of_tail = |bytes_max| self.core.place_of_tail(bytes_max);
        let cut = self.cutting.truncation_index(index, self.held_by_all(), place_of_tail);
        if cut > self.core.first_index()
            && let Some(mark) = self.mark_at(cut)
        {
            self.core.compact(cut);
            let _ = self.writer.send(writer::Job::Cut(mark));
            probe!("log cut");
        }
        if self.cutting.takes_damage()
            && let Some(mark) = self.mark_at(index)
        {
            let _ = self.writer.send(writer::Job::CutDamage(mark));
        }
        self.report_repaired(Means::StateFromMemory);
        self.cutting.done(self.core.log_bytes());
    }

    /// Returns the mark for truncating the log at `index`, if the in-memory log still has that entry's term.
    pub(super) fn mark_at(&self, index: Index) -> Option<SnapshotMark> {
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
