//! Changes of membership: one member at a time, each in force at a member once that member knows it committed.
//!
//! The majorities before and after such a change share a member, so no two of them elect leaders of one term, and
//! what one has committed the other finds. The next change is taken only when the leader has applied everything up
//! to the last one, and an entry of its own term: whoever holds the next change then knows the last one committed,
//! since an append says the commit index with its entries and both become durable together. So a member that is two
//! changes behind lacks the second, and finds no majority.
//!
//! A change in force at its append would need the new member for its own commit. That member is started only when
//! the change is answered: a cluster of one could never grow.
//!
//! A member that is removed still hears that its removal is committed, and then nothing more.
//!
//! A change of several voters takes such steps too: into a joint membership, and out of it (`joint`).
//!
//! # Source
//! Raft's dissertation, section 4.1; etcd's `raft` brings changes into force when they are applied.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::core::{Core, ProposeError, RoleState};
use super::progress::Progress;
use super::types::{Entry, Index, Membership, NodeId, Payload};
use crate::{planted, probe};

/// A change of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipChange {
    /// A new member that votes.
    AddVoter(NodeId),
    /// A new member that receives entries and does not vote.
    AddLearner(NodeId),
    /// A learner votes from now on.
    Promote(NodeId),
    /// A member is no longer one.
    Remove(NodeId),
    /// A member is the whole cluster.
    Alone(NodeId),
}

impl Membership {
    /// The membership after a change.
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
            MembershipChange::Remove(_) if planted!("M49") => {}
            MembershipChange::Remove(id) => {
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

    /// CRC32C of voters and learners, and of the outgoing voters of a joint membership.
    pub(super) fn checksum(&self) -> u32 {
        let ids = self.voters.iter().chain(&[0]).chain(&self.learners);
        let outgoing = self.is_joint().then_some(&0).into_iter().chain(&self.outgoing);
        ids.chain(outgoing).fold(0, |crc, id| crc32c::crc32c_append(crc, &id.to_le_bytes()))
    }

    /// Voters that only one of the two memberships has.
    pub(super) fn voters_apart(&self, other: &Membership) -> usize {
        let apart = |a: &Membership, b: &Membership| {
            a.voters.iter().filter(|id| !b.voters.contains(id)).count()
        };
        apart(self, other) + apart(other, self)
    }
}

impl Core {
    /// Whether this member leads, and would take a change of membership now.
    pub fn may_change_membership(&self) -> bool {
        match &self.role_state {
            RoleState::Leader(leader) => {
                let is_busy =
                    leader.transfer.is_some() || leader.is_retiring || self.membership.is_joint();
                !is_busy && leader.changes_after <= self.log.applied_index()
            }
            _ => false,
        }
    }

    /// Proposes a membership, with the command that asks for it.
    ///
    /// If more than one voter changes, the entry holds a joint membership. The leader leaves that by itself, with an
    /// entry whose command is empty.
    ///
    /// # Errors
    /// When this member does not lead, hands over, or the last change is not complete and applied here.
    pub fn propose_membership(
        &mut self,
        membership: Membership,
        command: Bytes,
    ) -> Result<(), ProposeError> {
        if !self.may_change_membership() {
            return Err(ProposeError::Changing);
        }
        assert!(!membership.is_joint(), "{membership:?} is proposed, and is joint");
        let is_one_step = self.membership.voters_apart(&membership) <= 1;
        let next = if is_one_step { membership } else { self.membership.joint_with(membership) };
        self.append_change(Payload::Membership { membership: Box::new(next), command });
        self.check_after_event();
        Ok(())
    }

    /// A leader appends an entry for which the next change has to wait.
    pub(super) fn append_change(&mut self, payload: Payload) {
        let (term, index) = (self.term, self.log.last_index() + 1);
        let leader = self.role_state.expect_leader();
        leader.needs_broadcast = true;
        leader.changes_after = index;
        self.log.push(Entry { term, index, payload });
        if cfg!(any(debug_assertions, madsim)) {
            self.log.check_changes();
        }
    }

    /// Tells the observer which members are in force here.
    pub(super) fn tell_members(&self) {
        if probe::is_heard() {
            let (commit, members) = (self.log.commit(), self.membership.checksum());
            probe::fact(probe::Fact::GoesBy { commit, members });
        }
    }

    /// A member that joins goes by the first membership that has it.
    pub(super) fn join(&mut self) {
        if self.membership == Membership::default()
            && let Some(membership) = self.log.first_membership_of(self.config.id)
        {
            probe!("consensus newcomer finds itself in the log");
            self.membership = membership.clone();
        }
    }

    /// A membership is committed: it counts from now on.
    pub(super) fn begin_membership(&mut self, membership: Membership) {
        probe!("consensus membership changed");
        let before = std::mem::replace(&mut self.membership, membership);
        let (others, last_index) = (self.others(), self.log.last_index());
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        for id in &others {
            leader.progress.entry(*id).or_insert_with(|| Progress::new(last_index));
        }
        leader.leaving = leader.progress.keys().copied().collect();
        leader.leaving.retain(|id| !others.contains(id));
        if self.membership.is_joint() {
            self.begin_joint();
        } else if before.is_joint() {
            self.end_joint();
        }
        // A smaller quorum may have answered.
        self.confirm_reads();
    }

    /// Forgets the members that were removed and have been told so.
    pub(super) fn let_go(&mut self) {
        let RoleState::Leader(leader) = &mut self.role_state else { return };
        let removed_at: Index = leader.changes_after;
        let progress = &mut leader.progress;
        leader.leaving.retain(|id| {
            let is_told = progress.get(id).is_none_or(|gone| gone.sent_commit >= removed_at);
            if is_told {
                probe!("consensus removed follower let go");
                progress.remove(id);
            }
            !is_told
        });
    }

    /// Forgets the members that were removed and are silent.
    pub(super) fn give_up_leaving(&mut self) {
        let leader = self.role_state.expect_leader();
        for id in std::mem::take(&mut leader.leaving) {
            probe!("consensus removed follower given up");
            leader.progress.remove(&id);
        }
    }

    /// Up to which entry of the log another member holds it, where this member leads.
    pub fn matched(&self, id: NodeId) -> Option<Index> {
        let RoleState::Leader(leader) = &self.role_state else { return None };
        leader.progress.get(&id).map(|follower| follower.matched)
    }
}
