//! Membership changes: the leader validates each one before appending it, and every member acts on the applied result.
//!
//! The leader accepts the next change only after it has applied the previous one and all entries before that. So its
//! validation has the same result as every member's at apply time. An invalid change is appended as an ordinary
//! command, which all members then reject.

use bytes::Bytes;

use super::{Membership, may_rejoin};
use crate::command::{Command, MemberChange, MemberChangeKind, ProposalId, Rejoin};
use crate::config::is_secure;
use crate::consensus::MembershipChange;
use crate::consensus::types::{Index, NodeId, Role, Term};
use crate::node::context::{Context, election_ticks};
use crate::node::membership::reconfig_check::has_quorum_after_add;
use crate::probe::{Fact, fact};
use crate::{planted, probe};

/// A learner may be promoted when its match index is at least this percentage of the leader's last index.
///
/// # Source
/// etcd `server.go`, `readyPercent`.
const READY_PERCENT: u64 = 90;

/// The leader's bookkeeping for membership changes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Changes {
    /// Term and index of the last membership entry that this member appended.
    last: (Term, Index),
    /// The change being validated, and the leadership tick at which it arrived. A voter counts as live only if a
    /// message from it arrives after that tick.
    considered: Option<(ProposalId, u32)>,
    /// The commit index when that change arrived. Under load, no follower stays level with the current one.
    commit: Index,
    /// Whether that change was submitted since the last tick, as every pending change is.
    is_pending: bool,
}

impl Changes {
    /// Stops validating a change that is no longer pending here, so that it does not block the next one.
    pub(crate) fn tick(&mut self, leads: bool) {
        if planted!("abandoned_change_blocks_others") {
            return;
        }
        if !std::mem::take(&mut self.is_pending) || !leads {
            self.considered = None;
        }
    }

    fn submitted(&mut self, id: ProposalId) {
        self.is_pending |= self.considered.is_some_and(|(first, _)| first == id);
    }
}

impl Membership {
    /// Returns whether the leader must defer `command`: it is a membership change, and either another change is in
    /// progress or it is not yet known which voters are live.
    ///
    /// A change that removes the leader waits for a leadership transfer. Otherwise the other members would ignore the
    /// removed leader and wait for an election timeout.
    pub(crate) fn must_wait(&mut self, node: &mut Context, command: &Bytes) -> bool {
        let Some((id, change)) = Command::member_change(command) else { return false };
        self.changes.submitted(id);
        let (term, index) = self.changes.last;
        let is_applied = term != node.core.status().term || index <= node.applied;
        if !is_applied || !node.core.may_change_membership() {
            return true;
        }
        // A change that is invalid for the current membership is rejected without a liveness check.
        let fits = node.shared.store().cluster().check_change(&change).is_ok();
        if fits && !self.is_liveness_known(node, id, &change) {
            return true;
        }
        let own = node.shared.identity.member_id;
        if self.validate_change(node, id, &change) != Some(MembershipChange::Remove(own)) {
            return false;
        }
        probe!("leader to be removed hands over first");
        if planted!("removal_counts_roles") {
            return node.core.heir().is_some_and(|to| node.core.transfer(to).is_ok());
        }
        // Just after a quorum check, the best successor may not count as active yet.
        let is_current = |to: &NodeId| node.core.matched(*to) >= Some(self.changes.commit);
        if let Some(to) = node.core.heir().filter(is_current) {
            let _ = node.core.transfer(to);
        }
        true
    }

    /// Returns whether every voter has responded since change `id` arrived and a copy of the keys would remain, or the
    /// wait has timed out. Only one change is validated at a time.
    fn is_liveness_known(
        &mut self,
        node: &mut Context,
        id: ProposalId,
        change: &MemberChange,
    ) -> bool {
        let (now, timeout_ticks) = (self.rejoins.leads_for(), node.liveness_timeout_ticks());
        // A removal of the leader may wait so long for a successor that the responses are stale.
        let is_current = |since: u32| since <= now && now - since <= 2 * timeout_ticks;
        let considered = self.changes.considered.filter(|(_, since)| is_current(*since));
        if considered.is_none() {
            self.changes.commit = node.core.status().commit;
            self.changes.is_pending = true;
        }
        let (first, since) = considered.unwrap_or((id, now));
        self.changes.considered = Some((first, since));
        let is_clear = self.silent_voters(node) == 0 && !self.removes_last_copy(node, change);
        first == id && (is_clear || now - since >= timeout_ticks)
    }

    /// Appends a command to the leader's log. Returns `false` if the core rejects it.
    pub(crate) fn append(&mut self, node: &mut Context, command: Bytes) -> bool {
        let Some((id, change)) = Command::member_change(&command) else {
            return node.core.propose(command).is_ok();
        };
        let taken = if let Some(wanted) = self.validate_change(node, id, &change) {
            let membership = node.core.membership().with(wanted);
            tracing::info!(?wanted, "proposing a membership change");
            if let MembershipChange::Promote(learner) = wanted {
                fact(Fact::Other { what: "promotes", number: learner });
            }
            node.core.propose_membership(membership, command)
        } else {
            if self.removes_last_copy(node, &change) {
                tracing::warn!(
                    "member removal rejected: no other reachable data voter has every committed write. Start or \
                     add one, and retry when it has caught up"
                );
            }
            node.core.propose(command)
        };
        if taken.is_ok() {
            fact(Fact::Other { what: "decides change", number: node.core.last_index() });
            let last = (node.core.status().term, node.core.last_index());
            self.changes = Changes { last, ..Changes::default() };
        }
        taken.is_ok()
    }

    /// Returns the Raft configuration change for `change`, or `None` if it needs none, is invalid, was already applied,
    /// or is unsafe now.
    fn validate_change(
        &self,
        node: &Context,
        id: ProposalId,
        change: &MemberChange,
    ) -> Option<MembershipChange> {
        let store = node.shared.store();
        if store.is_past(id) {
            return None;
        }
        let wanted = store.cluster().check_change(change).ok()??;
        let is_safe = match wanted {
            MembershipChange::AddVoter(_) | MembershipChange::AddLearner(_) => {
                !change.is_strict || self.can_add_voter(node, false)
            }
            MembershipChange::Remove(_) if self.removes_last_copy(node, change) => false,
            MembershipChange::Remove(id) => !change.is_strict || self.can_remove(node, id),
            MembershipChange::Promote(id) if !node.core.kind_of(id).rules().may_vote => {
                tracing::warn!(
                    "cannot promote member {id:x}: restart it without --read-replica first"
                );
                false
            }
            MembershipChange::Promote(id) => {
                node.is_caught_up(id) && (!change.is_strict || self.can_add_voter(node, true))
            }
            // Only `--force-new-cluster` removes all other members, at startup. It is never proposed.
            MembershipChange::Alone(_) => false,
        };
        if !is_safe {
            probe!("membership change refused by the leader");
        }
        is_safe.then_some(wanted)
    }

    /// Returns whether `change` removes a member with keys, and leaves no live data voter with every committed entry.
    fn removes_last_copy(&self, node: &Context, change: &MemberChange) -> bool {
        let MemberChangeKind::Remove(member) = change.kind else { return false };
        if planted!("removal_counts_roles") {
            return node.core.copies_of(0).all(|id| id == member);
        }
        let remains = |id: NodeId| id != member && self.is_heard(node, id);
        node.core.kind_of(member).rules().supplies_state
            && !node.core.copies_of(self.changes.commit).any(remains)
    }

    /// Returns whether `member` has sent a message since the leader began validating the current change.
    fn is_heard(&self, node: &Context, member: NodeId) -> bool {
        let since = self.changes.considered.map_or(0, |(_, since)| since);
        member == node.shared.identity.member_id || self.rejoins.was_heard_after(member, since)
    }

    fn silent_voters(&self, node: &Context) -> usize {
        node.core.membership().voters.iter().filter(|id| !self.is_heard(node, **id)).count()
    }

    /// Returns whether the live voters form a quorum after adding a voter. `is_heard` says whether that voter is live.
    fn can_add_voter(&self, node: &Context, is_heard: bool) -> bool {
        let voters = node.core.membership().voters.len();
        let heard = voters - self.silent_voters(node) + usize::from(is_heard);
        has_quorum_after_add(voters, heard)
    }

    /// Returns whether removing `member` is safe: it is down or not a voter, or the other live voters form a quorum.
    fn can_remove(&self, node: &Context, member: NodeId) -> bool {
        let voters = &node.core.membership().voters;
        let others = voters.iter().filter(|id| **id != member);
        let (alive, all) =
            (others.clone().filter(|id| self.is_heard(node, **id)).count(), others.count());
        !self.is_heard(node, member) || !voters.contains(&member) || alive > all / 2
    }

    /// Proposes to promote a learner that has caught up, if `--promote-learners` is set.
    pub(crate) fn promote_learner(&mut self, node: &mut Context) {
        if !node.shared.config.promotes_learners {
            return;
        }
        let (leads, round) =
            (node.core.role() == Role::Leader, election_ticks(&node.shared.config));
        let Some(held) = self.promoter.tick(leads, round, node.core.status().commit) else {
            return;
        };
        let since = self.rejoins.leads_for().saturating_sub(round);
        let has_caught_up = |id: &&NodeId| {
            node.core.kind_of(**id).rules().may_vote
                && self.rejoins.was_heard_after(**id, since)
                && node.core.matched(**id) >= Some(held)
        };
        let learners = &node.core.membership().learners;
        let Some(&learner) = learners.iter().find(has_caught_up) else { return };
        probe!("learner promoted automatically");
        let change = node.shared.member_change(MemberChangeKind::Promote(learner));
        let proposal = self.promoter.propose(change);
        node.proposals.join(proposal);
    }

    /// Handles a rejoin request from a member that has lost its WAL. The member repeats it until it is readmitted.
    pub(crate) fn on_rejoins(&mut self, node: &mut Context, rejoin: Rejoin) {
        if !may_rejoin(node.core.membership(), rejoin)
            || self.rejoins.silence(rejoin.member) < node.liveness_timeout_ticks()
        {
            return;
        }
        // Without a quorum the entry would stay in the log. If the member got its WAL back, it would help to commit the
        // entry, and then be rejected as an old copy.
        let (own, within) = (node.shared.identity.member_id, election_ticks(&node.shared.config));
        if !self.rejoins.hears_quorum(node.core.membership(), own, within) {
            return;
        }
        if let Some(proposal) = self.rejoins.propose(rejoin) {
            fact(Fact::Other { what: "proposes rejoin", number: rejoin.member });
            node.proposals.join(proposal);
        }
    }
}

impl Context {
    fn is_caught_up(&self, learner: NodeId) -> bool {
        let matched = self.core.matched(learner).unwrap_or(0);
        if planted!("promote_unknown_learner") && matched == 0 {
            return true;
        }
        matched * 100 >= self.core.last_index() * READY_PERCENT
    }

    /// Updates the peer transport from the store's membership, after a membership change or a snapshot.
    pub(crate) fn follow_members(&mut self) {
        let cluster = self.shared.store().cluster();
        let members = &cluster.members;
        if members.known.is_empty() {
            return;
        }
        let own = self.shared.identity.member_id;
        let listed: Vec<_> = members.known.values().cloned().collect();
        self.peers.follow_members(&listed);
        self.shared.register.remove(&members.removed);
        self.shared.register.own().report().members = listed;
        if members.removed.contains(&own) && self.leaving.is_none() {
            self.leave(own);
        }
    }

    /// Connects to `to` after a failed send. It may be a new member whose addition is not applied here yet.
    pub(crate) fn call_back(&self, to: NodeId) {
        if planted!("snapshot_omits_membership") {
            return;
        }
        if !self.shared.store().cluster().members.removed.contains(&to) {
            let needs_tls = self.shared.config.own_peer_url().is_some_and(|url| is_secure(&url));
            self.peers.call_back(to, &self.shared.traffic, needs_tls);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pending_change_blocks_the_next_one() {
        let [first, next] = [1, 2].map(|sequence| ProposalId { member: 1, boot: 1, sequence });
        let blocks = |pending: &[ProposalId], leads: bool| {
            let considered = Some((first, 0));
            let mut changes = Changes { considered, is_pending: true, ..Changes::default() };
            changes.tick(true);
            for id in pending {
                changes.submitted(*id);
            }
            changes.tick(leads);
            changes.considered.is_some()
        };
        assert!(blocks(&[first, next], true));
        assert!(!blocks(&[next], true), "its client gave up");
        assert!(!blocks(&[first], false), "the leader stepped down");
    }
}
