//! Directed test: one member's disk stalls during a write. Whether leader or follower, it must report unhealthy.

use std::time::Duration;

use futures_util::future::join;
use mettle_api::health::health_check_response::ServingStatus;
use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, RETRY_NS, Script, put};
use crate::disk::DiskFault;
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

const STALL: FaultId = FaultId(DirectedTest::DiskStallHealth.id());

/// Election timeouts until the first health check. A disk counts as stalled after one timeout without progress.
const FIRST_ELECTIONS: u64 = 2;

/// Election timeouts within which the member must report unhealthy.
const LAST_ELECTIONS: u64 = 4;

pub(super) struct DiskStallHealth;

impl Script for DiskStallHealth {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, &attempt.members());
        if !attempt.has_all_members() {
            return Ok(());
        }
        let member = members[stream.below(members.len() as u64) as usize];
        let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
        let write = |name: &str| put("converge.hanging", format!("hanging.{name}"));
        let mut writer = client.beside();
        // A member that completes this write is caught up, so it will also receive the next entry.
        if writer.call(member, write("before"), election_ns).await.response().is_none() {
            return Ok(());
        }
        let (from_ns, incarnation) = (run.environment.now_ns(), run.cluster.life(member));
        let committed = run.observer.committed_by(member);
        run.environment.disk.inject(STALL, member, DiskFault::Stall);
        let written = writer.call(member, write("under"), FIRST_ELECTIONS * election_ns);
        let (_, stays_healthy) =
            join(written, stays_healthy(run, client, member, election_ns)).await;
        // Confirm that the write reached this member's log, since a rejected write reaches none. A single member cannot
        // commit while stalled, so there the stalled disk operation is the only evidence.
        let has_entry = members.len() == 1 || run.observer.committed_by(member) > committed;
        let has_waited = run.environment.disk.effect(STALL).stalled > 0;
        let has_hung = has_entry && has_waited && incarnation == run.cluster.life(member);
        if has_hung {
            run.looked(checks::STALLED_DISK);
        }
        if stays_healthy && has_hung {
            let hung_ms = (run.environment.now_ns() - from_ns) / MILLISECOND_NS;
            let reason = format!(
                "{member} still reported healthy after its disk had stalled for {hung_ms} ms"
            );
            run.broken(checks::STALLED_DISK, reason);
        }
        run.environment.disk.heal(STALL);
        run.exempt_since(members, from_ns);
        attempt.recover(client, members.clone()).await
    }
}

/// Returns whether the member reports healthy on every poll until `LAST_ELECTIONS` have passed.
async fn stays_healthy(
    run: &RunContext,
    client: &Client,
    member: Member,
    election_ns: u64,
) -> bool {
    let until_ns = run.environment.now_ns() + LAST_ELECTIONS * election_ns;
    run.sleep(Duration::from_nanos(FIRST_ELECTIONS * election_ns)).await;
    while run.environment.now_ns() < until_ns {
        let health = client.health(member, election_ns).await;
        if !health.is_ok_and(|health| health.status == i32::from(ServingStatus::Serving)) {
            return false;
        }
        run.sleep(Duration::from_nanos(RETRY_NS)).await;
    }
    true
}
