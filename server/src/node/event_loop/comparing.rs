//! The member compares its state with the others': it says its digest through the log, and hears theirs.

use tokio::sync::oneshot;

use super::EventLoop;
use crate::command::{Body, Corruption, Draft, Header, ProposalId, Statement};
use crate::consensus::types::{Index, Role};
use crate::node::Fatal;
use crate::node::audit::Finding;
use crate::node::checks::{Standing, Step};
use crate::node::event::Proposal;

/// A leader says what its state adds up to every so many heartbeats.
pub(super) const AUDIT_TICKS: u32 = 100;

impl EventLoop {
    /// A heartbeat interval has passed.
    pub(super) fn compare_states(&mut self) {
        let (store, status) = (self.shared.store(), self.core.status());
        let (leads, newest) = (status.role == Role::Leader, store.newest_digest());
        let can_compare = status.leader != 0 && self.core.membership().voters.len() > 1;
        self.ticks_to_audit = self.ticks_to_audit.saturating_sub(1);
        if self.ticks_to_audit == 0 && leads {
            self.ticks_to_audit = AUDIT_TICKS;
            if can_compare && let Some(statement) = self.audit.begin(newest) {
                self.tell(&Body::Audit(statement));
            }
        }
        // Without a leader no voter can speak, so that time does not count.
        if can_compare && let Some(index) = self.audit.tick(&self.core.membership().voters) {
            self.raise_corrupt(index);
        }
        let (applied, compacted) = (self.applied, store.compact_revision());
        let own = self.shared.identity.member_id;
        match self.checks.tick(Standing { leads, can_compare, applied, compacted, newest }) {
            None => {}
            Some(Step::Fill(count)) => {
                (0..count).for_each(|_| self.tell(&Body::Audit(Statement::filler(own))));
            }
            Some(Step::Say(index, digest)) => {
                self.tell(&Body::Audit(Statement::after(own, index, digest)));
            }
        }
    }

    /// A member has said what its state adds up to; `is_own` when this process has.
    pub(super) fn on_statement(&mut self, said: Statement, is_own: bool) {
        if is_own && self.checks.hear_own(said, self.applied) {
            let index = said.entry();
            tracing::info!(index, "corruption check: the others were told this member's digest");
        }
        if said.is_filler() {
            return;
        }
        let digest = self.shared.store().digest_after(said.entry());
        if digest.is_some_and(|own| own != said.digest) {
            self.shared.metrics.digests_differed.add(1);
        }
        match self.audit.hear(said, digest, &self.core.membership().voters) {
            Finding::Nothing => {
                if self.audit.is_undecided(said.entry(), &self.core.membership().voters) {
                    self.raise_corrupt(said.entry());
                }
            }
            Finding::Speak(statement) => {
                tracing::error!(
                    index = said.entry(),
                    said_by = format_args!("{:x}", said.member),
                    "the members' states differ after this entry"
                );
                self.tell(&Body::Audit(statement));
            }
            Finding::Wrong { index } => self.ending = Some(Fatal::Differs { index }),
        }
    }

    /// No repair is possible when no quorum agrees, so the leader raises the alarm CORRUPT.
    ///
    /// # Source
    /// etcd `etcdserver/corrupt.go`: the alarm names member 0 when no majority has the same hash.
    fn raise_corrupt(&mut self, index: Index) {
        if self.core.role() == Role::Leader {
            tracing::error!(
                index,
                "the members' states differ, and no quorum agrees: the alarm CORRUPT is raised. \
                 Restore a snapshot, or go on with one member and --force-new-cluster"
            );
            self.tell(&Body::Corruption(Corruption { member: 0, is_raised: true }));
        }
    }

    /// Proposes something. Nobody waits for the proposal, and it may get lost.
    fn tell(&mut self, body: &Body) {
        let draft = Draft::new(Header::of(ProposalId::default()), body);
        let (reply, _) = oneshot::channel();
        self.proposals.join(Proposal { draft, reply });
    }
}
