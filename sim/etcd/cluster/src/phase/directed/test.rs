//! The state of a running directed test, its preconditions, and its choice of members by role.

// Most tests need a simulated cluster.
#![cfg_attr(not(madsim), allow(dead_code, reason = "only simulated runs use it"))]

use std::collections::BTreeSet;
use std::ops::{Deref, DerefMut};

use mettle_observe::model::{Impairment, Role};
use mettle_world::member::Member;
use mettle_world::stream::{FaultId, Stream};

use crate::client::Client;
use crate::context::RunContext;
use crate::outcome::Miss;
use crate::phase::attempt::Attempt;

/// Why a test ended early.
pub(crate) enum Abort {
    /// It is skipped because it lacks this.
    Needs(&'static str),
    /// The cluster did not recover.
    Failed(Miss),
}

impl From<Miss> for Abort {
    fn from(miss: Miss) -> Abort {
        Abort::Failed(miss)
    }
}

pub(crate) type Outcome<T = ()> = Result<T, Abort>;

/// Skips the test unless it has what it needs.
pub(super) fn require(is_met: bool, what: &'static str) -> Outcome {
    is_met.then_some(()).ok_or(Abort::Needs(what))
}

pub(super) fn without(members: &[Member], member: Member) -> Vec<Member> {
    members.iter().copied().filter(|it| *it != member).collect()
}

pub(crate) struct Test<'a> {
    pub(super) attempt: Attempt<'a>,
    pub(super) stream: Stream,
    /// The id of the faults that the test injects.
    pub(super) fault: FaultId,
}

impl<'a> Deref for Test<'a> {
    type Target = Attempt<'a>;

    fn deref(&self) -> &Attempt<'a> {
        &self.attempt
    }
}

impl DerefMut for Test<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.attempt
    }
}

impl Test<'_> {
    /// Returns the voters that take part. An arbiter comes last.
    pub(super) fn voters(&self) -> Vec<Member> {
        [self.with_role(Role::Data), self.with_role(Role::Arbiter)].concat()
    }

    /// Returns how many more voters may fail without losing the quorum.
    pub(super) fn spare_voters(&self) -> usize {
        self.voters().len().saturating_sub(self.run.all_voters().len() / 2 + 1)
    }

    pub(super) fn require_spare_voter(&self) -> Outcome {
        require(self.spare_voters() > 0, "more running voters than a quorum")
    }

    pub(super) fn require_all(&self) -> Outcome {
        require(self.all() == self.run.model().members(), "no member to be permanently down")
    }

    pub(super) fn pick(&mut self, members: &[Member]) -> Outcome<Member> {
        require(!members.is_empty(), "a member that serves keys")?;
        Ok(members[self.stream.below(members.len() as u64) as usize])
    }

    /// Picks `follower`, or one of `members` that has another role.
    pub(super) fn vary_role(
        &mut self,
        follower: Member,
        mut members: Vec<Member>,
    ) -> Outcome<Member> {
        members.retain(|it| *it == follower || self.run.role_of(*it) != Role::Data);
        if members == [follower] { Ok(follower) } else { self.pick(&members) }
    }

    pub(super) fn leader(&self) -> Outcome<Member> {
        let leader = self.run.observer.leader().filter(|it| self.members().contains(it));
        leader.ok_or(Abort::Needs("a leader that serves keys"))
    }

    pub(super) fn leader_of_all(&self) -> Outcome<Member> {
        self.require_all().and(self.leader())
    }

    /// Returns the leader, and the first member that can take over from it.
    pub(super) fn leader_and_successor(&self) -> Outcome<(Member, Member)> {
        let leader = self.leader()?;
        let successor = self.with_role(Role::Data).into_iter().find(|it| *it != leader);
        Ok((leader, successor.ok_or(Abort::Needs("two voters that store keys"))?))
    }

    /// Restarts the deadline, and waits until each of these members makes progress.
    pub(super) async fn recover(&mut self, client: &mut Client, members: Vec<Member>) -> Outcome {
        Ok(self.attempt.recover(client, members).await?)
    }
}

impl RunContext {
    pub(in crate::phase) fn role_of(&self, member: Member) -> Role {
        self.model().machine(member).role
    }

    /// Returns the machines that count towards the quorum, running or not, and the learners that soon will.
    pub(in crate::phase) fn all_voters(&self) -> BTreeSet<Member> {
        let due = self.model().machines(|it| it.is_member() && it.role != Role::Replica);
        due.into_iter().chain(self.model().voters()).chain(self.model().listed_voters()).collect()
    }

    /// Returns whether all damage that faults have done to disks is repaired.
    pub(in crate::phase) fn are_disks_intact(&self) -> bool {
        self.model().periods(Impairment::Damaged).iter().all(|(it, _)| self.budget.is_whole(*it))
    }

    pub(in crate::phase) fn are_all_running(&self) -> bool {
        self.model().members().iter().all(|it| self.cluster.running().contains(it))
    }

    /// Returns the longest time that a message takes.
    pub(in crate::phase) fn worst_latency_ns(&self) -> u64 {
        let latency = self.spec.network.longest_latency();
        latency.base_ns + latency.jitter_ns + latency.tail_ns
    }
}
