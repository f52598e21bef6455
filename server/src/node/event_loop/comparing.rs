//! Runs the state digest comparison: publishes this member's digest through the log, and checks its peers' digests.

use tokio::sync::oneshot;

use super::EventLoop;
use crate::command::{Body, Corruption, Draft, Header, ProposalId, Statement};
use crate::consensus::types::{Index, Role};
use crate::node::Fatal;
use crate::node::audit::Finding;
use crate::node::checks::{CheckInput, Step};
use crate::node::event::Proposal;

/// Heartbeat intervals between two publications of the leader's state digest.
pub(super) const AUDIT_TICKS: u32 = 100;

impl EventLoop {
    /// Runs every tick: publishes the leader's digest when due, and advances the corruption check.
    pub(super) fn compare_states(&mut self) {
        let (store, status) = (self.shared.store(), self.core.status());
        let (leads, newest) = (status.role == Role::Leader, store.newest_digest());
        let can_compare = status.leader != 0 && self.core.membership().voters.len() > 1;
        self.ticks_to_audit = self.ticks_to_audit.saturating_sub(1);
        if self.ticks_to_audit == 0 && leads {
            self.ticks_to_audit = AUDIT_TICKS;
            if can_compare && let Some(statement) = self.audit.begin(newest) {
                self.propose_untracked(&Body::Audit(statement));
            }
        }
        // Voters cannot publish digests without a leader, so that time does not count toward the timeout.
        if can_compare && let Some(index) = self.audit.tick(&self.core.membership().voters) {
            self.raise_corrupt(index);
        }
        let (applied, compacted) = (self.applied, store.compact_revision());
        let own = self.shared.identity.member_id;
        match self.checks.tick(CheckInput { leads, can_compare, applied, compacted, newest }) {
            None => {}
            Some(Step::Fill(count)) => {
                (0..count)
                    .for_each(|_| self.propose_untracked(&Body::Audit(Statement::filler(own))));
            }
            Some(Step::Publish(index, digest)) => {
                self.propose_untracked(&Body::Audit(Statement::after(own, index, digest)));
            }
        }
    }

    /// Handles an applied digest statement. `is_own` is true if this process proposed it.
    pub(super) fn on_statement(&mut self, said: Statement, is_own: bool) {
        if is_own && self.checks.on_own_statement(said, self.applied) {
            let index = said.entry();
            tracing::info!(index, "corruption check: published this member's state digest");
        }
        if said.is_filler() {
            return;
        }
        let digest = self.shared.store().digest_after(said.entry());
        if digest.is_some_and(|own| own != said.digest) {
            self.shared.metrics.digests_differed.add(1);
        }
        match self.audit.record(said, digest, &self.core.membership().voters) {
            Finding::Nothing => {
                if self.audit.is_undecided(said.entry(), &self.core.membership().voters) {
                    self.raise_corrupt(said.entry());
                }
            }
            Finding::Disagree(statement) => {
                tracing::error!(
                    index = said.entry(),
                    said_by = format_args!("{:x}", said.member),
                    "state digests differ between members at this index"
                );
                self.propose_untracked(&Body::Audit(statement));
            }
            Finding::Wrong { index } => self.ending = Some(Fatal::Differs { index }),
        }
    }

    /// Raises the CORRUPT alarm if this member is the leader. No quorum agrees on a digest, so no repair is possible.
    ///
    /// # Source
    /// etcd `etcdserver/corrupt.go`: the alarm names member 0 when no majority has the same hash.
    fn raise_corrupt(&mut self, index: Index) {
        if self.core.role() == Role::Leader {
            tracing::error!(
                index,
                "state digests differ and no quorum agrees: raising the CORRUPT alarm. \
                 Restore a snapshot, or restart one member with --force-new-cluster"
            );
            self.propose_untracked(&Body::Corruption(Corruption { member: 0, is_raised: true }));
        }
    }

    /// Proposes `body` without waiting for the result. The proposal may be lost.
    fn propose_untracked(&mut self, body: &Body) {
        let draft = Draft::new(Header::of(ProposalId::default()), body);
        let (reply, _) = oneshot::channel();
        self.proposals.join(Proposal { draft, reply });
    }
}
