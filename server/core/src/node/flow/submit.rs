//! Submits local clients' proposals: the leader appends them to its log, and a follower forwards them to the leader.

use bytes::Bytes;

use super::Flow;
use crate::command::{Command, ProposalId};
use crate::consensus::types::{Message, MessageBody, Role, Status};
use crate::node::context::Context;
use crate::node::membership::Membership;
use crate::node::proposals::Leadership;
use crate::peer::BytePermit;

impl Flow {
    /// Appends or forwards every proposal that is not already in flight.
    pub(crate) fn submit_proposals(&mut self, node: &mut Context, membership: &mut Membership) {
        let Status { role, term, leader, .. } = node.core.status();
        self.admission.leads_in(if role == Role::Leader { term } else { 0 });
        if self.is_blocked {
            return;
        }
        for (id, command) in node.proposals.take(Leadership { term, leader }) {
            if role == Role::Leader && membership.must_wait(node, &command) {
                node.proposals.refused(id);
                continue;
            }
            let is_taken = if role == Role::Leader {
                self.append_local(node, membership, id, command)
            } else {
                node.forward(Leadership { term, leader }, command)
            };
            if !is_taken {
                self.is_blocked = true;
                node.proposals.refused(id);
            }
        }
    }

    /// Appends a local proposal to the leader's log. Returns `false` if the log cannot accept it now.
    fn append_local(
        &mut self,
        node: &mut Context,
        membership: &mut Membership,
        id: ProposalId,
        command: Bytes,
    ) -> bool {
        let Some(share) = self.admission.share(command.len()) else { return false };
        let is_taken = membership.append(node, command);
        if is_taken {
            self.admission.took(node.core.last_index(), Some(id), share);
        }
        is_taken
    }

    /// Handles a proposal forwarded by a peer, which may be a duplicate.
    pub(crate) fn on_proposal(
        &mut self,
        node: &mut Context,
        membership: &mut Membership,
        message: Message,
        share: BytePermit,
    ) {
        let MessageBody::Propose { command } = &message.body else { return };
        if node.core.hands_over() || node.leads() && membership.must_wait(node, command) {
            if Command::member_change(command).is_some() {
                let bytes = command.len();
                self.deferred.push_change(message, share, bytes);
            } else {
                self.deferred.push(message, share);
            }
            return;
        }
        let id = Command::id(command);
        let Status { role, term, .. } = node.core.status();
        self.admission.leads_in(if role == Role::Leader { term } else { 0 });
        if self.admission.has(id) {
            return;
        }
        let last_index = node.core.last_index();
        if node.leads() && Command::member_change(command).is_some() {
            membership.append(node, command.clone());
        } else {
            node.core.step(message);
        }
        if node.core.last_index() > last_index {
            self.admission.took(node.core.last_index(), id, share);
        }
    }
}

impl Context {
    fn forward(&self, office: Leadership, command: Bytes) -> bool {
        let Leadership { term, leader } = office;
        let from = self.shared.identity.member_id;
        self.peers.takes_proposal(leader, command.len())
            && self.peers.send(Message {
                from,
                to: leader,
                term,
                body: MessageBody::Propose { command },
            })
    }
}
