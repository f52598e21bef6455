//! Directed test: every fsync is as slow as on a spinning disk, under steady writes. Members must stay healthy.
//!
//! The disks are always busy but never stalled. Each member has two writers so that its disk is never idle, because an
//! idle moment would hide a stall detector that mistakes a busy disk for a stalled one.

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

const FAULT: FaultId = FaultId(DirectedTest::BusyDisks.id());

/// Number of slowed fsyncs that fit into one heartbeat interval.
const SYNCS_A_HEARTBEAT: u64 = 3;

/// Writers per member. With two, one write is always queued behind the other.
const WRITERS: u32 = 2;

/// Duration of the writes, in election timeouts. A disk counts as stalled after one timeout without progress.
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
            disks.inject(FAULT, *member, DiskFault::SyncsAtLeast { least_ns });
        }
        let writers =
            members.iter().flat_map(|member| (0..WRITERS).map(move |number| (*member, number)));
        let writes =
            writers.map(|(member, number)| write(run, client.beside(), member, number, until_ns));
        let health_checks =
            members.iter().map(|member| check_health(run, client, *member, 2 * election_ns));
        join(join_all(writes), join_all(health_checks)).await;
        disks.heal(FAULT);
        Ok(())
    }
}

/// Writes sequentially through `member` until `until_ns`.
async fn write(run: &RunContext, mut client: Client, member: Member, number: u32, until_ns: u64) {
    let mut written = 0;
    while run.environment.now_ns() < until_ns {
        written += 1;
        let name = format!("turning.{member}.{number}");
        let put = put(&format!("converge.{name}"), format!("{name}.{written}"));
        client.call(member, put, run.plan.traffic.deadline_ns).await;
    }
}

/// Checks the member's health after `after_ns`. Retries once, because the reported status can lag.
async fn check_health(run: &RunContext, client: &Client, member: Member, after_ns: u64) {
    run.sleep(Duration::from_nanos(after_ns)).await;
    for _ in 0..2 {
        let health = client.health(member, run.plan.traffic.deadline_ns).await;
        if health.is_ok() {
            run.looked(checks::BUSY_DISK);
        }
        // A failed call is no violation: a member that has just found corruption rejects all requests.
        if health.is_ok_and(|health| health.status != i32::from(ServingStatus::Serving)) {
            run.sleep(Duration::from_nanos(RETRY_NS)).await;
        } else {
            return;
        }
    }
    run.broken(
        checks::BUSY_DISK,
        format!("{member} reported unhealthy although its slow disk kept making progress"),
    );
}
