//! Directed test: a snapshot transfer is interrupted. The receiver must still catch up.
//!
//! A follower restarts after its peers have truncated their logs, and either it or the leader is killed during the
//! snapshot. Both sides must discard that transfer, and the next one must succeed. The seed may instead pick a variant
//! in which only connections fail (`refused_connections`).

mod refused_connections;

use super::prelude::*;

/// With a probability of one in this number, connections fail and no member is killed.
const REFUSED_ONE_IN: u64 = 5;

/// Number of concurrent writers.
const WRITERS: u64 = 8;

/// The probe that the leader reaches before it sends a snapshot.
const NEEDED: &str = "consensus follower needs a snapshot";

/// The follower's minimum downtime. After this long, the leader stops retaining log entries for it.
const AWAY: Duration = Duration::from_millis(2_500);

/// Maximum wait for the leader to start a snapshot.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum delay from the start of the snapshot to the kill. A small snapshot is installed within this time.
const WITHIN_NS: u64 = 12 * MILLISECOND;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let run = test.run;
    let writes = run.spec.cluster.snapshot_count + run.spec.cluster.catch_up_entries + WRITERS;
    test.require_all().and(test.require_spare_voter())?;
    let (leader, follower) = test.leader_and_successor()?;
    let behind = test.vary_role(follower, test.all())?;
    let from_ns = run.now_ns();
    run.cluster.kill(behind, test.fault);
    let writers =
        (0..WRITERS).map(|writer| write(run, client.beside(), leader, writer, writes / WRITERS));
    join_all(writers).await;
    let passed = Duration::from_nanos(run.now_ns() - from_ns);
    run.sleep(AWAY.saturating_sub(passed)).await;
    let requested = refused_connections::reached(run, NEEDED);
    run.cluster.release(behind, test.fault);
    let is_requested = tokio::select! {
        biased;
        _ = requested => true,
        () = run.sleep(TIMEOUT) => false,
    };
    let is_intact = run.are_disks_intact();
    if test.stream.below(REFUSED_ONE_IN) == 0 && is_requested && is_intact {
        refused_connections::refuse(test, leader, behind).await;
    } else {
        run.sleep_ns(test.stream.below(WITHIN_NS + 2 * run.region_trip_ns())).await;
        let ends = if test.stream.below(2) == 0 { behind } else { leader };
        test.crash(ends).await;
    }
    run.exempt_since(&[leader, behind], from_ns);
    test.recover(client, vec![behind]).await
}

async fn write(run: &RunContext, mut client: Client, at: Member, writer: u64, writes: u64) {
    for number in 0..=writes {
        let name = format!("broken_off.{writer}");
        let put = put(&format!("converge.{name}"), format!("{name}.{number}"));
        client.call(at, put, run.spec.traffic.deadline_ns).await;
    }
}
