//! A snapshot that breaks off: a member comes back after its peers have cut the log, and it, or whoever sends it the
//! state, ends in the middle.
//!
//! Both sides have to forget that attempt. The member serves again after the next one. In some runs nobody ends
//! (`refused_connections`).

mod refused_connections;

use std::time::Duration;

use futures_util::future::join_all;
use mettle_scenarios::directed::DirectedTest;
use mettle_scenarios::fault::Trigger;

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, Script, put};
use crate::member::Member;
use crate::observe::Happening;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

/// In one of so many trials only connections fail.
const HINDERED_ONE_IN: u64 = 5;

/// Writers at a time.
const WRITERS: u64 = 8;

/// What leads to a snapshot.
const NEEDED: &str = "consensus follower needs a snapshot";

const ENDS: FaultId = FaultId(DirectedTest::InterruptedSnapshot.id());

/// A log waits so long for a member that is away, and no longer.
const AWAY: Duration = Duration::from_millis(2_500);

/// A snapshot is asked for within this time after a start.
const PATIENCE: Duration = Duration::from_secs(5);

/// The end comes so long after the snapshot was asked for at most: by then a small one is in place.
const WITHIN_NS: u64 = 12 * MILLISECOND_NS;

/// Who ended starts again after this time.
const DOWN: Duration = Duration::from_millis(300);

pub(super) struct InterruptedSnapshot;

impl Script for InterruptedSnapshot {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let run = attempt.run;
        let writes = run.plan.cluster.snapshot_count + run.plan.cluster.catch_up_entries + WRITERS;
        let Some((leader, behind)) =
            attempt.leader_and_follower().filter(|_| attempt.has_all_members())
        else {
            return Ok(());
        };
        let from_ns = run.environment.now_ns();
        run.cluster.kill(behind, ENDS);
        let writers = (0..WRITERS)
            .map(|writer| write(run, client.beside(), leader, writer, writes / WRITERS));
        join_all(writers).await;
        let passed = Duration::from_nanos(run.environment.now_ns() - from_ns);
        run.sleep(AWAY.saturating_sub(passed)).await;
        let asked = run.observer.wait_for(Happening::Trigger(Trigger::Probe(NEEDED.to_owned())));
        run.cluster.release(behind, ENDS);
        let is_asked = tokio::select! {
            biased;
            _ = asked => true,
            () = run.sleep(PATIENCE) => false,
        };
        if stream.below(HINDERED_ONE_IN) == 0 && is_asked && !run.plan_damages_disks() {
            refused_connections::hinder(run, leader, behind).await;
            run.exempt_since(&[leader, behind], from_ns);
            return attempt.recover(client, vec![behind]).await;
        }
        run.sleep(Duration::from_nanos(stream.below(WITHIN_NS))).await;
        let ends = if stream.below(2) == 0 { behind } else { leader };
        run.cluster.kill(ends, ENDS);
        run.sleep(DOWN).await;
        run.cluster.release(ends, ENDS);
        run.exempt_since(&[leader, behind], from_ns);
        attempt.recover(client, vec![behind]).await
    }
}

async fn write(run: &RunContext, mut client: Client, at: Member, writer: u64, writes: u64) {
    for number in 0..=writes {
        let name = format!("broken_off.{writer}");
        let put = put(&format!("converge.{name}"), format!("{name}.{number}"));
        client.call(at, put, run.plan.traffic.deadline_ns).await;
    }
}
