//! The converge phase: checks that the cluster recovers after the last fault.
//!
//! Every fault is healed and every member is started. Within the plan's convergence timeout:
//!
//! 1. a put through each member must succeed,
//! 2. each learner must be promoted,
//! 3. the plan's directed tests run (`script`), and the timeout restarts after each,
//! 4. every member must list a new lease with its keys, and then all leases must expire,
//! 5. all members must reach the same revision, compact revision and hash,
//! 6. the harness's watch on all keys at each member, and every watch cache, must reach that revision,
//! 7. every member must report that it is healthy.
//!
//! In step 5, one more put must change every member's hash, since a hash that ignores changes proves nothing. After
//! step 7 the cluster stays idle for two seconds, which the history marks with a `quiesced` record: pending watch
//! events must arrive by its end, and members must free the memory of finished work. Last, each member's store is read
//! with serializable reads, at the current and an older revision, so that the checker can compare it with its model.
//!
//! A member that stays down fails the phase, unless its repair needs an operator by design. If faults have damaged so
//! many disks that no intact quorum is left (only in an unrestricted plan), no progress is required.
//!
//! Different hashes at the same compact revision are a violation. Anything else that is missing at the deadline is a
//! failure to converge.

mod bare_quorum;
#[cfg(madsim)]
mod client_streams;
#[cfg(madsim)]
mod directed;
mod down_members;
mod final_status;
mod hashes;
#[cfg(madsim)]
mod idle_checks;
mod leases;
mod maintenance_calls;
#[cfg(madsim)]
mod monitoring;
mod reads;
mod script;
mod steps;
mod watch_progress;

pub use bare_quorum::MinimalQuorum;
#[cfg(madsim)]
pub use directed::Isolation;

use mettle_api::etcdserverpb::Member as Listed;
use mettle_api::health::health_check_response::ServingStatus;
use mettle_checker::history::Request;
use mettle_scenarios::directed::DirectedTest;
use mettle_scenarios::time::{MILLISECOND, SECOND};

use crate::client::Client;
use crate::member::Member;
use crate::model::{Impairment, Role};
use crate::outcome::Convergence;
use crate::run_context::RunContext;
use crate::traffic::build;

/// Timeout of slow calls. It exceeds the server's proposal timeout, and a defragmentation on a slow disk.
const TIMEOUT_NS: u64 = 30 * SECOND;
/// Delay before a failed step is retried.
const RETRY_NS: u64 = 100 * MILLISECOND;

/// Runs the converge phase until all steps succeed or one of them times out.
pub async fn run(run: &RunContext, client: Client) -> Convergence {
    match run_steps(run, client).await.unwrap_or_else(|reason| Convergence::Missed { reason }) {
        Convergence::Missed { reason } if run.lacks_intact_quorum() => {
            Convergence::NotOwed { reason }
        }
        Convergence::Missed { reason } => {
            let given_up = run.cluster.exits().into_iter().filter(|exit| exit.last);
            let exits = given_up
                .map(|exit| format!("; m{} is permanently down: {}", exit.member, exit.reason));
            Convergence::Missed { reason: reason + &exits.collect::<String>() }
        }
        other => other,
    }
}

/// An error describes the step that missed its deadline.
async fn run_steps(run: &RunContext, mut client: Client) -> Result<Convergence, String> {
    let began_ns = run.now_ns();
    let deadline_ns = began_ns + run.plan.converge_ns;
    let mut attempt = Attempt { run, deadline_ns, puts: 0 };
    attempt.heal(&mut client).await?;
    if run.plan.traffic.weights.lease > 0 {
        attempt.lease_is_listed(&mut client).await?;
        attempt.leases_expire(&mut client).await?;
        attempt.restart_deadline();
    } else if run.model().has_reserved_keys() {
        attempt.leases_expire(&mut client).await?;
    }
    let members = attempt.members();
    if members.is_empty() {
        return Err("all members are permanently down".to_owned());
    }
    #[cfg(madsim)]
    if crate::executable::is_in_process() {
        client_streams::check(run, &client, &members).await;
    }
    let mut revision = attempt.read(&mut client, &members).await?;
    if run.custom.system.has_hashes() {
        match attempt.hashes(&mut client, &members, revision).await {
            Ok(newer) => revision = newer,
            Err(convergence) => return Ok(convergence),
        }
    }
    attempt.watched(&client, &members, revision).await?;
    attempt.followers(&client, revision).await?;
    if run.custom.system.has_hashes() {
        attempt.upkeep(&client, &members).await?;
    }
    let quiet_ns = run.now_ns();
    let due = watch_progress::due(&members, run.has_early_notices());
    let listening = watch_progress::listen(&client, due, revision, QUIESCED_NS);
    #[cfg(madsim)]
    idle_checks::look(run, &members, listening).await;
    #[cfg(not(madsim))]
    listening.await;
    for member in &members {
        attempt.read_own(&mut client, *member, revision).await?;
    }
    // The record asserts that every stream that outlasts it leads to a running member.
    let end_ns = run.now_ns();
    for stopped in run.model().machines(|it| !it.is_enabled) {
        run.recorder.abandon_streams(stopped, end_ns);
    }
    run.recorder.quiesced(quiet_ns, end_ns);
    #[cfg(madsim)]
    if run.custom.system.has_hashes() && crate::executable::is_in_process() {
        attempt.monitoring_agrees(&mut client, &members).await;
    }
    Ok(Convergence::Converged { after_ns: quiet_ns - began_ns, revision })
}

/// Length of the final idle period, which is ample for pending watch events to arrive.
const QUIESCED_NS: u64 = 2_000 * MILLISECOND;

/// Builds a put with default options.
fn put(key: &str, value: String) -> Request {
    Request::Put(build::put(key.into(), value.into()))
}

async fn is_healthy(client: &Client, member: Member, deadline_ns: u64) -> bool {
    client.health(member, deadline_ns).await.is_ok_and(|it| it.status() == ServingStatus::Serving)
}

pub(crate) struct Attempt<'a> {
    run: &'a RunContext,
    deadline_ns: u64,
    puts: u32,
}

impl Attempt<'_> {
    /// Starts every member, waits for progress, and runs the directed tests.
    async fn heal(&mut self, client: &mut Client) -> Result<(), String> {
        let tests = crate::planner::directed_tests(&self.run.plan);
        if !tests.is_empty() {
            self.finish_quiet_period().await;
        }
        // `BareQuorum` and `IsolatedMember` run first, before members are restarted and learners are promoted.
        let all_run = self.run.are_all_running();
        let (mut first, rest): (Vec<_>, Vec<_>) = tests.into_iter().partition(|test| {
            *test == DirectedTest::BareQuorum || *test == DirectedTest::IsolatedMember && all_run
        });
        // Run `BareQuorum` second, because it takes so long that a learner could be promoted meanwhile.
        first.reverse();
        self.directed(client, &first).await?;
        self.run.cluster.raise_all();

        // The tests count on the vote of an arbiter.
        self.recover(client, if rest.is_empty() { self.members() } else { self.all() }).await?;
        while self.run.model().awaits_caches() && self.run.recorder.cache_behind(i64::MAX).is_some()
        {
            let reason = "a watch cache does not follow the cluster's new epoch";
            self.retry(client, reason.to_owned()).await?;
        }
        if self.run.model().is_any_impaired(&[Impairment::ChangingMembership], 0) {
            self.all_vote(client).await?;
        }
        self.directed(client, &rest).await
    }

    /// If the traffic ended on a recovered cluster, waits until its last calls are due. A test would exempt them.
    async fn finish_quiet_period(&self) {
        let (run, plan) = (self.run, &self.run.plan);
        let healed_ns = plan.duration_ns.saturating_sub(plan.service.recovery * run.election_ns());
        let ends = run.ledger.spans().into_iter().map(|it| it.end_ns.unwrap_or(it.start_ns));
        let left_ns = (plan.duration_ns + plan.service.latency_ns).saturating_sub(run.now_ns());
        if cfg!(madsim) && ends.max().is_some_and(|end_ns| end_ns < healed_ns) {
            run.sleep_ns(left_ns).await;
        }
    }

    fn restart_deadline(&mut self) {
        self.deadline_ns = self.run.now_ns() + self.run.plan.converge_ns;
    }

    /// Restarts the deadline, and waits until a put through each of these members succeeds.
    async fn recover(&mut self, client: &mut Client, members: Vec<Member>) -> Result<(), String> {
        self.restart_deadline();
        for member in members {
            self.progress(client, member).await?;
        }
        Ok(())
    }

    fn late(&self) -> bool {
        self.run.now_ns() >= self.deadline_ns
    }

    /// Waits before the next attempt, or fails with `reason` if the deadline has passed.
    async fn retry(&self, client: &Client, reason: String) -> Result<(), String> {
        if self.late() {
            return Err(reason);
        }
        client.pause(RETRY_NS).await;
        Ok(())
    }

    /// Returns the members that must converge: all except those that may stay down. A member that the supervisor
    /// stopped restarting during a fault is started again, and is included.
    fn all(&self) -> Vec<Member> {
        let gone = down_members::allowed_to_stay_down(self.run);
        self.run.model().members().into_iter().filter(|member| !gone.contains(member)).collect()
    }

    /// Returns those of [`Attempt::all`] that serve keys.
    fn members(&self) -> Vec<Member> {
        self.all().into_iter().filter(|it| self.run.role_of(*it) != Role::Arbiter).collect()
    }

    fn with_role(&self, role: Role) -> Vec<Member> {
        self.all().into_iter().filter(|it| self.run.role_of(*it) == role).collect()
    }

    fn call_ns(&self) -> u64 {
        self.run.plan.traffic.deadline_ns
    }

    /// Retries a put through `member` until it succeeds, the member may stay down, or the deadline passes.
    async fn progress(&mut self, client: &mut Client, member: Member) -> Result<(), String> {
        if self.run.role_of(member) == Role::Arbiter {
            return self.arbiter_catches_up(client).await;
        }
        loop {
            self.puts += 1;
            let put = put("converge", format!("converge.{}", self.puts));
            let called = client.call(member, put, self.call_ns()).await;
            let Some(error) = called.error() else { return Ok(()) };
            if !self.members().contains(&member) {
                return Ok(());
            }
            let reason = format!("no put through {member} succeeded; last error: {error}");
            self.retry(client, reason).await?;
        }
    }

    /// Waits until every learner has been promoted to voter.
    async fn all_vote(&self, client: &Client) -> Result<(), String> {
        let Some(&member) = self.members().first() else { return Ok(()) };
        loop {
            let missing = match client.member_list(member, true, self.call_ns()).await {
                Ok(listed) => {
                    // Ignore learners that are allowed to stay down, since they cannot catch up.
                    let voters =
                        self.all().into_iter().filter(|it| self.run.role_of(*it) != Role::Replica);
                    let urls: Vec<String> =
                        voters.map(|it| self.run.model().machine(it).flags.peer_url).collect();
                    let is_due = |member: &Listed| {
                        member.is_learner && member.peer_urls.iter().any(|url| urls.contains(url))
                    };
                    let Some(learner) = listed.members.into_iter().find(is_due) else {
                        return Ok(());
                    };
                    format!("learner {} at {:?} was not promoted", learner.name, learner.peer_urls)
                }
                Err(status) => format!("MemberList failed at {member}: {}", status.message()),
            };
            self.retry(client, missing).await?;
        }
    }

    /// Waits until each of `members` reports `SERVING` to a health check.
    async fn serve(&self, client: &Client, members: &[Member]) -> Result<(), String> {
        for member in members {
            while !is_healthy(client, *member, self.call_ns()).await {
                let reason = format!("{member} did not report healthy before the deadline");
                self.retry(client, reason).await?;
            }
        }
        Ok(())
    }

    /// Waits until every watch cache has reached `revision`, and an arbiter has applied what is committed.
    async fn followers(&self, client: &Client, revision: i64) -> Result<(), String> {
        while let Some((number, reached)) = self.run.recorder.cache_behind(revision) {
            let reason = format!(
                "the watch cache of {number} is at revision {reached}, expected {revision}"
            );
            self.retry(client, reason).await?;
        }
        self.arbiter_catches_up(client).await
    }

    async fn arbiter_catches_up(&self, client: &Client) -> Result<(), String> {
        while let Some(arbiter) = self.with_role(Role::Arbiter).pop() {
            // A linearizable read needs the arbiter to have caught up.
            let Err(status) = client.member_list(arbiter, true, self.call_ns()).await else {
                break;
            };
            let reason = format!("the arbiter {arbiter} has not caught up: {}", status.message());
            self.retry(client, reason).await?;
        }
        Ok(())
    }

    /// Waits until the watch on all keys at each member has received all events up to `revision`.
    async fn watched(
        &self,
        client: &Client,
        members: &[Member],
        revision: i64,
    ) -> Result<(), String> {
        if !self.run.plan.traffic.evidence {
            return Ok(());
        }
        loop {
            let behind = members.iter().find(|m| self.run.recorder.delivered_by(**m) < revision);
            let Some(member) = behind else { return Ok(()) };
            let delivered = self.run.recorder.delivered_by(*member);
            let reason = format!(
                "the watch on all keys at {member} received events only up to revision \
                     {delivered}, expected {revision}"
            );
            self.retry(client, reason).await?;
        }
    }
}

// Aliases for renamed items, kept for backward compatibility.
#[cfg(madsim)]
#[doc(hidden)]
pub use self::Isolation as Alone;
#[doc(hidden)]
pub use self::MinimalQuorum as Core;
