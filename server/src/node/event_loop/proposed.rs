//! Submits local clients' proposals: the leader appends them to its log, and a follower forwards them to the leader.

use bytes::Bytes;

use super::EventLoop;
use crate::command::ProposalId;
use crate::consensus::types::{Message, MessageBody, Role, Status};
use crate::node::proposals::Office;

impl EventLoop {
    /// Appends or forwards every proposal that is not already in flight.
    pub(super) fn submit_proposals(&mut self) {
        let Status { role, term, leader, .. } = self.core.status();
        self.intake.leads_in(if role == Role::Leader { term } else { 0 });
        if self.is_blocked {
            return;
        }
        for (id, command) in self.proposals.take(Office { term, leader }) {
            if role == Role::Leader && self.must_wait(&command) {
                self.proposals.refused(id);
                continue;
            }
            let is_taken = if role == Role::Leader {
                self.append_local(id, command)
            } else {
                self.forward(Office { term, leader }, command)
            };
            if !is_taken {
                self.is_blocked = true;
                self.proposals.refused(id);
            }
        }
    }

    /// Appends a local proposal to the leader's log. Returns `false` if the log cannot accept it now.
    fn append_local(&mut self, id: ProposalId, command: Bytes) -> bool {
        let Some(share) = self.intake.share(command.len()) else { return false };
        let is_taken = self.append(command);
        if is_taken {
            self.intake.took(self.core.last_index(), Some(id), share);
        }
        is_taken
    }

    fn forward(&self, office: Office, command: Bytes) -> bool {
        let Office { term, leader } = office;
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
