//! Handles input from peers: Raft messages, forwarded proposals, requests and rejections.

use super::EventLoop;
use super::status::trace_message;
use crate::command::Rejoin;
use crate::consensus::types::{MemberKind, Message, MessageBody};
use crate::node::lease::lessor::{LessorMessage, LessorRequest};
use crate::node::storage::applier;
use crate::peer::{Received, Roster};
use crate::probe;

impl EventLoop {
    /// Stops sending optional messages to data members that have disconnected, since they may return as an earlier
    /// release. Other kinds stay on record, so that the guards never take them for copies.
    pub(super) fn forget_disconnected_peers(&mut self) {
        let traffic = &self.node.shared.traffic;
        for (peer, counts) in traffic.all() {
            if counts.kind() == Some(MemberKind::Data) && traffic.connected_since(peer).is_none() {
                self.node.core.set_kind(peer, None);
            }
        }
    }

    pub(super) fn on_received(&mut self, received: Received) {
        if let Some(message) = received.message() {
            // Ignore a peer that rejected this member as diverged. Just after a restore, only the peer can detect that.
            if self.integrity.is_forked(&self.node, message.from)
                || self.membership.rejoins.is_pending(message.from)
            {
                return;
            }
            if self.integrity.is_unelectable(&self.node, message) {
                probe!("candidate lacks what a peer has committed");
                return;
            }
            trace_message(message, false);
            self.membership.rejoins.heard(message.from);
        }
        match received {
            // Ignore a snapshot message that arrives without the snapshot's data.
            Received::Message(Message { body: MessageBody::Snapshot { .. }, .. }) => {}
            Received::Message(message) if self.flow.backlog.should_drop(&message) => {}
            Received::Message(message) => self.integrity.step(&mut self.node, message),
            Received::Proposal { message, share } => {
                self.flow.on_proposal(&mut self.node, &mut self.membership, message, share);
            }
            Received::Disowned(disowned) => {
                self.integrity.on_refused(&mut self.node, disowned, None);
            }
            Received::Refused(disowned, history) => {
                self.integrity.on_refused(&mut self.node, disowned, Some(&history));
            }
            Received::Committed { member, position } => {
                self.node.core.set_kind(member, self.node.shared.traffic.kind_of(member));
                self.integrity.on_committed(&mut self.node, member, position);
            }
            Received::ProposalsLost { to } => self.node.proposals.link_broke(to),
            Received::Snapshot(snapshot) => self.storage.on_snapshot(&mut self.node, snapshot),
            Received::Rejoins { member, life } => {
                self.membership.on_rejoins(&mut self.node, Rejoin { member, life });
            }
            // An arbiter has neither leases nor keys. The peer retries, or turns to another member.
            Received::AsksLessor { .. } | Received::WantsState { .. }
                if !self.node.shared.config.kind().rules().supplies_state => {}
            Received::AsksLessor { id, renews, reply } => {
                // If the channel is full the request is dropped, and the peer retries.
                let _ = self.node.shared.lessor.try_send(LessorMessage::Asked(LessorRequest {
                    id,
                    renews,
                    reply,
                }));
            }
            Received::AsksMembers { reply } => {
                if let Some(members) = self.node.shared.known_members() {
                    let cluster_id = self.node.shared.identity.cluster_id;
                    let cluster = self.node.shared.store().cluster();
                    let published = members
                        .iter()
                        .filter_map(|it| cluster.published.get(&it.id))
                        .cloned()
                        .collect();
                    let _ = reply.send((Roster { cluster_id, members }, published));
                }
            }
            Received::WantsRecords { names, reply } => {
                let _ = self.node.applier.send(applier::Job::LendRecords(names, reply));
            }
            Received::WantsState { reply } => {
                let _ = self.node.applier.send(applier::Job::Lend(reply));
            }
        }
    }
}
