//! Directed test: a leader is killed with unreplicated entries, has them overwritten, and restarts again.
//!
//! The new entries are fewer than the old ones, and the second restart comes before the log has grown. The observer
//! checks what the member then recovers. Under normal traffic a log soon grows past its old end, which hides a missing
//! truncation.

use super::prelude::*;

/// Number of unreplicated entries. It exceeds the number that an election, a restart and a put add together.
const WRITES: u32 = 10;

/// Time for the writes to reach the leader's WAL.
const WRITTEN: Duration = Duration::from_millis(100);

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    test.require_spare_voter()?;
    let (run, leader) = (test.run, test.leader_of_all()?);
    require(test.voters().iter().all(|it| run.budget.is_whole(*it)), "all voters to be intact")?;
    let from_ns = run.now_ns();
    end_with_a_tail(test, client, leader).await;
    test.restart_deadline();
    while run.observer.leader() == Some(leader) && !test.late() {
        run.sleep_ns(RETRY_NS).await;
    }
    run.cluster.release(leader, test.fault);
    // A member responds to a put only once the entry is in its own log, so the old entries are overwritten by then.
    let mut served = test.progress(client, leader).await;
    if served.is_ok() {
        test.crash(leader).await;
        served = test.progress(client, leader).await;
    }
    run.exempt_all_since(from_ns);
    Ok(served?)
}

/// Cuts the leader's outgoing links, sends it writes, and kills it.
async fn end_with_a_tail(test: &Test<'_>, client: &Client, leader: Member) {
    for other in without(&test.all(), leader) {
        test.break_link(leader, other, LinkFault::Cut);
    }
    let write = |number| (leader, put("converge.overwritten", format!("overwritten.{number}")));
    let ends = async {
        test.run.sleep(WRITTEN).await;
        test.reset_links(leader);
        test.run.cluster.kill(leader, test.fault);
        test.run.environment.net.heal(test.fault);
    };
    join(call_all(client, (0..WRITES).map(write), test.call_ns()), ends).await;
}
