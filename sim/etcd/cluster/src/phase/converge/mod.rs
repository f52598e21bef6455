//! The phases that check that the cluster recovers after the last fault.
//!
//! Every fault is healed and every member is started. Within the plan's convergence timeout:
//!
//! 1. a put through each member must succeed,
//! 2. each learner must be promoted,
//! 3. the plan's directed tests run (`directed`), and the timeout restarts after each,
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

#[cfg(madsim)]
mod client_streams;
mod final_status;
mod hashes;
#[cfg(madsim)]
mod idle_checks;
mod leases;
#[cfg(madsim)]
mod monitoring;
mod reads;
mod watch_progress;

use mettle_api::etcdserverpb::Member as Listed;
use mettle_observe::model::{Impairment, Role};
use mettle_scenarios::time::MILLISECOND;
use mettle_world::member::Member;

use super::attempt::Attempt;
use super::{Phase, Progress, Stage, Step};
use crate::client::Client;
use crate::outcome::Convergence;
use crate::outcome::Miss;

/// Starts every member, and waits until each makes progress.
pub(super) const RECOVERY: Phase =
    Phase { stage: Stage::Converging, run: |progress| Box::pin(recover(progress)) };

/// Checks that the members agree, and decides the run's result.
pub(super) const AGREEMENT: Phase =
    Phase { stage: Stage::Converging, run: |progress| Box::pin(agree(progress)) };

async fn recover(progress: &mut Progress<'_>) -> Step {
    let has_tests = !progress.tests.is_empty();
    let (attempt, client) = progress.converging();
    let run = attempt.run;
    run.cluster.raise_all();
    // The tests count on the vote of an arbiter.
    attempt.recover(client, if has_tests { attempt.all() } else { attempt.members() }).await?;
    while run.model().awaits_caches() && run.recorder.cache_behind(i64::MAX).is_some() {
        let reason = "a watch cache does not follow the cluster's new epoch";
        attempt.retry(client, [], reason.to_owned()).await?;
    }
    if run.model().is_any_impaired(&[Impairment::ChangingMembership], 0) {
        attempt.all_vote(client).await?;
    }
    Ok(None)
}

async fn agree(progress: &mut Progress<'_>) -> Step {
    let began_ns = progress.began_ns;
    let (attempt, client) = progress.converging();
    let run = attempt.run;
    attempt.end_long_leases(client).await?;
    if run.spec.traffic.weights.lease > 0 {
        attempt.lease_is_listed(client).await?;
        attempt.leases_expire(client).await?;
        attempt.restart_deadline();
    } else if run.model().has_reserved_keys() {
        attempt.leases_expire(client).await?;
    }
    let members = attempt.members();
    if members.is_empty() {
        return Err(Miss::on([], "all members are permanently down".to_owned()));
    }
    #[cfg(madsim)]
    if run.capabilities().serves_library_streams {
        client_streams::check(run, client, &members).await;
        // With its default timeouts, the proxy can use up the time that the members have.
        if !run.capabilities().takes_plan_settings {
            attempt.restart_deadline();
        }
    }
    let mut revision = attempt.read(client, &members).await?;
    if run.capabilities().has_maintenance_api {
        match attempt.hashes(client, &members, revision).await {
            Ok(newer) => revision = newer,
            Err(convergence) => return Ok(Some(convergence)),
        }
    }
    attempt.watched(client, &members, revision).await?;
    attempt.followers(client, revision).await?;
    if run.capabilities().has_maintenance_api {
        attempt.upkeep(client, &members).await?;
    }
    let quiet_ns = run.now_ns();
    let due = watch_progress::due(&members, run.has_early_notices());
    let listening = watch_progress::listen(client, due, revision, QUIESCED_NS);
    #[cfg(madsim)]
    idle_checks::look(run, &members, listening).await;
    #[cfg(not(madsim))]
    listening.await;
    for member in &members {
        attempt.read_own(client, *member, revision).await?;
    }
    // The record asserts that every stream that outlasts it leads to a running member.
    let end_ns = run.now_ns();
    for stopped in run.model().machines(|it| !it.is_enabled) {
        run.recorder.abandon_streams(stopped, end_ns);
    }
    run.recorder.quiesced(quiet_ns, end_ns);
    #[cfg(madsim)]
    if run.capabilities().has_maintenance_api && run.capabilities().has_monitoring {
        attempt.monitoring_agrees(client, &members).await;
    }
    Ok(Some(Convergence::Converged { after_ns: quiet_ns - began_ns, revision }))
}

/// Length of the final idle period, which is ample for pending watch events to arrive.
const QUIESCED_NS: u64 = 2_000 * MILLISECOND;

impl Attempt<'_> {
    /// Waits until every learner has been promoted to voter.
    pub(super) async fn all_vote(&self, client: &Client) -> Result<(), Miss> {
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
                    format!(
                        "learner {} at {} was not promoted",
                        learner.name,
                        learner.peer_urls.join(",")
                    )
                }
                Err(status) => format!("MemberList failed at {member}: {}", status.message()),
            };
            self.retry(client, [member], missing).await?;
        }
    }

    /// Waits until every watch cache has reached `revision`, and an arbiter has applied what is committed.
    async fn followers(&self, client: &Client, revision: i64) -> Result<(), Miss> {
        while let Some((number, reached)) = self.run.recorder.cache_behind(revision) {
            let reason = format!(
                "the watch cache of {number} is at revision {reached}, expected {revision}"
            );
            self.retry(client, [], reason).await?;
        }
        self.arbiter_catches_up(client).await
    }

    /// Waits until the watch on all keys at each member has received all events up to `revision`.
    pub(super) async fn watched(
        &self,
        client: &Client,
        members: &[Member],
        revision: i64,
    ) -> Result<(), Miss> {
        if !self.run.spec.traffic.evidence {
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
            self.retry(client, [*member], reason).await?;
        }
    }
}
