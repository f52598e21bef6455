//! Changes the membership of the run's cluster: retries until the member list shows the change, and checks each response.

use futures_util::future::{FutureExt as _, join_all};
use mettle_api::etcdserverpb::Member as Listed;
use mettle_observe::model::Role;
use mettle_scenarios::checks;
use mettle_scenarios::kinds::window::MEMBERSHIP_PROBE as WINDOW;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use mettle_world::trace::Kind;
use tonic::Status;

use super::Operator;
use super::change::{Accepted, Change, is_on};
use super::refusal::check_refusal;
use crate::show::Show as _;

/// Errors that guarantee that a change was not applied. The first is not caused by the request itself.
const REFUSALS: [&str; 3] = ["unhealthy cluster", "not enough started", "too many learner"];
const CALL_TIMEOUT_NS: u64 = 3 * SECOND;

/// How the operator retries the changes to the member on one machine, and how far it has got.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct Progress {
    pub(super) member: Member,
    /// The id of the member that is being replaced. An addition first removes it.
    pub(super) old: Option<u64>,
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

impl Progress {
    pub(super) fn of(member: Member) -> Progress {
        let (old, is_sent_twice, until_ns, has_begun, is_uncertain, is_learner) =
            Default::default();
        Progress { member, old, is_sent_twice, until_ns, has_begun, is_uncertain, is_learner }
    }
}

impl Operator {
    /// Returns whether the member list showed the change in time.
    pub(super) async fn change(&self, mut change: Change<'_>, progress: &mut Progress) -> bool {
        let (run, member) = (&self.run, progress.member);
        if matches!(change, Change::Add { .. } | Change::Remove) {
            run.observer.has_vote(member, false);
        }
        for attempt in 0.. {
            let more_ns = if progress.has_begun { run.spec.converge_ns } else { 0 };
            if run.now_ns() >= progress.until_ns.unwrap_or(run.spec.duration_ns + more_ns) {
                break;
            }
            self.start_given_up();
            match self.advance(&mut change, progress, attempt).await {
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

    /// Reads the member list, and sends the next request. Returns whether the change is complete.
    async fn advance(
        &self,
        change: &mut Change<'_>,
        progress: &mut Progress,
        attempt: usize,
    ) -> Result<bool, Status> {
        let (member, adds) = (progress.member, matches!(change, Change::Add { .. }));
        let receivers = [attempt, attempt + 1].map(|it| self.receiver(member, it));
        let result = match (self.member_at(receivers[0], member).await?, change) {
            (Some(new), _) if progress.old.map_or(adds, |old| old != new.id) => {
                self.run.cluster.rename(member, new.id);
                progress.is_learner = new.is_learner;
                return Ok(true);
            }
            (None, Change::Add { is_learner }) => self.add(is_learner, progress, receivers).await,
            (Some(old), Change::Add { .. } | Change::Remove) => {
                self.remove(old.id, progress, receivers).await.map(|()| false)
            }
            (entry, change) if change.is_shown(entry.as_ref()) => return Ok(true),
            (None, _) => return Err(Status::not_found("it is not listed")),
            (Some(Listed { id, .. }), &mut change) => {
                let (at, result) = self.send(change, id, progress, receivers).await;
                if result.is_ok() {
                    self.list_elsewhere(at, member).await;
                }
                result.map(|_| false)
            }
        };
        progress.has_begun = true;
        progress.is_uncertain |= !result
            .as_ref()
            .is_err_and(|status| REFUSALS.iter().any(|it| status.message().contains(it)));
        result
    }

    async fn add(
        &self,
        as_learner: &mut bool,
        progress: &mut Progress,
        receivers: [Member; 2],
    ) -> Result<bool, Status> {
        let (member, machine) = (progress.member, self.run.model().machine(progress.member));
        let is_learner = *as_learner || machine.role == Role::Replica;
        let (at, result) = self.send(Change::Add { is_learner }, 0, progress, receivers).await;
        // A replacement must complete, even if the cluster accepts no more learners.
        *as_learner &= progress.old.is_none()
            || result.as_ref().is_err_and(|it| it.message().contains(REFUSALS[0]));
        let accepted = result?;
        let id = accepted.added.as_ref().map_or(0, |added| added.id);
        self.run.cluster.rename(member, id);
        progress.is_learner = is_learner;
        // A second voter costs the quorum until it starts, so `MemberList` would fail.
        if is_learner || accepted.members.iter().filter(|it| !it.is_learner).count() != 2 {
            self.list_elsewhere(at, member).await;
        }
        self.check_added(&accepted, &machine.flags.peer_url, is_learner);
        if accepted.added.is_some_and(|it| it.is_learner) {
            self.check_promotion_rejected(at, member, id).await;
        }
        Ok(progress.old.is_none())
    }

    async fn remove(
        &self,
        id: u64,
        progress: &Progress,
        receivers: [Member; 2],
    ) -> Result<(), Status> {
        let committed = self.run.observer.last_committed();
        // Sent once: the removed member reports success even if another call removed it.
        let receivers = self.run.model().aimed(self.run.now_ns()).map_or(receivers, |it| [it; 2]);
        let (at, result) = self.send(Change::Remove, id, progress, receivers).await;
        result?;
        self.check_copy_remains(progress.member, committed);
        self.list_elsewhere(at, progress.member).await;
        // A second removal must be refused. The built-in server gets all such calls from `request_burst`.
        if !self.run.capabilities().handles_edge_cases
            && self.member_at(at, progress.member).await.is_ok()
        {
            drop(self.request(at, Change::Remove, (progress.member, id), CALL_TIMEOUT_NS).await);
        }
        Ok(())
    }

    /// Sends a request to the first receiver, or to both. Returns one of them and its result, preferring success.
    async fn send(
        &self,
        change: Change<'_>,
        id: u64,
        &Progress { member, is_sent_twice, .. }: &Progress,
        [at, other]: [Member; 2],
    ) -> (Member, Result<Accepted, Status>) {
        let request = async |at| {
            let call_ns = self.run.now_ns();
            let result = self.request(at, change, (member, id), CALL_TIMEOUT_NS).await;
            result.inspect_err(|status| check_refusal(&self.run, at, call_ns, status.message()))
        };
        if !is_sent_twice || other == at {
            return (at, request(at).await);
        }
        // Half of the time, the first request is checked before the second takes effect, and proposed after.
        let gate =
            self.flip("held change").then(|| self.run.observer.hold_window(WINDOW, Some(at)));
        let (first, second) =
            tokio::join!(request(at), request(other).inspect(move |_| drop(gate)));
        if first.is_ok() || second.is_ok() {
            let reason = format!(
                "concurrent calls on {at} and {other} for the same change to {member} both succeeded"
            );
            self.run.verify(
                checks::CHANGE_ONCE,
                [at, other, member],
                first.is_err() || second.is_err(),
                reason,
            );
        }
        if second.is_ok() { (other, second) } else { (at, first) }
    }

    /// Lists the members everywhere but at `at`, which has acknowledged a change to `member`, so that the model can
    /// compare the lists. Failed calls are not retried, because a moment later even a stale read would show the change.
    async fn list_elsewhere(&self, at: Member, member: Member) {
        if self.run.model().epoch().is_some() {
            let others =
                self.run.model().members().into_iter().filter(|it| ![at, member].contains(it));
            join_all(others.map(|it| self.client.member_list(it, true, SECOND))).await;
        }
    }

    /// Checks that a removal left a data voter with the entries up to `committed`.
    fn check_copy_remains(&self, removed: Member, committed: u64) {
        let (run, model) = (&self.run, self.run.model());
        let mut copies = model.machines(|it| it.listed.is_some() && it.role == Role::Data);
        if !copies.contains(&removed) || model.epoch().is_none() {
            return;
        }
        copies.retain(|it| *it != removed);
        let is_behind = |it| run.budget.is_whole(it) && run.observer.log_end(it) < committed;
        let reason = format!(
            "{removed} was removed, although no other data member has committed entry {committed}"
        );
        run.verify(
            checks::REMOVAL_KEEPS_COPY,
            [removed],
            !copies.into_iter().all(is_behind),
            reason,
        );
    }

    /// Checks that a `MemberAdd` response lists the new member with the requested URL and role.
    fn check_added(&self, response: &Accepted, url: &str, is_learner: bool) {
        let is_it = |listed: &Listed| listed.peer_urls == [url] && listed.is_learner == is_learner;
        let is_shown =
            response.added.as_ref().is_some_and(is_it) && response.members.iter().any(is_it);
        let role = if is_learner { "a learner" } else { "a voter" };
        let reason = format!(
            "MemberAdd for {role} at {url} succeeded, but the response shows no such member: it adds {} and lists {}",
            response.added.show(),
            response.members.show()
        );
        self.run.verify(checks::ADDED, [], is_shown, reason);
    }

    /// Checks that a learner cannot be promoted before its process has started, since it has no log entries.
    async fn check_promotion_rejected(&self, at: Member, member: Member, id: u64) {
        self.run.count_case(checks::PROMOTION_READY);
        if self.request(at, Change::Promote, (member, id), SECOND).await.is_ok() {
            let reason = format!("{at} promoted the learner {id:016x}, which has never started");
            self.run.violate(checks::PROMOTION_READY, [at], reason);
        }
    }

    /// Returns a member other than `subject` if there is one, round-robin by `attempt`.
    pub(super) fn receiver(&self, subject: Member, attempt: usize) -> Member {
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
        // Another change may come between a member's addition and its first start.
        if !self.run.capabilities().joins_with_stale_list {
            let entry = |machine| {
                let entry = listed.members.iter().find(|it| is_on(it, machine))?;
                Some((machine, entry.peer_urls.first()?.clone()))
            };
            let cluster: Vec<_> = Member::all(self.run.spec.members).filter_map(entry).collect();
            self.run.cluster.update_joiners(&cluster);
        }
        Ok(listed.members.into_iter().find(|member| is_on(member, machine)))
    }
}
