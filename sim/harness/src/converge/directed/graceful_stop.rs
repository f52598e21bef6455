//! Directed test: the leader is stopped gracefully. It must transfer leadership first, and exit in time.
//!
//! The transfer saves the cluster an election timeout. The seed may pick one of two variants:
//!
//! - All other members are frozen, so the leader must exit without a successor.
//! - A minority with complete logs is frozen beforehand. The observer checks that the leader picks a responsive member.

use std::time::Duration;

use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, Script};
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

/// With a probability of one in this number, all other members are frozen during the stop.
const ALONE_ONE_IN: u64 = 3;

/// Otherwise, with a probability of one in this number, the test starts with a stop while a minority is frozen.
const SILENT_ONE_IN: u64 = 2;

const FAULT: FaultId = FaultId(DirectedTest::GracefulStop.id());

/// This many consecutive stops without a transfer are a violation. A single leader may have no suitable successor.
const LEADERS: u32 = 4;

/// Upper limit on a stopping leader's wait for a successor, in election timeouts.
const ELECTIONS: u64 = 3;

/// Additional time allowed for flushing the state to disk.
const FLUSH_NS: u64 = 3_000 * MILLISECOND_NS;

/// Interval at which the test polls for the leader's exit.
const POLL: Duration = Duration::from_millis(10);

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
            stop_with_frozen_minority(run, &members).await;
            attempt.recover(client, members).await?;
        }
        for _ in 0..LEADERS {
            let members = attempt.members();
            let all_running = run.cluster.running().len() == run.plan.members as usize;
            let Some(leader) = run.observer.leader().filter(|_| all_running) else { return Ok(()) };
            let from_ns = run.environment.now_ns();
            let frozen = || members.iter().filter(|it| is_alone && **it != leader);
            for member in frozen() {
                run.cluster.pause(*member, FAULT);
            }
            let left_no_successor = stop(run, leader).await;
            if !is_alone {
                run.looked(checks::TRANSFER_ON_STOP);
            }
            for member in frozen() {
                run.cluster.resume(*member, FAULT);
            }
            run.cluster.release(leader, FAULT);
            run.exempt_since(&members, from_ns);
            attempt.recover(client, members).await?;
            if is_alone || !left_no_successor {
                return Ok(());
            }
        }
        let reason =
            format!("{LEADERS} consecutive leaders stopped without transferring leadership");
        run.broken(checks::TRANSFER_ON_STOP, reason);
        Ok(())
    }
}

/// Freezes the largest possible minority, stops the leader after 1.5 election timeouts, and then resumes all members.
async fn stop_with_frozen_minority(run: &RunContext, members: &[Member]) {
    let all_running = run.cluster.running().len() == run.plan.members as usize;
    let Some(leader) = run.observer.leader().filter(|_| all_running) else { return };
    let from_ns = run.environment.now_ns();
    let minority = members.len().saturating_sub(1) / 2;
    let silent = || members.iter().filter(|it| **it != leader).take(minority);
    for member in silent() {
        run.cluster.pause(*member, FAULT);
    }
    run.sleep(Duration::from_millis(run.plan.cluster.election_ms * 3 / 2)).await;
    stop(run, leader).await;
    for member in silent() {
        run.cluster.resume(*member, FAULT);
    }
    run.cluster.release(leader, FAULT);
    run.exempt_since(members, from_ns);
}

/// Stops the leader gracefully. Returns whether it exited within an election timeout and no successor was elected.
async fn stop(run: &RunContext, leader: Member) -> bool {
    let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
    let (from_ns, changes) = (run.environment.now_ns(), run.observer.leader_changes());
    if !run.cluster.stop(leader, FAULT) {
        return false;
    }
    run.looked(checks::STOPS_IN_TIME);
    let took_ns = || run.environment.now_ns() - from_ns;
    while run.cluster.running().contains(&leader) {
        if took_ns() > ELECTIONS * election_ns + FLUSH_NS {
            let after_ms = took_ns() / MILLISECOND_NS;
            run.broken(
                checks::STOPS_IN_TIME,
                format!("{leader} was still running {after_ms} ms after it was asked to stop"),
            );
            run.cluster.kill(leader, FAULT);
            return false;
        }
        run.sleep(POLL).await;
    }
    run.observer.leader_changes() == changes && took_ns() < election_ns
}
