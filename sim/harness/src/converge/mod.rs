//! The converge phase: checks that the cluster recovers after the last fault.
//!
//! Every fault is healed and every member is started. Within the plan's time to converge:
//!
//! 1. a put through each member must succeed,
//! 2. each learner must be promoted,
//! 3. the plan's directed tests run (`script`), and the time starts over after each,
//! 4. every member must list a new lease with its keys, and then all leases must expire,
//! 5. all members must reach one revision, with one compact revision and one hash,
//! 6. the evidence watcher of each member must deliver every event up to that revision,
//! 7. every member must report that it is healthy.
//!
//! One more put must then change every member's hash, since a hash that ignores a change proves nothing. The cluster
//! stays idle for two seconds, which the history marks with a `quiesced` record: events that were due at its start must
//! arrive by its end, and members must free the memory of finished work. Last, the whole store of each member is read
//! with serializable reads, at the current and an older revision, so that the checker compares it with its model.
//!
//! A member that is down for good counts as missing, unless its repair needs an operator by design. If faults have
//! damaged a quorum of disks (in an unrestricted plan), no progress is required.
//!
//! Different hashes at the same compact revision are a violation. Anything else that is missing at the deadline is a
//! failure to converge.

#[cfg(madsim)]
mod at_rest;
mod bare_quorum;
#[cfg(madsim)]
mod directed;
mod given_up;
mod hashes;
mod leases;
mod maintenance_calls;
mod notices;
mod reads;
mod script;
mod upkeep;

pub use bare_quorum::Core;
#[cfg(madsim)]
pub use directed::Alone;

use mettle_api::etcdserverpb::Member as Listed;
use mettle_api::health::health_check_response::ServingStatus;
use mettle_checker::history::{Blob, PutRequest, Request};

use self::script::Script;
use crate::client::Client;
use crate::host::peer_url;
use crate::member::Member;
use crate::outcome::Convergence;
use crate::run_context::RunContext;
use mettle_scenarios::directed::DirectedTest;

const MILLISECOND_NS: u64 = 1_000_000;
/// Between two attempts at what is still missing.
const RETRY_NS: u64 = 100 * MILLISECOND_NS;

/// Asks until the answer is yes, or the deadline has passed.
pub async fn run(run: &RunContext, client: Client) -> Convergence {
    match asked(run, client).await {
        Convergence::Missed { reason } if run.atlas.is_short(run.plan.members) => {
            Convergence::NotOwed { reason }
        }
        Convergence::Missed { reason } => {
            let given_up = run.cluster.exits().into_iter().filter(|exit| exit.last);
            let told = given_up
                .map(|exit| format!("; m{} is down for good: {}", exit.member, exit.reason));
            Convergence::Missed { reason: reason + &told.collect::<String>() }
        }
        other => other,
    }
}

async fn asked(run: &RunContext, mut client: Client) -> Convergence {
    let began_ns = run.environment.now_ns();
    let deadline_ns = began_ns + run.plan.converge_ns;
    let mut attempt = Attempt { run, deadline_ns, puts: 0 };
    if let Err(reason) = attempt.heal(&mut client).await {
        return Convergence::Missed { reason };
    }
    if run.plan.traffic.weights.lease > 0 {
        if let Err(reason) = attempt.leases(&mut client).await {
            return Convergence::Missed { reason };
        }
        attempt.restart_deadline();
    }
    let members = attempt.members();
    if members.is_empty() {
        return Convergence::Missed { reason: "no member runs any more".to_owned() };
    }
    let revision = match attempt.read(&mut client, &members).await {
        Ok(revision) => revision,
        Err(reason) => return Convergence::Missed { reason },
    };
    let revision = if run.custom.system.has_hashes() {
        match attempt.hashes(&mut client, &members, revision).await {
            Ok(revision) => revision,
            Err(convergence) => return convergence,
        }
    } else {
        revision
    };
    if let Err(reason) = attempt.watched(&client, &members, revision).await {
        return Convergence::Missed { reason };
    }
    if run.custom.system.has_hashes()
        && let Err(reason) = attempt.upkeep(&client, &members).await
    {
        return Convergence::Missed { reason };
    }
    let quiet_ns = run.environment.now_ns();
    let due = notices::due(&members, run.has_early_notices());
    let listening = notices::listen(&client, due, revision, QUIESCED_NS);
    #[cfg(madsim)]
    at_rest::look(run, &members, listening).await;
    #[cfg(not(madsim))]
    listening.await;
    for member in &members {
        if let Err(reason) = attempt.read_own(&mut client, *member, revision).await {
            return Convergence::Missed { reason };
        }
    }
    run.recorder.quiesced(quiet_ns, run.environment.now_ns());
    Convergence::Converged { after_ns: quiet_ns - began_ns, revision }
}

/// How long a whole cluster is then left alone: what watchers are owed arrives well within.
const QUIESCED_NS: u64 = 2_000 * MILLISECOND_NS;

/// A put without anything special.
fn put(key: &str, value: String) -> Request {
    let (key, value) = (Blob::from(key), Blob::from(value));
    Request::Put(PutRequest { key, value, ..PutRequest::default() })
}

struct Attempt<'a> {
    run: &'a RunContext,
    deadline_ns: u64,
    puts: u32,
}

impl Attempt<'_> {
    /// Starts every member, waits for progress, and runs the directed tests.
    async fn heal(&mut self, client: &mut Client) -> Result<(), String> {
        let tests = crate::planner::directed_tests(&self.run.plan);
        // This test needs the members as the faults left them.
        let (first, rest) =
            tests.split_at(tests.partition_point(|it| *it == DirectedTest::BareQuorum));
        self.directed(client, first).await?;
        self.run.cluster.raise_all();
        self.recover(client, self.members()).await?;
        if self.run.plan.replaces_members() {
            self.all_vote(client).await?;
        }
        self.directed(client, rest).await
    }

    fn restart_deadline(&mut self) {
        self.deadline_ns = self.run.environment.now_ns() + self.run.plan.converge_ns;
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
        self.run.environment.now_ns() >= self.deadline_ns
    }

    /// All members but those that may be down for good. Who was given up while a fault held runs again.
    fn members(&self) -> Vec<Member> {
        let gone = given_up::for_a_reason(self.run);
        Member::all(self.run.plan.members).filter(|member| !gone.contains(member)).collect()
    }

    fn call_ns(&self) -> u64 {
        self.run.plan.traffic.deadline_ns
    }

    /// A put through this member succeeds, unless the member turns out to be down for good.
    async fn progress(&mut self, client: &mut Client, member: Member) -> Result<(), String> {
        loop {
            self.puts += 1;
            let put = put("converge", format!("converge.{}", self.puts));
            let called = client.call(member, put, self.call_ns()).await;
            let Some(error) = called.error() else { return Ok(()) };
            if !self.members().contains(&member) {
                return Ok(());
            }
            if self.late() {
                return Err(format!("no put through {member} succeeded, the last said {error}"));
            }
            client.pause(RETRY_NS).await;
        }
    }

    /// Whoever joined as a learner has caught up, and votes.
    async fn all_vote(&self, client: &Client) -> Result<(), String> {
        let Some(&member) = self.members().first() else { return Ok(()) };
        loop {
            let missing = match client.member_list(member, true, self.call_ns()).await {
                Ok(listed) => {
                    // Whoever may be down for good cannot catch up.
                    let urls: Vec<String> = self.members().into_iter().map(peer_url).collect();
                    let is_due = |member: &Listed| {
                        member.is_learner && member.peer_urls.iter().any(|url| urls.contains(url))
                    };
                    let Some(learner) = listed.members.into_iter().find(is_due) else {
                        return Ok(());
                    };
                    format!("{} at {:?} is a learner still", learner.name, learner.peer_urls)
                }
                Err(status) => format!("{member} does not list the members: {}", status.message()),
            };
            if self.late() {
                return Err(missing);
            }
            client.pause(RETRY_NS).await;
        }
    }

    /// Every member says that it serves.
    async fn serve(&self, client: &Client, members: &[Member]) -> Result<(), String> {
        for member in members {
            loop {
                let answer = client.health(*member, self.call_ns()).await;
                let serving = i32::from(ServingStatus::Serving);
                if answer.is_ok_and(|health| health.status == serving) {
                    break;
                }
                if self.late() {
                    return Err(format!("{member} does not say that it serves"));
                }
                client.pause(RETRY_NS).await;
            }
        }
        Ok(())
    }

    /// Every evidence watcher was given everything up to `revision`.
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
            if self.late() {
                let delivered = self.run.recorder.delivered_by(*member);
                return Err(format!(
                    "the watcher of every key at {member} was given events up to revision \
                     {delivered} of {revision}"
                ));
            }
            client.pause(RETRY_NS).await;
        }
    }
}
