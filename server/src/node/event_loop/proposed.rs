//! Hands out the proposals of this member's clients: to the own log while this member leads, else to the leader.

use bytes::Bytes;

use super::EventLoop;
use crate::command::ProposalId;
use crate::consensus::types::{Message, MessageBody, Role, Status};
use crate::node::proposals::Office;

impl EventLoop {
    /// Gives the core, or the leader's member, the proposals that nobody has.
    pub(super) fn hand_out_proposals(&mut self) {
        let Status { role, term, leader, .. } = self.core.status();
        self.intake.leads_in(if role == Role::Leader { term } else { 0 });
        if self.is_way_full {
            return;
        }
        for (id, command) in self.proposals.take(Office { term, leader }) {
            if role == Role::Leader && self.must_wait(&command) {
                self.proposals.refused(id);
                continue;
            }
            let is_taken = if role == Role::Leader {
                self.take_in(id, command)
            } else {
                self.pass_on(Office { term, leader }, command)
            };
            if !is_taken {
                self.is_way_full = true;
                self.proposals.refused(id);
            }
        }
    }

    /// A proposal of this member's clients goes into its own log.
    fn take_in(&mut self, id: ProposalId, command: Bytes) -> bool {
        let Some(share) = self.intake.share(command.len()) else { return false };
        let is_taken = self.append(command);
        if is_taken {
            self.intake.took(self.core.last_index(), Some(id), share);
        }
        is_taken
    }

    fn pass_on(&self, office: Office, command: Bytes) -> bool {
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
