//! Adds, removes and moves a member: retries until the member list shows the change, and checks each response.

use mettle_api::etcdserverpb::{Member as Listed, MemberAddResponse};
use mettle_observe::model::Role;
use mettle_scenarios::checks;
use mettle_scenarios::time::SECOND;
use mettle_world::host::{moved_peer_url, peer_url};
use mettle_world::member::Member;
use mettle_world::trace::Kind;
use tonic::Status;

use super::Operator;
use super::change_visibility::Changed;

/// Errors that guarantee that a change was not applied. The first is not caused by the request itself.
const REFUSALS: [&str; 3] = ["unhealthy cluster", "not enough started", "too many learner"];
const CALL_TIMEOUT_NS: u64 = 3 * SECOND;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Goal<'a> {
    Removed,
    /// The machine has a member other than [`Change::old`].
    Added,
    Moved(&'a str),
}

/// The parameters and the progress of a change to the member on one machine.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Change {
    pub(super) member: Member,
    /// The id of the member that is being replaced.
    pub(super) old: Option<u64>,
    pub(super) as_learner: bool,
    /// Whether each request goes to two members at once. At most one may succeed.
    pub(super) is_sent_twice: bool,
    /// When to give up (ns). By default, a change that has begun is retried until the convergence deadline.
    pub(super) until_ns: Option<u64>,
    pub(super) has_begun: bool,
    /// Whether a request may still take effect.
    pub(super) is_uncertain: bool,
    /// Whether the added member is listed as a learner.
    pub(super) is_learner: bool,
}

impl Change {
    pub(super) fn of(member: Member) -> Change {
        Change {
            member,
            old: None,
            as_learner: false,
            is_sent_twice: false,
            until_ns: None,
            has_begun: false,
            is_uncertain: false,
            is_learner: false,
        }
    }
}

/// Returns whether a listed member has a peer URL of this machine.
pub(super) fn is_on(listed: &Listed, machine: Member) -> bool {
    listed.peer_urls.iter().any(|url| [peer_url(machine), moved_peer_url(machine)].contains(url))
}

impl Operator<'_> {
    /// Returns whether the member list showed `goal` in time.
    pub(super) async fn change(&self, change: &mut Change, goal: Goal<'_>) -> bool {
        let (run, member) = (self.run, change.member);
        if !matches!(goal, Goal::Moved(_)) {
            run.observer.has_vote(member, false);
        }
        for attempt in 0.. {
            let more_ns = if change.has_begun { run.plan.converge_ns } else { 0 };
            if run.environment.now_ns() >= change.until_ns.unwrap_or(run.plan.duration_ns + more_ns)
            {
                break;
            }
            self.start_given_up();
            match self.step(change, goal, attempt).await {
                Ok(true) => return true,
                Ok(false) => {}
                Err(status) => run.note(
                    Kind::Fault,
                    format_args!("{member} is not changed yet: {}", status.message()),
                ),
            }
            self.client.pause(SECOND / 10).await;
        }
        false
    }

    /// Reads the member list, and sends the next request. Returns whether the goal is reached.
    async fn step(
        &self,
        change: &mut Change,
        goal: Goal<'_>,
        attempt: usize,
    ) -> Result<bool, Status> {
        let (member, asked) =
            (change.member, [attempt, attempt + 1].map(|it| self.helper(change.member, it)));
        let result = match (self.member_at(asked[0], member).await?, goal) {
            (None, Goal::Moved(_)) => return Err(Status::not_found("it is not listed")),
            (None, Goal::Removed) => return Ok(true),
            (Some(listed), Goal::Moved(url)) if listed.peer_urls == [url] => return Ok(true),
            (Some(listed), Goal::Moved(url)) => {
                let moved =
                    self.client.member_update(asked[0], listed.id, url, CALL_TIMEOUT_NS).await;
                if moved.is_ok() {
                    self.is_listed_everywhere(asked[0], member, Changed::Moved(listed.id, url))
                        .await;
                }
                moved.map(|_| false)
            }
            (Some(new), _) if change.old.map_or(goal == Goal::Added, |old| old != new.id) => {
                self.run.cluster.rename(member, new.id);
                change.is_learner = new.is_learner;
                return Ok(true);
            }
            (Some(old), _) => {
                let committed = self.run.observer.last_committed();
                // Sent once: the removed member reports success even if another call removed it.
                let aimed = self.run.model().aimed(self.run.now_ns());
                let asked = aimed.map_or(asked, |it| [it; 2]);
                let calls = asked.map(|at| self.client.member_remove(at, old.id, CALL_TIMEOUT_NS));
                let (at, removed) = self.send(change, asked, calls).await;
                if removed.is_ok() {
                    self.check_copy_remains(member, committed);
                    self.is_listed_everywhere(at, member, Changed::Removed(old.id)).await;
                }
                removed.map(|()| false)
            }
            (None, Goal::Added) => self.add(change, asked).await,
        };
        change.has_begun = true;
        change.is_uncertain |= !result
            .as_ref()
            .is_err_and(|status| REFUSALS.iter().any(|it| status.message().contains(it)));
        result
    }

    async fn add(&self, change: &mut Change, asked: [Member; 2]) -> Result<bool, Status> {
        let machine = self.run.model().machine(change.member);
        let (url, is_learner) =
            (machine.flags.peer_url, change.as_learner || machine.role == Role::Replica);
        let calls = asked.map(|at| self.client.member_add(at, &url, is_learner, CALL_TIMEOUT_NS));
        let (at, added) = self.send(change, asked, calls).await;
        // A replacement must complete, even if the cluster accepts no more learners.
        change.as_learner &= change.old.is_none()
            || added.as_ref().is_err_and(|it| it.message().contains(REFUSALS[0]));
        let added = added?;
        let id = added.member.as_ref().map_or(0, |added| added.id);
        self.run.cluster.rename(change.member, id);
        change.is_learner = is_learner;
        // A second voter costs the quorum until it starts, so `MemberList` would fail.
        let needs_start =
            !is_learner && added.members.iter().filter(|it| !it.is_learner).count() == 2;
        if !needs_start {
            self.is_listed_everywhere(at, change.member, Changed::Added(id)).await;
        }
        self.is_listed(&added, &url, is_learner);
        self.check_promotion_rejected(at, &added).await;
        Ok(change.old.is_none())
    }

    /// Checks that a removal left a data voter with the entries up to `committed`.
    fn check_copy_remains(&self, removed: Member, committed: u64) {
        let (run, model) = (self.run, self.run.model());
        let mut copies = model.machines(|it| it.listed.is_some() && it.role == Role::Data);
        if !copies.contains(&removed) || model.epoch().is_none() {
            return;
        }
        copies.retain(|it| *it != removed);
        let is_behind = |it| run.budget.is_whole(it) && run.observer.log_end(it) < committed;
        let reason = format!(
            "{removed} was removed, although no other data member has committed entry {committed}"
        );
        run.verify(checks::REMOVAL_KEEPS_COPY, !copies.into_iter().all(is_behind), reason);
    }

    /// Awaits the first call, or both. Returns a member and its result, preferring success.
    async fn send<T>(
        &self,
        change: &Change,
        [at, other]: [Member; 2],
        [first, second]: [impl Future<Output = Result<T, Status>>; 2],
    ) -> (Member, Result<T, Status>) {
        if !change.is_sent_twice || other == at {
            return (at, first.await);
        }
        let (first, second) = tokio::join!(first, second);
        if first.is_ok() || second.is_ok() {
            let member = change.member;
            let reason = format!(
                "concurrent calls on {at} and {other} for the same change to {member} both succeeded"
            );
            self.run.verify(checks::CHANGE_ONCE, first.is_err() || second.is_err(), reason);
        }
        if second.is_ok() { (other, second) } else { (at, first) }
    }

    /// Checks that a `MemberAdd` response lists the new member with the requested URL and role.
    fn is_listed(&self, answer: &MemberAddResponse, url: &str, is_learner: bool) {
        let is_it = |listed: &Listed| listed.peer_urls == [url] && listed.is_learner == is_learner;
        let is_shown =
            answer.member.as_ref().is_some_and(is_it) && answer.members.iter().any(is_it);
        let asked = if is_learner { "a learner" } else { "a voter" };
        let reason = format!(
            "MemberAdd for {asked} at {url} succeeded, but the response shows no such member: {answer:?}"
        );
        self.run.verify(checks::ADDED, is_shown, reason);
    }

    /// Checks that a learner cannot be promoted before its process has started, since it has no log entries.
    async fn check_promotion_rejected(&self, at: Member, added: &MemberAddResponse) {
        let Some(learner) = added.member.as_ref().filter(|member| member.is_learner) else {
            return;
        };
        self.run.count_case(checks::PROMOTION_READY);
        if self.client.member_promote(at, learner.id, SECOND).await.is_ok() {
            let reason =
                format!("{at} promoted the learner {:016x}, which has never started", learner.id);
            self.run.violate(checks::PROMOTION_READY, reason);
        }
    }

    /// Returns a member other than `subject` if there is one, round-robin by `attempt`.
    pub(super) fn helper(&self, subject: Member, attempt: usize) -> Member {
        let others = self.run.model().serving().into_iter().filter(|other| *other != subject);
        others.cycle().nth(attempt).unwrap_or(subject)
    }

    /// Returns the member on `machine`, using a linearizable `MemberList` on `at`.
    pub(super) async fn member_at(
        &self,
        at: Member,
        machine: Member,
    ) -> Result<Option<Listed>, Status> {
        let listed = self.client.member_list(at, true, CALL_TIMEOUT_NS).await?;
        Ok(listed.members.into_iter().find(|member| is_on(member, machine)))
    }
}
