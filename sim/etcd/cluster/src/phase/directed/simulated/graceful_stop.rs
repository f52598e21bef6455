//! Directed test: the leader is stopped gracefully. It must transfer leadership first, and exit in time.
//!
//! The transfer saves the cluster an election timeout. The seed may pick one of two variants:
//!
//! - All other members are frozen, so the leader must exit without a successor.
//! - A minority with complete logs is frozen beforehand. The observer checks that the leader picks a responsive member.

use super::prelude::*;

/// With a probability of one in this number, all other members are frozen during the stop.
const ALONE_ONE_IN: u64 = 3;

/// Otherwise, with a probability of one in this number, the test starts with a stop while a minority is frozen.
const SILENT_ONE_IN: u64 = 2;

/// This many consecutive stops without a transfer are a violation. A single leader may have no suitable successor.
const LEADERS: u32 = 4;

/// Upper limit on a stopping leader's wait for a successor, in election timeouts.
const ELECTIONS: u64 = 3;

/// Additional time allowed for flushing the state to disk.
const FLUSH_NS: u64 = 3_000 * MILLISECOND;

/// Interval at which the test polls for the leader's exit.
const POLL: Duration = Duration::from_millis(10);

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let run = test.run;

    let leader_of_running = |test: &Test<'_>| {
        require(run.are_all_running(), "all members to be running").and(test.leader_and_successor())
    };
    let is_alone = test.stream.below(ALONE_ONE_IN) == 0;
    if !is_alone && test.stream.below(SILENT_ONE_IN) == 0 {
        if let Ok((leader, _)) = leader_of_running(test) {
            stop_with_frozen_minority(test, leader).await;
        }
        test.recover(client, test.all()).await?;
    }
    for _ in 0..LEADERS {
        let (leader, _) = leader_of_running(test)?;
        let from_ns = run.now_ns();
        let frozen = if is_alone { without(&test.all(), leader) } else { Vec::new() };
        test.pause(&frozen);
        let left_no_successor = stop(test, leader).await;
        if !is_alone {
            run.count_case(checks::TRANSFER_ON_STOP);
        }
        test.resume(&frozen);
        run.cluster.release(leader, test.fault);
        test.recover_all(client, from_ns).await?;
        if is_alone || !left_no_successor {
            return Ok(());
        }
    }
    let reason = format!("{LEADERS} consecutive leaders stopped without transferring leadership");
    run.violate(checks::TRANSFER_ON_STOP, [], reason);
    Ok(())
}

/// Freezes the largest possible minority, stops the leader after 1.5 election timeouts, and then resumes all members.
async fn stop_with_frozen_minority(test: &Test<'_>, leader: Member) {
    let (run, from_ns) = (test.run, test.run.now_ns());
    let mut silent = without(&test.voters(), leader);
    silent.truncate(test.spare_voters());
    test.pause(&silent);
    run.sleep(Duration::from_millis(run.spec.cluster.election_ms * 3 / 2)).await;
    stop(test, leader).await;
    test.resume(&silent);
    run.cluster.release(leader, test.fault);
    run.exempt_all_since(from_ns);
}

/// Stops the leader gracefully. Returns whether it exited within an election timeout and no successor was elected.
async fn stop(test: &Test<'_>, leader: Member) -> bool {
    let (run, election_ns) = (test.run, test.run.election_ns());
    let (from_ns, changes) = (run.now_ns(), run.observer.leader_changes());
    if !run.cluster.stop(leader, test.fault) {
        return false;
    }
    run.count_case(checks::STOPS_IN_TIME);
    let took_ns = || run.now_ns() - from_ns;
    while run.cluster.running().contains(&leader) {
        if took_ns() > ELECTIONS * election_ns + FLUSH_NS {
            let after_ms = took_ns() / MILLISECOND;
            let reason =
                format!("{leader} was still running {after_ms} ms after it was asked to stop");
            run.violate(checks::STOPS_IN_TIME, [leader], reason);
            run.cluster.kill(leader, test.fault);
            return false;
        }
        run.sleep(POLL).await;
    }
    run.observer.leader_changes() == changes && took_ns() < election_ns
}
