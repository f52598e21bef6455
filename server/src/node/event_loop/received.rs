//! Takes in what other members send: messages, proposals, and refusals.

use super::EventLoop;
use super::standing::tell;
use crate::command::{Command, Rejoin};
use crate::consensus::types::{Message, MessageBody, Role, Status};
use crate::identity::Identity;
use crate::node::lessor::{Ask, Word};
use crate::node::{Fatal, applier};
use crate::peer::{Disowned, Received, Roster, Share};
use crate::probe;

impl EventLoop {
    pub(super) fn on_received(&mut self, received: Received) {
        if let Some(message) = received.message() {
            tell(message, false);
            self.admissions.heard(message.from);
        }
        match received {
            // A snapshot's message counts only with its bytes.
            Received::Message(Message { body: MessageBody::Snapshot { .. }, .. }) => {}
            Received::Message(message) if self.backlog.leaves_out(&message) => {}
            Received::Message(message) => self.core.step(message),
            Received::Proposal { message, share } => self.on_proposal(message, share),
            // It knows already, and ends once its answers are out.
            Received::Disowned(_) if self.leaving.is_some() => {}
            Received::Disowned(disowned) if disowned.known == 0 && self.was_asked_to_leave() => {
                probe!("removed member answers before it ends");
                self.leave(disowned.by);
            }
            Received::Disowned(disowned) => self.ending = Some(self.ends_as(disowned)),
            Received::ProposalsLost { to } => self.proposals.link_broke(to),
            Received::Snapshot(snapshot) => self.on_snapshot(snapshot),
            Received::Rejoins { member, life } => self.on_rejoins(Rejoin { member, life }),
            Received::AsksLessor { id, renews, reply } => {
                // Whoever gets no answer asks again.
                let _ = self.shared.lessor.try_send(Word::Asked(Ask { id, renews, reply }));
            }
            Received::AsksMembers { reply } => {
                if let Some(members) = self.shared.known_members() {
                    let cluster_id = self.shared.identity.cluster_id;
                    let _ = reply.send(Roster { cluster_id, members });
                }
            }
            Received::WantsRecords { names, reply } => {
                let _ = self.applier.send(applier::Job::LendRecords(names, reply));
            }
            Received::WantsState { reply } => {
                let _ = self.applier.send(applier::Job::Lend(reply));
            }
        }
    }

    /// Whether a client asked this member for its own removal, and hears now that it is done. A leader hands over first,
    /// and the next one speaks no more to whom it has removed.
    fn was_asked_to_leave(&mut self) -> bool {
        self.proposals.removed(self.shared.identity.member_id)
    }

    /// A member that has lost its log wants to be taken in anew, and asks until it is.
    fn on_rejoins(&mut self, rejoin: Rejoin) {
        if self.admissions.silence(rejoin.member) < self.patience_ticks() {
            return;
        }
        if let Some(proposal) = self.admissions.propose(rejoin) {
            self.proposals.join(proposal);
        }
    }

    fn leads(&self) -> bool {
        self.core.role() == Role::Leader
    }

    /// A peer takes this member's disk for another one, or for nobody's. If the log knows the disk as this
    /// member's, another one has taken its place since.
    fn ends_as(&self, Disowned { by, why, known }: Disowned) -> Fatal {
        if known == 0 {
            return Fatal::Removed { by };
        }
        let Identity { member_id, .. } = self.shared.identity;
        let own = self.shared.beginning.life.incarnation;
        let cluster = self.shared.store().cluster();
        let was_known =
            cluster.published.get(&member_id).is_some_and(|said| said.life.incarnation == own);
        if known != own && was_known {
            Fatal::Replaced { by, why }
        } else {
            Fatal::Disowned { by, why }
        }
    }

    /// A peer passes a proposal on, perhaps once more.
    pub(super) fn on_proposal(&mut self, message: Message, share: Share) {
        let MessageBody::Propose { command } = &message.body else { return };
        if self.core.hands_over() || self.leads() && self.must_wait(command) {
            if Command::member_change(command).is_some() {
                let bytes = command.len();
                self.held.push_change(message, share, bytes);
            } else {
                self.held.push(message, share);
            }
            return;
        }
        let id = Command::id(command);
        let Status { role, term, .. } = self.core.status();
        self.intake.leads_in(if role == Role::Leader { term } else { 0 });
        if self.intake.has(id) {
            return;
        }
        let last_index = self.core.last_index();
        if self.leads() && Command::member_change(command).is_some() {
            self.append(command.clone());
        } else {
            self.core.step(message);
        }
        if self.core.last_index() > last_index {
            self.intake.took(self.core.last_index(), id, share);
        }
    }
}
