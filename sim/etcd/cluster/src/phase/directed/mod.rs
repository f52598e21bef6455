//! Runs the [directed tests](mettle_scenarios::directed) of a plan.
//!
//! To add one, add its row to the table in `scenarios/src/directed/`, write an async function under `simulated/`, and
//! list it here.

mod bare_quorum;
mod maintenance_calls;
#[cfg(madsim)]
mod simulated;
mod test;

use futures_util::future::BoxFuture;
use mettle_observe::model::Role;
use mettle_plans::planner::meets;
use mettle_scenarios::directed::{DirectedTest, Need};
use mettle_world::stream::{FaultId, Stream};
use mettle_world::trace::Kind;

use super::attempt::{Attempt, RETRY_NS};
use super::{Phase, Progress, Stage, Step};
use crate::client::Client;
use crate::context::RunContext;
use crate::outcome::Miss;
pub use bare_quorum::MinimalQuorum;
#[cfg(madsim)]
pub use simulated::Isolation;
use test::{Abort, Outcome, Test, require};

/// The tests that run before members are restarted and learners are promoted.
pub(super) const BEFORE_RECOVERY: Phase =
    Phase { stage: Stage::Converging, run: |progress| Box::pin(before_recovery(progress)) };

/// All other tests.
pub(super) const AFTER_RECOVERY: Phase =
    Phase { stage: Stage::Converging, run: |progress| Box::pin(after_recovery(progress)) };

async fn before_recovery(progress: &mut Progress<'_>) -> Step {
    let run = progress.attempt.run;
    let tests = run.spec.directed_tests.clone();
    if !tests.is_empty() {
        progress.attempt.finish_quiet_period().await;
    }
    let all_run = run.are_all_running();
    let (mut first, rest): (Vec<_>, Vec<_>) = tests.into_iter().partition(|test| {
        *test == DirectedTest::BareQuorum || *test == DirectedTest::IsolatedMember && all_run
    });
    // Run `BareQuorum` second, because it takes so long that a learner could be promoted meanwhile.
    first.reverse();
    progress.tests = rest;
    let (attempt, client) = progress.converging();
    attempt.directed(client, &first).await.map(|()| None)
}

async fn after_recovery(progress: &mut Progress<'_>) -> Step {
    let tests = std::mem::take(&mut progress.tests);
    let (attempt, client) = progress.converging();
    attempt.directed(client, &tests).await.map(|()| None)
}

type Script = for<'a> fn(&'a mut Test<'_>, &'a mut Client) -> BoxFuture<'a, Outcome>;

macro_rules! scripts {
    (anywhere { $($any:ident => $a:ident::$f:ident,)* } simulated { $($sim:ident => $s:ident::$g:ident,)* }) => {
        fn script(test: DirectedTest) -> Option<Script> {
            match test {
                $(DirectedTest::$any => Some(|test, client| Box::pin($a::$f(test, client))),)*
                $(#[cfg(madsim)]
                DirectedTest::$sim => Some(|test, client| Box::pin(simulated::$s::$g(test, client))),)*
                #[cfg(not(madsim))]
                _ => None,
            }
        }
    };
}

scripts! {
    anywhere {
        BareQuorum => bare_quorum::run,
        LeaderTransfer => maintenance_calls::leader_transfer,
        Defragment => maintenance_calls::defragment,
    }
    simulated {
        IsolatedMember => isolated_member::run,
        CorruptWalTail => corrupt_wal_tail::run,
        HalfClosedWatch => half_closed_watch::run,
        BusyDisks => busy_disks::run,
        ReelectedLeader => reelected_leader::run,
        LeaseAcrossTransfers => lease_across_transfers::run,
        LostCommitNotice => lost_commit_notice::run,
        LostFollowerMessages => lost_follower_messages::run,
        OverwrittenTail => overwritten_tail::run,
        InterruptedSnapshot => interrupted_snapshot::run,
        LongRead => long_read::run,
        DeposedLeader => deposed_leader::run,
        InvalidMemberChanges => member_changes::invalid_member_changes,
        UnsafeMemberChange => member_changes::unsafe_member_change,
        AbsentVoters => member_changes::absent_voters,
        OverQuota => over_quota::run,
        WalBackpressure => backpressure::wal_backpressure,
        OutboxBackpressure => backpressure::outbox_backpressure,
        FailedTransfer => backpressure::failed_transfer,
        DiskStallHealth => disk_stall_health::run,
        FreedDisk => freed_disk::run,
        GracefulStop => graceful_stop::run,
        LeaseCheckpoint => lease_checkpoint::run,
        SuspendedLeader => suspended_leader::run,
        LaggingLeaseReader => lagging_lease_reader::run,
        LastMomentRenewal => last_moment_renewal::run,
        BriefLeaderLoss => brief_leader_loss::run,
        Salvage => salvage::run,
        ReclaimedSpace => reclaimed_space::run,
    }
}

/// Checks a test's declared needs. Returns its stream after the draw that selects the test.
fn prepare(run: &RunContext, test: DirectedTest) -> Outcome<Stream> {
    let is_supported = run.capabilities().has_maintenance_api
        || matches!(test, DirectedTest::BareQuorum | DirectedTest::LaggingLeaseReader);
    require(is_supported, "a system with etcd's maintenance API")?;
    require(run.target.supports(test), "the built-in server")?;
    // A test restarts members, and nobody would recover the cluster from the damage that they then find.
    require(run.spec.unrestricted || !run.lacks_intact_quorum(), "a quorum of intact disks")?;
    for &need in test.needs() {
        let is_met = match need {
            Need::ThreeMembers => run.all_voters().len() >= 3,
            Need::IntactDisks => run.are_disks_intact(),
            // These only narrow the draw, because the tests inject their own faults.
            Need::WalBitRot | Need::DiskFull => true,
            Need::Leases | Need::ShortLog | Need::SmallResponses | Need::SmallOutbox => {
                meets(run.spec.plan(), need)
            }
        };
        require(is_met, need.description())?;
    }
    let mut stream = run.environment.streams_now().open(test.stream(), 0, 0);
    test.is_drawn(run.all_voters().len() as u32, &mut stream);
    Ok(stream)
}

impl Attempt<'_> {
    /// If the traffic ended on a recovered cluster, waits until its last calls are due. A test would exempt them.
    async fn finish_quiet_period(&self) {
        let (run, spec) = (self.run, &self.run.spec);
        let healed_ns = spec.duration_ns.saturating_sub(spec.service.recovery * run.election_ns());
        let ends = run.ledger.spans().into_iter().map(|it| it.end_ns.unwrap_or(it.start_ns));
        let left_ns = (spec.duration_ns + spec.service.latency_ns).saturating_sub(run.now_ns());
        if cfg!(madsim) && ends.max().is_some_and(|end_ns| end_ns < healed_ns) {
            run.sleep_ns(left_ns).await;
        }
    }

    /// Runs the tests in order. Each gets a span in the timeline, or a reason why it was skipped.
    async fn directed(&mut self, client: &mut Client, tests: &[DirectedTest]) -> Result<(), Miss> {
        for &test in tests {
            match self.run_test(client, test).await {
                Ok(()) => {}
                Err(Abort::Needs(what)) => {
                    self.run.ledger.explain(test.id(), &format!("it needs {what}"));
                }
                Err(Abort::Failed(miss)) => return Err(miss),
            }
        }
        Ok(())
    }

    async fn run_test(&mut self, client: &mut Client, name: DirectedTest) -> Outcome {
        let run = self.run;
        let script = script(name).ok_or(Abort::Needs("a simulated cluster"))?;
        let stream = prepare(run, name)?;
        // An arbiter leads only until it has handed over.
        let until_ns = run.now_ns() + 4 * run.election_ns();
        while run.observer.leader().is_some_and(|it| run.role_of(it) == Role::Arbiter)
            && run.now_ns() < until_ns
        {
            client.pause(RETRY_NS).await;
        }
        run.note(Kind::Fault, format_args!("directed test {} begins", name.name()));
        run.ledger.test_began(name, run.now_ns());
        let mut test = Test { attempt: Attempt { ..*self }, stream, fault: FaultId(name.id()) };
        let outcome = script(&mut test, client).await;
        run.ledger.test_ended(run.now_ns(), matches!(outcome, Err(Abort::Needs(_))));
        run.note(Kind::Fault, format_args!("directed test {} ends", name.name()));
        *self = test.attempt;
        self.restart_deadline();
        outcome
    }
}
