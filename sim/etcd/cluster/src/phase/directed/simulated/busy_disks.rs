//! Directed test: every fsync is as slow as on a spinning disk, under steady writes. Members must stay healthy.
//!
//! The disks are always busy but never stalled. Each member has two writers so that its disk is never idle, because an
//! idle moment would hide a stall detector that mistakes a busy disk for a stalled one.

use mettle_api::health::health_check_response::ServingStatus;

use super::prelude::*;

/// Number of slowed fsyncs that fit into one heartbeat interval.
const SYNCS_A_HEARTBEAT: u64 = 3;

/// Writers per member. With two, one write is always queued behind the other.
const WRITERS: u32 = 2;

/// Duration of the writes, in election timeouts. A disk counts as stalled after one timeout without progress.
const ELECTIONS: u64 = 3;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let (run, members) = (test.run, &test.members());

    let least_ns = run.spec.cluster.heartbeat_ms * MILLISECOND / SYNCS_A_HEARTBEAT;
    // The latency limits still apply, and a write waits for several fsyncs.
    let least_ns = least_ns.min(run.spec.service.usual_latency_ns / 7);
    let until_ns = run.now_ns() + ELECTIONS * run.election_ns();
    test.break_disks(&test.all(), DiskFault::SyncsAtLeast { least_ns });
    let writers =
        members.iter().flat_map(|member| (0..WRITERS).map(move |number| (*member, number)));
    let writes =
        writers.map(|(member, number)| write(run, client.beside(), member, number, until_ns));
    let health_checks = members.iter().map(|member| check_health(run, client, *member));
    join(join_all(writes), join_all(health_checks)).await;
    run.environment.disk.heal(test.fault);
    Ok(())
}

/// Writes sequentially through `member` until `until_ns`.
async fn write(run: &RunContext, mut client: Client, member: Member, number: u32, until_ns: u64) {
    let mut written = 0;
    while run.now_ns() < until_ns {
        written += 1;
        let name = format!("turning.{member}.{number}");
        let put = put(&format!("converge.{name}"), format!("{name}.{written}"));
        client.call(member, put, run.spec.traffic.deadline_ns).await;
    }
}

/// Checks the member's health after two election timeouts. Retries once, because the reported status can lag.
async fn check_health(run: &RunContext, client: &Client, member: Member) {
    let (from_ns, needed) = (client.now_ns(), [Some(member), run.observer.leader()]);
    run.sleep_ns(2 * run.election_ns()).await;
    for _ in 0..2 {
        let health = client.health(member, run.spec.traffic.deadline_ns).await;
        // A member that finds earlier damage rejects all requests and restarts. Until it has a leader again, it is
        // rightly unhealthy, and so are its followers.
        let is_repairing = run.cluster.exits().iter().any(|exit| {
            let exited = Member::of(exit.member);
            let back_ns = run.observer.read_since(exited, exit.at_ns);
            exit.explained
                && back_ns.is_none_or(|it| it >= from_ns)
                && needed.contains(&Some(exited))
        });
        let Some(health) = health.ok().filter(|_| !is_repairing) else { return };
        run.count_case(checks::BUSY_DISK);
        if health.status() == ServingStatus::Serving {
            return;
        }
        run.sleep_ns(RETRY_NS).await;
    }
    let reason = format!("{member} reported unhealthy although its slow disk kept making progress");
    run.violate(checks::BUSY_DISK, [member], reason);
}
