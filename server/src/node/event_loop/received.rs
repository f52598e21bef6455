//! Takes in what other members send: messages, proposals, and refusals.

use super::EventLoop;
use super::standing::tell;
use crate::command::{Command, Rejoin};
use crate::consensus::types::{Message, MessageBody, Role, Status};
use crate::node::applier;
use crate::node::lessor::{Ask, Word};
use crate::peer::{Received, Roster, Share};
use crate::probe;

impl EventLoop {
    pub(super) fn on_received(&mut self, received: Received) {
        if let Some(message) = received.message() {
            // A restored member has no marker yet by which it would refuse the peer too.
            if self.is_forked(message.from) {
                return;
            }
            if self.is_unelectable(message) {
                probe!("candidate lacks what a peer has committed");
                return;
            }
            tell(message, false);
            self.admissions.heard(message.from);
        }
        match received {
            // A snapshot's message counts only with its bytes.
            Received::Message(Message { body: MessageBody::Snapshot { .. }, .. }) => {}
            Received::Message(message) if self.backlog.leaves_out(&message) => {}
            Received::Message(message) => self.step(message),
            Received::Proposal { message, share } => self.on_proposal(message, share),
            Received::Disowned(disowned) => self.on_refused(disowned, None),
            Received::Refused(disowned, history) => self.on_refused(disowned, Some(&history)),
            Received::Committed { member, position } => self.on_committed(member, position),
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
