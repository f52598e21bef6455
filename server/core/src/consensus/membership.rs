//! Single-server membership changes (Raft thesis §4.1).
//!
//! A change takes effect on a member once that member knows it to be committed. In the thesis it takes effect when it
//! is appended, and in etcd's `raft` library when it is applied. Taking effect on append would require the new member
//! to commit its own addition. That member is started only after the request returns, so a single-member cluster could
//! never grow.
//!
//! Any majority before a change intersects any majority after it. So they cannot elect two leaders in one term, and
//! each sees the entries that the other committed. The leader accepts the next change only after it has applied the
//! previous one and an entry of its own term. An append carries the commit index with its entries, and both become
//! durable together, so a member that has a change in its log knows that the previous one is committed. A member whose
//! membership is two changes behind therefore lacks the second change and cannot win an election.
//!
//! The leader sends a removed member the commit of its removal, and then stops replicating to it.
//!
//! A change of several voters consists of two such steps: entering and leaving joint consensus (`joint`).

use std::collections::BTreeSet;

use bytes::Bytes;

use super::core::{Core, ProposeError, RoleState};
use super::progress::Progress;
use super::types::{Entry, Index, Membership, NodeId, Payload};
use crate::{planted, probe};

/// A membership change that concerns a single member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a voter.
    AddVoter(NodeId),
    /// Adds a learner, which receives entries but does not count towards a quorum.
    AddLearner(NodeId),
    /// Promotes a learner to voter.
    Promote(NodeId),
    /// Removes a voter or learner.
    Remove(NodeId),
    /// Removes all other members, leaving this one as the only voter.
    Alone(NodeId),
}

impl Membership {
    /// Returns the membership that results from applying `change` to this one.
    #[must_use]
    pub fn with(&self, change: MembershipChange) -> Membership {
        let mut voters: BTreeSet<NodeId> = self.voters.iter().copied().collect();
        let mut learners: BTreeSet<NodeId> = self.learners.iter().copied().collect();
        match change {
            MembershipChange::AddVoter(id) => drop(voters.insert(id)),
            MembershipChange::AddLearner(id) => drop(learners.insert(id)),
            MembershipChange::Promote(id) => {
                learners.remove(&id);
                voters.insert(id);
            }
            MembershipChange::Remove(id) => {
                // Bug: the member stays in the membership, since no member has ID 0.
                let id = if planted!("removed_member_still_votes") { 0 } else { id };
                learners.remove(&id);
                voters.remove(&id);
            }
            MembershipChange::Alone(id) => {
                (voters, learners) = (BTreeSet::from([id]), BTreeSet::new());
            }
        }
        Membership {
            voters: voters.into_iter().collect(),
            outgoing: Vec::new(),
            learners: learners.into_iter().collect(),
        }
    }

    /// Returns a CRC32C over the voters, the learners and, during joint consensus, the outgoing voters.
    pub(super) fn checksum(&self) -> u32 {
        let ids = self.voters.iter().chain(&[0]).chain(&self.learners);
        let outgoing = self.is_joint().then_some(&0).into_iter().chain(&self.outgoing);
        ids.chain(outgoing).fold(0, |crc, id| crc32c::crc32c_append(crc, &id.to_le_bytes()))
    }

    /// Returns whether the role of `id` differs between the two memberships.
    fn changes_role(&self, other: &Membership, id: NodeId) -> bool {
        let role = |membership: &Membership| {
            let Membership { voters, outgoing, learners } = membership;
            (
                voters.contains(&id),
                learners.contains(&id),
                outgoing.contains(&id) && !voters.contains(&id),
            )
        };
        role(self) != role(other)
    }

    /// Returns the number of members that are voters in exactly one of the two memberships.
    pub(super) fn voter_difference(&self, other: &Membership) -> usize {
        let apart = |a: &Membership, b: &Membership| {
            a.voters.iter().filter(|id| !b.voters.contains(id)).count()
        };
        apart(self, other) + apart(other, self)
    }
}

impl Core {
    /// Returns whether this member is the leader and would accept a membership change now.
    pub(crate) fn may_change_membership(&self) -> bool {
        match &self.role_state {
            RoleState::Leader(leader) => {
                let is_busy =
                    leader.transfer.is_some() || leader.is_retiring || self.membership.is_joint();
                !is_busy && leader.changes_after <= self.log.applied_index()
            }
            _ => false,
        }
    }

    /// Proposes a new membership, together with the command that requested it.
    ///
    /// If more than one voter changes, the entry holds a joint membership. The leader then leaves joint consensus
    /// automatically, with an entry whose command is empty.
    ///
    /// # Errors
    /// If this member is not the leader, is transferring leadership, or has not fully applied the previous change.
    pub(crate) fn propose_membership(
        &mut self,
        membership: Membership,
        command: Bytes,
    ) -> Result<(), ProposeError> {
        if !self.may_change_membership() {
            return Err(ProposeError::Changing);
        }
        assert!(!membership.is_joint(), "proposed membership must not be joint: {membership:?}");
        let is_one_step = self.membership.voter_difference(&membership) <= 1;
        let next = if is_one_step { membership } else { self.membership.joint_with(membership) };
        self.append_change(Payload::Membership { membership: Box::new(next), command });
        self.check_after_event();
        Ok(())
    }

    /// Appends an entry on the leader and blocks further membership changes until that entry is applied.
    pub(super) fn append_change(&mut self, payload: Payload) {
        self.report_pending_role(&payload);
        let (term, index) = (self.term, self.log.last_index() + 1);
        let leader = self.role_state.expect_leader();
        leader.needs_broadcast = true;
        leader.changes_after = index;
        self.log.push(Entry { term, index, payload });
        probe::fact(probe::Fact::Other { what: "appends configuration", number: index });
        if cfg!(any(debug_assertions, madsim)) {
            self.log.check_changes();
        }
    }

    /// Lets the simulator aim a fault at a member that is appending a change of its own role.
    pub(super) fn report_pending_role(&self, payload: &Payload) {
        if let Payload::Membership { membership, .. } = payload
            && self.membership.changes_role(membership, self.config.id)
        {
            probe!("consensus own role about to change");
        }
    }

    /// Reports the membership in effect on this member to the simulator's observer.
    pub(super) fn report_membership(&self) {
        if probe::is_installed() {
            let (commit, members) = (self.log.commit(), self.membership.checksum());
            probe::fact(probe::Fact::UsesMembership { commit, members });
        }
    }

    /// On a joining member that has no membership yet, adopts the first membership in the log that includes it.
    pub(super) fn join(&mut self) {
        if self.membership == Membership::default()
            && let Some(membership) = self.log.first_membership_of(self.config.id)
        {
            probe!("consensus new member adopts its first membership");
            self.membership = membership.clone();
        }
    }

    /// Puts a committed membership into effect. A leader also starts tracking the progress of new members.
    pub(super) fn begin_membership(&mut self, membership: Membership) {
        probe!("consensus membership changed");
        let before = std::mem::replace(&mut self.membership, membership);
        if before.changes_role(&self.membership, self.config.id) {
            probe!("consensus own role changed");
        }
        let (others, last_index) = (self.others(), self.log.last_index());
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        for id in &others {
            leader
                .progress
                .entry(*id)
                .or_insert_with(|| Progress { is_new: true, ..Progress::new(last_index) });
        }
        leader.leaving = leader.progress.keys().copied().collect();
        leader.leaving.retain(|id| !others.contains(id));
        if self.membership.is_joint() {
            self.begin_joint();
        } else if before.is_joint() {
            self.end_joint();
        }
        // The new membership may have a smaller quorum, which may already have confirmed pending reads.
        self.confirm_reads();
    }

    /// Stops tracking removed members that have been sent the commit of their removal.
    pub(super) fn drop_notified_members(&mut self) {
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        let removed_at: Index = leader.changes_after;
        let progress = &mut leader.progress;
        leader.leaving.retain(|id| {
            let is_told = progress.get(id).is_none_or(|gone| gone.sent_commit >= removed_at);
            if is_told {
                probe!("consensus removed follower notified");
                progress.remove(id);
            }
            !is_told
        });
    }

    /// Stops tracking removed members that could not be sent the commit of their removal by the next quorum check.
    pub(super) fn drop_removed_members(&mut self) {
        let leader = self.role_state.expect_leader();
        for id in std::mem::take(&mut leader.leaving) {
            probe!("consensus removed follower dropped without notice");
            leader.progress.remove(&id);
        }
    }

    /// Returns the match index of peer `id`, if this member is the leader.
    pub fn matched(&self, id: NodeId) -> Option<Index> {
        let RoleState::Leader(leader) = &self.role_state else { return None };
        leader.progress.get(&id).map(|follower| follower.matched)
    }
}
