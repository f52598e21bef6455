//! Disks that turn: a whole cluster whose syncs take as long as on a spinning disk, under steady writes.
//!
//! Storage always works on something then, and no disk hangs: whoever leads stays, and every member serves. Each
//! member has two writers, so that its disk is never idle. An idle moment would hide the mistake.

use std::time::Duration;

use futures_util::future::{join, join_all};
use mettle_api::health::health_check_response::ServingStatus;
use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, RETRY_NS, Script, put};
use crate::disk::DiskFault;
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

const TURNS: FaultId = FaultId(DirectedTest::BusyDisks.id());

/// So many syncs fit into the time between two heartbeats.
const SYNCS_A_HEARTBEAT: u64 = 3;

/// Writers at each member: one is always behind another.
const WRITERS: u32 = 2;

/// The writes go on for so many election timeouts. A disk hangs when it does nothing for one.
const ELECTIONS: u64 = 3;

pub(super) struct BusyDisks;

impl Script for BusyDisks {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, &attempt.members());

        let (cluster, disks) = (&run.plan.cluster, &run.environment.disk);
        let least_ns = cluster.heartbeat_ms * MILLISECOND_NS / SYNCS_A_HEARTBEAT;
        let election_ns = cluster.election_ms * MILLISECOND_NS;
        let until_ns = run.environment.now_ns() + ELECTIONS * election_ns;
        for member in members {
            disks.inject(TURNS, *member, DiskFault::SyncsAtLeast { least_ns });
        }
        let writers =
            members.iter().flat_map(|member| (0..WRITERS).map(move |number| (*member, number)));
        let writes =
            writers.map(|(member, number)| write(run, client.beside(), member, number, until_ns));
        let asks = members.iter().map(|member| ask(run, client, *member, 2 * election_ns));
        join(join_all(writes), join_all(asks)).await;
        disks.heal(TURNS);
        Ok(())
    }
}

/// Puts one value after the other.
async fn write(run: &RunContext, mut client: Client, member: Member, number: u32, until_ns: u64) {
    let mut written = 0;
    while run.environment.now_ns() < until_ns {
        written += 1;
        let name = format!("turning.{member}.{number}");
        let put = put(&format!("converge.{name}"), format!("{name}.{written}"));
        client.call(member, put, run.plan.traffic.deadline_ns).await;
    }
}

/// Asks after a while whether the member serves: twice, since a word may be late.
async fn ask(run: &RunContext, client: &Client, member: Member, after_ns: u64) {
    run.sleep(Duration::from_nanos(after_ns)).await;
    for _ in 0..2 {
        let health = client.health(member, run.plan.traffic.deadline_ns).await;
        if health.is_ok() {
            run.looked(checks::BUSY_DISK);
        }
        // A member that has just found damage in its state answers nobody.
        if health.is_ok_and(|health| health.status != i32::from(ServingStatus::Serving)) {
            run.sleep(Duration::from_nanos(RETRY_NS)).await;
        } else {
            return;
        }
    }
    run.broken(
        checks::BUSY_DISK,
        format!("{member} says that it does not serve, and its disk is only busy"),
    );
}
