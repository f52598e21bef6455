//! Handles applied entries and installed snapshots, which affect several of the event loop's components.

use tokio::sync::oneshot;

use super::EventLoop;
use crate::command::{Applied, ProposalId, Rejected};
use crate::consensus::types::{Index, Message, MessageBody, SnapshotMark};
use crate::node::storage::applier;
use crate::planted;

impl EventLoop {
    pub(super) fn on_applied(
        &mut self,
        index: Index,
        answers: Vec<(ProposalId, Result<Applied, Rejected>)>,
    ) {
        self.note_applied(index);
        for (id, answer) in answers {
            let is_own = id.member == self.node.shared.identity.member_id
                && id.boot == self.node.shared.beginning.life.boot;
            match answer {
                // A member that proposed its own rejoin has kept its log, so keep its replication progress.
                Ok(Applied::Rejoin(member)) if member != id.member => self.node.core.forget(member),
                Ok(Applied::Member(())) => self.node.follow_members(),
                Ok(Applied::Audit(statement))
                    if self.node.shared.config.kind().rules().compares_digests =>
                {
                    self.integrity.on_statement(&mut self.node, statement, is_own);
                }
                _ => {}
            }
            if is_own {
                self.node.proposals.answer(id, answer);
            }
        }
        if self.storage.truncation.is_due(self.node.applied, self.node.core.log_bytes()) {
            let _ = self.node.applier.send(applier::Job::Flush);
        }
    }

    pub(super) fn note_applied(&mut self, index: Index) {
        self.node.applied = self.node.applied.max(index);
        self.node.core.applied(self.node.applied);
        self.flow.applied(self.node.applied);
    }

    pub(super) fn on_installed(&mut self, message: Message, reply: oneshot::Sender<bool>) {
        let MessageBody::Snapshot { mark: SnapshotMark { index, .. } } = &message.body else {
            return;
        };
        let index = *index;
        let store = self.node.shared.store();
        self.node.proposals.jumped(|id| store.is_past(id));
        self.node.core.step(message);
        self.integrity.reset_markers(&mut self.node);
        let named = &store.cluster().membership;
        if self.node.core.last_index() == index && !named.voters.is_empty() {
            let membership = self.node.core.membership();
            assert_eq!(membership, named, "the core must adopt the snapshot's membership");
        }
        self.follow_snapshot_members();
        self.note_applied(index);
        let _ = reply.send(true);
        self.storage.free_file(&mut self.node);
    }

    fn follow_snapshot_members(&mut self) {
        if planted!("snapshot_omits_membership") {
            return;
        }
        self.node.follow_members();
    }
}
