//! Members come and go: the leader judges each change before its log takes it, and every member follows what the log
//! says.
//!
//! The leader takes the next change once the last one, and everything before it, is applied here. So what it finds
//! out about a change is what every member finds out when it applies the change. A change that cannot be made goes
//! into the log as an ordinary command, and is refused by every member alike.

use bytes::Bytes;

use super::{EventLoop, election_ticks};
use crate::command::{Command, MemberChange, MemberChangeKind, ProposalId};
use crate::config::is_secure;
use crate::consensus::MembershipChange;
use crate::consensus::types::{Index, NodeId, Role, Term};
use crate::node::Fatal;
use crate::node::connections::carry_another;
use crate::node::declared::others;
use crate::{planted, probe};

/// A learner is in step when it holds so many hundredths of what the leader has.
///
/// # Source
/// etcd `server.go`, `readyPercent`.
const IN_STEP_PERCENT: u64 = 90;

/// What a leader knows of changes of members.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Changes {
    /// The last entry about members that its log took, in this term.
    last: (Term, Index),
    /// The change that came first and is not judged yet, and the tick of this leadership in which it came. Who is
    /// alive shows only after that.
    considered: Option<(ProposalId, u32)>,
}

impl EventLoop {
    /// Whether a command that came to the leader has to wait: it changes members, and either another change is
    /// going on, or it has not shown yet which voters are alive.
    ///
    /// A command that removes the leader waits until another leads: the others do not listen to whoever is removed,
    /// and would wait for an election.
    pub(super) fn must_wait(&mut self, command: &Bytes) -> bool {
        let Some((id, change)) = Command::member_change(command) else { return false };
        let (term, index) = self.changes.last;
        let is_applied = term != self.core.status().term || index <= self.applied;
        if !is_applied || !self.core.may_change_membership() {
            return true;
        }
        // Whatever does not fit to the members is refused, whoever is alive.
        let fits = self.shared.store().cluster().check_change(&change).is_ok();
        if fits && !self.knows_alive(id) {
            return true;
        }
        let removes_leader = MembershipChange::Remove(self.shared.identity.member_id);
        if self.judge(id, &change) != Some(removes_leader) {
            return false;
        }
        probe!("leader to be removed hands over first");
        self.core.heir().is_some_and(|to| self.core.transfer(to).is_ok())
    }

    /// Whether every voter was heard since the change came, or had the time. One change is considered at a time.
    fn knows_alive(&mut self, id: ProposalId) -> bool {
        let (now, patience_ticks) = (self.admissions.leads_for(), self.patience_ticks());
        // Whoever asked for the first one may have left.
        let is_current = |since: u32| since <= now && now - since <= 2 * patience_ticks;
        let considered = self.changes.considered.filter(|(_, since)| is_current(*since));
        let (first, since) = considered.unwrap_or((id, now));
        self.changes.considered = Some((first, since));
        first == id && (self.silent_voters() == 0 || now - since >= patience_ticks)
    }

    /// A leader's log takes a command; false when it does not.
    pub(super) fn append(&mut self, command: Bytes) -> bool {
        let Some((id, change)) = Command::member_change(&command) else {
            return self.core.propose(command).is_ok();
        };
        let taken = match self.judge(id, &change) {
            Some(wanted) => {
                let membership = self.core.membership().with(wanted);
                tracing::info!(?wanted, "the membership changes");
                self.core.propose_membership(membership, command)
            }
            None => self.core.propose(command),
        };
        if taken.is_ok() {
            let last = (self.core.status().term, self.core.last_index());
            self.changes = Changes { last, considered: None };
        }
        taken.is_ok()
    }

    /// What a change means for consensus; nothing if it is none, was made before, or is not safe now.
    fn judge(&self, id: ProposalId, change: &MemberChange) -> Option<MembershipChange> {
        let store = self.shared.store();
        if store.is_past(id) {
            return None;
        }
        let wanted = store.cluster().check_change(change).ok()??;
        let is_safe = match wanted {
            MembershipChange::AddVoter(_) | MembershipChange::AddLearner(_) => {
                !change.is_strict || self.carries_another(false)
            }
            MembershipChange::Remove(id) => !change.is_strict || self.can_spare(id),
            MembershipChange::Promote(id) => {
                self.is_in_step(id) && (!change.is_strict || self.carries_another(true))
            }
            // That is for a member that starts, and for no proposal.
            MembershipChange::Alone(_) => false,
        };
        if !is_safe {
            probe!("membership change refused by the leader");
        }
        is_safe.then_some(wanted)
    }

    /// Whether a member was heard since the change came that is considered.
    fn is_heard(&self, member: NodeId) -> bool {
        let since = self.changes.considered.map_or(0, |(_, since)| since);
        member == self.shared.identity.member_id || self.admissions.was_heard_after(member, since)
    }

    /// Whoever is silent for so long is taken to be gone.
    pub(super) fn patience_ticks(&self) -> u32 {
        2 * election_ticks(&self.shared.config)
    }

    fn silent_voters(&self) -> usize {
        self.core.membership().voters.iter().filter(|id| !self.is_heard(**id)).count()
    }

    /// Whether the voters that are heard may get one more, who is heard or not.
    fn carries_another(&self, is_heard: bool) -> bool {
        let voters = self.core.membership().voters.len();
        let heard = voters - self.silent_voters() + usize::from(is_heard);
        carry_another(voters, heard)
    }

    /// Whether the others are a quorum without this member; one that is silent is none of it anyhow.
    fn can_spare(&self, member: NodeId) -> bool {
        let voters = &self.core.membership().voters;
        let others = voters.iter().filter(|id| **id != member);
        let (alive, all) =
            (others.clone().filter(|id| self.is_heard(**id)).count(), others.count());
        !self.is_heard(member) || !voters.contains(&member) || alive > all / 2
    }

    fn is_in_step(&self, learner: NodeId) -> bool {
        let matched = self.core.matched(learner).unwrap_or(0);
        matched * 100 >= self.core.last_index() * IN_STEP_PERCENT || matched == 0 && planted!("X25")
    }

    /// Has a learner that has caught up vote from now on, where the operator wants that.
    pub(super) fn promote_learner(&mut self) {
        if !self.shared.config.promotes_learners {
            return;
        }
        let (leads, round) =
            (self.core.role() == Role::Leader, election_ticks(&self.shared.config));
        let Some(held) = self.promoter.tick(leads, round, self.core.status().commit) else {
            return;
        };
        let since = self.admissions.leads_for().saturating_sub(round);
        let has_caught_up = |id: &&NodeId| {
            self.admissions.was_heard_after(**id, since) && self.core.matched(**id) >= Some(held)
        };
        let learners = &self.core.membership().learners;
        let Some(&learner) = learners.iter().find(has_caught_up) else { return };
        probe!("learner promoted by itself");
        let change = self.shared.member_change(MemberChangeKind::Promote(learner));
        let proposal = self.promoter.propose(change);
        self.proposals.join(proposal);
    }

    /// The log has changed who belongs to the cluster, or a snapshot did.
    pub(super) fn follow_members(&mut self) {
        let cluster = self.shared.store().cluster();
        let members = &cluster.members;
        if members.known.is_empty() {
            return;
        }
        let own = self.shared.identity.member_id;
        let net = &*self.shared.platform.net;
        self.peers.follow(&others(net, members.known.values(), own));
        self.shared.register.remove(&members.removed);
        self.shared.register.own().report().members = members.known.values().cloned().collect();
        if members.removed.contains(&own) && self.leaving.is_none() {
            self.leave(own);
        }
    }

    /// A message was not sent. Its receiver may be a member whose addition this one has not applied yet.
    pub(super) fn call_back(&self, to: NodeId) {
        if !self.shared.store().cluster().members.removed.contains(&to) && !planted!("M53") {
            let needs_tls = self.shared.config.own_peer_url().is_some_and(|url| is_secure(&url));
            self.peers.call_back(to, &self.shared.traffic, needs_tls);
        }
    }

    /// This member was removed, as a member says: it ends once its answers are out.
    pub(super) fn leave(&mut self, by: NodeId) {
        tracing::warn!("this member was removed from the cluster");
        self.leaving = Some(Fatal::Removed { by });
        self.stopping.linger(election_ticks(&self.shared.config));
    }
}
