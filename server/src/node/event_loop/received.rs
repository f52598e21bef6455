//! Handles input from peers: Raft messages, forwarded proposals, requests and rejections.

use super::EventLoop;
use super::standing::trace_message;
use crate::command::{Command, Rejoin};
use crate::consensus::types::{Message, MessageBody, Role, Status};
use crate::node::applier;
use crate::node::lessor::{Ask, Word};
use crate::peer::{Received, Roster, Share};
use crate::probe;

impl EventLoop {
    pub(super) fn on_received(&mut self, received: Received) {
        if let Some(message) = received.message() {
            // A freshly restored member has no lineage marker yet, so its own handshake check accepts this peer.
            if self.is_forked(message.from) {
                return;
            }
            if self.is_unelectable(message) {
                probe!("candidate lacks what a peer has committed");
                return;
            }
            trace_message(message, false);
            self.admissions.heard(message.from);
        }
        match received {
            // Ignore a snapshot message that arrives without the snapshot's data.
            Received::Message(Message { body: MessageBody::Snapshot { .. }, .. }) => {}
            Received::Message(message) if self.backlog.should_drop(&message) => {}
            Received::Message(message) => self.step(message),
            Received::Proposal { message, share } => self.on_proposal(message, share),
            Received::Disowned(disowned) => self.on_refused(disowned, None),
            Received::Refused(disowned, history) => self.on_refused(disowned, Some(&history)),
            Received::Committed { member, position } => self.on_committed(member, position),
            Received::ProposalsLost { to } => self.proposals.link_broke(to),
            Received::Snapshot(snapshot) => self.on_snapshot(snapshot),
            Received::Rejoins { member, life } => self.on_rejoins(Rejoin { member, life }),
            Received::AsksLessor { id, renews, reply } => {
                // If the channel is full the request is dropped, and the peer retries.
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

    /// Handles a rejoin request from a member that has lost its WAL. The member repeats it until it is readmitted.
    fn on_rejoins(&mut self, rejoin: Rejoin) {
        if self.admissions.silence(rejoin.member) < self.liveness_timeout_ticks() {
            return;
        }
        if let Some(proposal) = self.admissions.propose(rejoin) {
            self.proposals.join(proposal);
        }
    }

    fn leads(&self) -> bool {
        self.core.role() == Role::Leader
    }

    /// Handles a proposal forwarded by a peer, which may be a duplicate.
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
