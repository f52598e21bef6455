//! The leader is told to stop. It hands over first, so that nobody waits for an election timeout.
//!
//! In some runs all others stand still meanwhile: the leader has to stop without an heir. In others a minority has
//! been silent for a while, and lacks no entry: the observer sees whether the leader chooses an heir that answers.

use std::time::Duration;

use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, Script};
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

/// In one of so many trials no heir answers.
const ALONE_ONE_IN: u64 = 3;

/// One in so many of the other trials begins with a silent minority.
const SILENT_ONE_IN: u64 = 2;

const TOLD: FaultId = FaultId(DirectedTest::GracefulStop.id());

/// The rule is broken by so many leaders in a row: one leader may know of no heir at that moment.
const LEADERS: u32 = 4;

/// A leader waits for an heir for fewer election timeouts than this.
const ELECTIONS: u64 = 3;

/// Granted beside that for making the state durable.
const FLUSH_NS: u64 = 3_000 * MILLISECOND_NS;

/// Between two looks at the process.
const LOOK: Duration = Duration::from_millis(10);

pub(super) struct GracefulStop;

impl Script for GracefulStop {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let run = attempt.run;

        let is_alone = stream.below(ALONE_ONE_IN) == 0;
        if !is_alone && stream.below(SILENT_ONE_IN) == 0 {
            let members = attempt.members();
            stop_beside_the_silent(run, &members).await;
            attempt.recover(client, members).await?;
        }
        for _ in 0..LEADERS {
            let members = attempt.members();
            let is_whole = run.cluster.running().len() == run.plan.members as usize;
            let Some(leader) = run.observer.leader().filter(|_| is_whole) else { return Ok(()) };
            let from_ns = run.environment.now_ns();
            let frozen = || members.iter().filter(|it| is_alone && **it != leader);
            for member in frozen() {
                run.cluster.pause(*member, TOLD);
            }
            let has_left_office_empty = stop(run, leader).await;
            if !is_alone {
                run.looked(checks::TRANSFER_ON_STOP);
            }
            for member in frozen() {
                run.cluster.resume(*member, TOLD);
            }
            run.cluster.release(leader, TOLD);
            run.exempt_since(&members, from_ns);
            attempt.recover(client, members).await?;
            if is_alone || !has_left_office_empty {
                return Ok(());
            }
        }
        let reason = format!("{LEADERS} leaders in a row stopped at once, and nobody else led");
        run.broken(checks::TRANSFER_ON_STOP, reason);
        Ok(())
    }
}

/// Freezes the largest minority, stops the leader when an election timeout is well over, and lets all go on.
async fn stop_beside_the_silent(run: &RunContext, members: &[Member]) {
    let is_whole = run.cluster.running().len() == run.plan.members as usize;
    let Some(leader) = run.observer.leader().filter(|_| is_whole) else { return };
    let from_ns = run.environment.now_ns();
    let minority = members.len().saturating_sub(1) / 2;
    let silent = || members.iter().filter(|it| **it != leader).take(minority);
    for member in silent() {
        run.cluster.pause(*member, TOLD);
    }
    run.sleep(Duration::from_millis(run.plan.cluster.election_ms * 3 / 2)).await;
    stop(run, leader).await;
    for member in silent() {
        run.cluster.resume(*member, TOLD);
    }
    run.cluster.release(leader, TOLD);
    run.exempt_since(members, from_ns);
}

/// Stops the leader. Answers whether the leader ended with no heir elected, and without waiting for one.
async fn stop(run: &RunContext, leader: Member) -> bool {
    let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
    let (from_ns, changes) = (run.environment.now_ns(), run.observer.leader_changes());
    if !run.cluster.stop(leader, TOLD) {
        return false;
    }
    run.looked(checks::STOPS_IN_TIME);
    let took_ns = || run.environment.now_ns() - from_ns;
    while run.cluster.running().contains(&leader) {
        if took_ns() > ELECTIONS * election_ns + FLUSH_NS {
            let after_ms = took_ns() / MILLISECOND_NS;
            run.broken(
                checks::STOPS_IN_TIME,
                format!("{leader} runs {after_ms} ms after it was told to stop"),
            );
            run.cluster.kill(leader, TOLD);
            return false;
        }
        run.sleep(LOOK).await;
    }
    run.observer.leader_changes() == changes && took_ns() < election_ns
}
