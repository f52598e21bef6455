//! Replaces a failed or retired member: removes it, adds a new member with the same peer URL, and starts that member
//! with an empty disk.

use mettle_api::etcdserverpb::{Member as Listed, MemberAddResponse};
use mettle_scenarios::checks;
use mettle_scenarios::plan::PlannedFault;
use tonic::Status;

use super::change_visibility::Changed;
use super::{Operator, SECOND_NS};
use crate::disk::FileClass;
use crate::effects::Effect;
use crate::host::peer_url;
use crate::member::Member;
use crate::observe::Damage;
use crate::stream::FaultId;
use crate::trace::Kind;

/// The error for a membership change while the voters have not been connected for long enough.
const UNHEALTHY: &str = "etcdserver: unhealthy cluster";

/// Timeout of a membership call (ns).
pub(super) const CALL_TIMEOUT_NS: u64 = 3 * SECOND_NS;

/// Delay before the new member starts if `comes_late` is set, in election timeouts.
const LATE: u64 = 5;

/// How long to wait for a removed member to exit by itself (ns).
const EXIT_TIMEOUT_NS: u64 = 10 * SECOND_NS;

/// The state at which a membership change is complete.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    /// The old member is removed.
    Removed,
    /// A new member has the old member's peer URL.
    Replaced,
}

/// The parameters and progress of one member replacement.
pub(super) struct Replacement {
    pub(super) member: Member,
    url: String,
    /// The id of the member that leaves.
    old: u64,
    /// Whether the new member is added as a learner.
    for_learner: bool,
    /// Whether the old member may already be removed, in which case the replacement must be completed.
    has_begun: bool,
    /// Whether the new member's process starts only some time after `MemberAdd`.
    comes_late: bool,
    /// Whether two operators request each change concurrently.
    pub(super) has_two_operators: bool,
}

impl Operator<'_> {
    /// Kills a member as if its machine had failed, replaces it, and starts the new one after the fault's duration.
    pub(super) async fn replace(&self, planned: &PlannedFault, member: Member) -> bool {
        let Some(mut place) = self.place(planned, member).await else { return false };
        if !self.run.cluster.take_down(member, FaultId(planned.id)) {
            return false;
        }
        self.succeed(planned, &mut place).await
    }

    /// Removes a running member, waits for it to exit, and replaces it.
    pub(super) async fn retire(&self, planned: &PlannedFault, member: Member) -> bool {
        let (cluster, id) = (&self.run.cluster, FaultId(planned.id));
        let Some(mut place) = self.place(planned, member).await else { return false };
        if !cluster.retire(member, id) {
            return false;
        }
        let killed_ns = self.maybe_kill_before_removal(member, id).await;
        let is_removed = self.change(&mut place, Goal::Removed).await;
        if is_removed && let Some(since_ns) = killed_ns {
            self.check_removed_exits(member, id, since_ns).await;
        } else if is_removed {
            let until_ns = self.run.environment.now_ns() + EXIT_TIMEOUT_NS;
            while cluster.running().contains(&member) && self.run.environment.now_ns() < until_ns {
                self.client.pause(SECOND_NS / 10).await;
            }
        }
        if !is_removed || !cluster.take_down(member, id) {
            cluster.release(member, id);
            return false;
        }
        self.succeed(planned, &mut place).await
    }

    /// Looks up the member's id and draws the parameters of its replacement. Returns `None` if the lookup fails.
    async fn place(&self, planned: &PlannedFault, member: Member) -> Option<Replacement> {
        let url = peer_url(member);
        let old = self.member_at(self.helper(member, 0), &url).await.ok()??.id;
        let one_in_two =
            |what| self.run.environment.streams.open(what, planned.id.into(), 0).below(2) == 0;
        Some(Replacement {
            member,
            url,
            old,
            for_learner: one_in_two("learner") || self.run.plan.is_replica(member.into()),
            has_begun: false,
            comes_late: one_in_two("late machine"),
            has_two_operators: one_in_two("two operators"),
        })
    }

    /// Replaces a member that is down by a new one with an empty disk.
    async fn succeed(&self, planned: &PlannedFault, place: &mut Replacement) -> bool {
        let (run, id, member) = (self.run, FaultId(planned.id), place.member);
        run.observer.disk_damaged(member, Damage::Once);
        run.cluster.disk_fault(member, id, FileClass::Any);
        run.environment.disk.wipe(id, member);
        run.cluster.joins(member);
        let is_replaced = self.change(place, Goal::Replaced).await;
        if place.comes_late {
            let late_ns = LATE * run.plan.cluster.election_ms * 1_000_000;
            run.sleep_until((run.environment.now_ns() + late_ns).min(run.plan.duration_ns)).await;
        }
        run.sleep_until((planned.at_ns + planned.duration_ns).min(run.plan.duration_ns)).await;
        let since_ns = run.environment.now_ns();
        run.ledger.effect(planned.id, Effect::Started { member, since_ns });
        run.cluster.release(member, id);
        is_replaced
    }

    /// Removes the old member and adds the new one, retrying until the member list shows `goal`.
    ///
    /// If the workload ends before the first attempt, the old member restarts with an empty disk instead. A change that
    /// has begun is abandoned at the convergence deadline; the converge phase then checks whether the cluster serves.
    async fn change(&self, place: &mut Replacement, goal: Goal) -> bool {
        let (run, member, old) = (self.run, place.member, place.old);
        run.observer.has_vote(member, false);
        for attempt in 0.. {
            let more_ns = if place.has_begun { run.plan.converge_ns } else { 0 };
            if run.environment.now_ns() >= run.plan.duration_ns + more_ns {
                return false;
            }
            self.start_given_up();
            let answer = match self.member_at(self.helper(member, attempt), &place.url).await {
                Ok(Some(new)) if new.id != old => {
                    run.cluster.rename(member, new.id);
                    if new.is_learner {
                        run.ledger.learns(member, run.environment.now_ns());
                    }
                    return true;
                }
                Ok(Some(_)) => {
                    // The removal may take effect even if the call fails.
                    place.has_begun = true;
                    self.remove(place, attempt).await
                }
                Ok(None) if goal == Goal::Removed => return true,
                Ok(None) => self.add(place, attempt).await,
                Err(status) => Err(status),
            };
            if let Err(status) = answer {
                let text = format_args!("{member} is not replaced yet: {}", status.message());
                run.note(Kind::Fault, text);
            }
            self.client.pause(SECOND_NS / 10).await;
        }
        unreachable!("the retry loop only exits by returning")
    }

    async fn remove(&self, place: &Replacement, attempt: usize) -> Result<(), Status> {
        let asked = self.asked(place, attempt);
        let [first, second] =
            asked.map(|at| self.client.member_remove(at, place.old, CALL_TIMEOUT_NS));
        let (at, removed) = self.answer(place, asked, first, second).await;
        if removed.is_ok() {
            self.is_listed_everywhere(at, place.member, Changed::Removed(place.old)).await;
        }
        removed
    }

    async fn add(&self, place: &mut Replacement, attempt: usize) -> Result<(), Status> {
        let (is_learner, asked) = (place.for_learner, self.asked(place, attempt));
        let [first, second] =
            asked.map(|at| self.client.member_add(at, &place.url, is_learner, CALL_TIMEOUT_NS));
        let (at, added) = self.answer(place, asked, first, second).await;
        // Retry as a learner only after "unhealthy cluster", which is not caused by the request itself.
        let is_retried = added.as_ref().is_err_and(|status| status.message() == UNHEALTHY);
        place.for_learner =
            is_learner && is_retried || self.run.plan.is_replica(place.member.into());
        let added = added?;
        let id = added.member.as_ref().map_or(0, |added| added.id);
        self.is_listed_everywhere(at, place.member, Changed::Added(id)).await;
        self.is_listed(&added, &place.url, is_learner);
        self.check_promotion_rejected(at, &added).await;
        Ok(())
    }

    /// Checks that a `MemberAdd` response lists the new member with the requested URL and role.
    fn is_listed(&self, answer: &MemberAddResponse, url: &str, is_learner: bool) {
        let is_it = |listed: &Listed| listed.peer_urls == [url] && listed.is_learner == is_learner;
        self.run.looked(checks::ADDED);
        if !answer.member.as_ref().is_some_and(is_it) || !answer.members.iter().any(is_it) {
            let asked = if is_learner { "a learner" } else { "a voter" };
            self.run.broken(
                checks::ADDED,
                format!("MemberAdd for {asked} at {url} succeeded, but the response shows no such member: {answer:?}"),
            );
        }
    }

    /// Checks that a learner cannot be promoted before its process has started, since it has no log entries.
    async fn check_promotion_rejected(&self, at: Member, added: &MemberAddResponse) {
        let Some(learner) = added.member.as_ref().filter(|member| member.is_learner) else {
            return;
        };
        self.run.looked(checks::PROMOTION_READY);
        if self.client.member_promote(at, learner.id, SECOND_NS).await.is_ok() {
            let reason =
                format!("{at} promoted the learner {:016x}, which has never started", learner.id);
            self.run.broken(checks::PROMOTION_READY, reason);
        }
    }

    /// Returns a member other than `lost`, round-robin by `attempt`.
    pub(super) fn helper(&self, lost: Member, attempt: usize) -> Member {
        let others: Vec<Member> =
            Member::all(self.run.plan.serving_members()).filter(|other| *other != lost).collect();
        others[attempt % others.len()]
    }

    /// Returns the member with the peer URL `url`, using a linearizable `MemberList` on `at`.
    pub(super) async fn member_at(&self, at: Member, url: &str) -> Result<Option<Listed>, Status> {
        let listed = self.client.member_list(at, true, CALL_TIMEOUT_NS).await?;
        let mut members = listed.members.into_iter();
        Ok(members.find(|member| member.peer_urls.iter().any(|other| other == url)))
    }
}
