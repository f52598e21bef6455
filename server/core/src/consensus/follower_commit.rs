//! Follower commit: a follower commits an entry without waiting for the leader to count its acknowledgement.
//!
//! If the leader and one follower form a quorum, the leader tells that follower how far its own log is durable. An entry
//! of the leader's term that is durable on both is committed (Raft paper §5.4.2), and the follower is the first to
//! know. A write through a follower then takes one round trip instead of two.
//!
//! A client may so have a response before the leader has committed the entry. The read index therefore covers every
//! index that the leader has announced as durable.
//!
//! The leader announces nothing while a membership change is in progress, since the quorum is then about to change.

use super::core::{Core, RoleState};
use super::log::EntryId;
use super::types::{Index, NodeId};
use crate::probe::{Fact, fact};
use crate::{planted, probe};

impl Core {
    /// Sets whether this member, as the leader, lets followers commit. Off in a new core.
    pub(crate) fn allow_follower_commit(&mut self, is_allowed: bool) {
        self.allows_follower_commit = is_allowed;
    }

    /// Returns the index up to which follower `to` may commit entries that are durable on its disk, or 0.
    pub(super) fn announceable(&self, to: NodeId) -> Index {
        let RoleState::Leader(leader) = &self.role_state else { return 0 };
        let (me, durable) = (self.config.id, self.log.stable());
        // `changes_after` is the last membership change, or else the first entry of the term.
        let is_settled = leader.changes_after <= self.advertised_commit();
        let is_announceable = self.allows_follower_commit
            && durable > self.log.commit()
            && is_settled
            && !self.membership.is_joint()
            && self.kinds.contains_key(&to)
            && self.membership.quorum_is(|id| id == me || id == to);
        if is_announceable { durable } else { 0 }
    }

    /// Handles the leader's announcement that its log is durable up to `durable`. The logs match up to that index.
    pub(super) fn on_leader_durable(&mut self, durable: Index) {
        let before = self.leader_durable.filter(|known| known.term == self.term);
        let index = before.map_or(0, |known| known.index).max(durable);
        self.leader_durable = Some(EntryId { index, term: self.term });
        self.commit_as_follower();
    }

    /// Commits the entries that are durable on both this member and its leader.
    pub(super) fn commit_as_follower(&mut self) {
        // In a later term, this member may have helped to elect a leader without these entries.
        let Some(known) = self.leader_durable.filter(|known| known.term == self.term) else {
            return;
        };
        let index = known.index.min(self.log.stable());
        if index > self.log.commit() && self.log.term_at(index) == Some(self.term) {
            probe!("consensus follower commits first");
            fact(Fact::CommitProven { index: known.index });
            self.commit_to(index);
        }
    }

    /// Returns the highest index that any member may have applied, on a leader that has committed in its term.
    pub(super) fn visible_index(&self) -> Index {
        let RoleState::Leader(leader) = &self.role_state else { return self.log.commit() };
        if planted!("read_index_ignores_follower_commit") {
            return self.log.commit();
        }
        self.log.commit().max(leader.announced)
    }
}
