//! The disk of one member hangs under a write. The member says that it does not serve, whoever leads meanwhile.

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

const HANGS: FaultId = FaultId(DirectedTest::DiskStallHealth.id());

/// The first question comes after so many election timeouts. A disk hangs when it does nothing for one.
const FIRST_ELECTIONS: u64 = 2;

/// The member has to know after so many.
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
        // Whoever answers a write gets the next entry, too.
        if writer.call(member, write("before"), election_ns).await.response().is_none() {
            return Ok(());
        }
        let (from_ns, life) = (run.environment.now_ns(), run.cluster.life(member));
        let committed = run.observer.committed_by(member);
        run.environment.disk.inject(HANGS, member, DiskFault::Stall);
        let written = writer.call(member, write("under"), FIRST_ELECTIONS * election_ns);
        let (_, hides_it) = join(written, hides_it(run, client, member, election_ns)).await;
        // A write that was refused is in no log. Where nobody else can commit, only the disk tells of the write.
        let has_entry = members.len() == 1 || run.observer.committed_by(member) > committed;
        let has_waited = run.environment.disk.effect(HANGS).stalled > 0;
        let has_hung = has_entry && has_waited && life == run.cluster.life(member);
        if has_hung {
            run.looked(checks::STALLED_DISK);
        }
        if hides_it && has_hung {
            let hung_ms = (run.environment.now_ns() - from_ns) / MILLISECOND_NS;
            let reason =
                format!("{member} says that it serves, and its disk has hung for {hung_ms} ms");
            run.broken(checks::STALLED_DISK, reason);
        }
        run.environment.disk.heal(HANGS);
        run.exempt_since(members, from_ns);
        attempt.recover(client, members.clone()).await
    }
}

/// Whether the member says that it serves, each time that it is asked.
async fn hides_it(run: &RunContext, client: &Client, member: Member, election_ns: u64) -> bool {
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
