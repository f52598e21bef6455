//! Directed test: one member's disk stalls during a write. Whether leader or follower, it must report unhealthy.

use super::prelude::*;

/// Election timeouts until the first health check. A disk counts as stalled after one timeout without progress.
const FIRST_ELECTIONS: u64 = 2;

/// Election timeouts within which the member must report unhealthy.
const LAST_ELECTIONS: u64 = 4;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let run = test.run;
    test.require_all()?;
    let member = test.pick(&test.members())?;
    let election_ns = run.election_ns();
    let write = |name: &str| put("converge.hanging", format!("hanging.{name}"));
    let mut writer = client.beside();
    // A member that completes this write is caught up, so it will also receive the next entry.
    writer.call(member, write("before"), election_ns).await.response().ok_or(NO_RESPONSE)?;
    let (from_ns, incarnation) = (run.now_ns(), run.cluster.boot_number(member));
    let committed = run.observer.committed_by(member);
    test.break_disks(&[member], DiskFault::Stall);
    let written = writer.call(member, write("under"), FIRST_ELECTIONS * election_ns);
    let (_, stays_healthy) = join(written, stays_healthy(run, client, member)).await;
    // Confirm that the write reached this member's log, since a rejected write reaches none. If the quorum needs the
    // member, nothing commits, and the stalled disk operation is the only evidence.
    let is_needed = test.spare_voters() == 0 && test.voters().contains(&member);
    let has_entry = is_needed || run.observer.committed_by(member) > committed;
    let has_waited = run.environment.disk.effect(test.fault).stalled > 0;
    if has_entry && has_waited && incarnation == run.cluster.boot_number(member) {
        let hung_ms = (run.now_ns() - from_ns) / MILLISECOND;
        let reason =
            format!("{member} still reported healthy after its disk had stalled for {hung_ms} ms");
        run.verify(checks::STALLED_DISK, [member], !stays_healthy, reason);
    }
    run.environment.disk.heal(test.fault);
    test.recover_all(client, from_ns).await
}

/// Returns whether the member reports healthy on every poll until `LAST_ELECTIONS` have passed.
async fn stays_healthy(run: &RunContext, client: &Client, member: Member) -> bool {
    let election_ns = run.election_ns();
    let until_ns = run.now_ns() + LAST_ELECTIONS * election_ns;
    run.sleep_ns(FIRST_ELECTIONS * election_ns).await;
    while run.now_ns() < until_ns {
        if !is_healthy(client, member, election_ns).await {
            return false;
        }
        run.sleep_ns(RETRY_NS).await;
    }
    true
}
