//! Directed tests: writes are delayed by a stalled WAL, a full outbox, or a failed leadership transfer.
//!
//! Small writes can overtake large ones during the delay. There is no election or reconnect that would make a member
//! resubmit its proposals, yet every write must get a response.

use super::delayed_write::{self, Ended};
use super::prelude::*;

/// Heartbeat intervals without WAL progress after which the leader applies backpressure.
const STALLED_HEARTBEATS: u32 = 6;

/// A value size at which one write, but not two, is accepted while the WAL is stalled.
const LARGE_BYTES: usize = 34 << 10;

/// Briefly stalls all disks under writes. Stalling only the leader's disk would make it step down.
pub(crate) async fn wal_backpressure(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let (run, leader, from_ns) = (test.run, test.leader_of_all()?, client.now_ns());
    let beat = Duration::from_millis(run.spec.cluster.heartbeat_ms);
    test.break_disks(&test.all(), DiskFault::Stall);
    let behind = STALLED_HEARTBEATS * beat;
    let writes = [
        (Duration::ZERO, 0),
        (behind, LARGE_BYTES),
        (behind + STEP, LARGE_BYTES),
        (behind + 2 * STEP, 0),
    ];
    let resumes = async {
        run.sleep(behind + 3 * STEP + beat).await;
        run.environment.disk.heal(test.fault);
    };
    check_writes(run, client, leader, &writes, resumes, "a stalled WAL").await;
    test.recover_all(client, from_ns).await
}

/// Briefly freezes a follower, so that it resumes to more writes than its outbox can hold.
pub(crate) async fn outbox_backpressure(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    test.require_all()?;
    let (run, from_ns) = (test.run, client.now_ns());
    let follower = test.vary_role(test.leader_and_successor()?.1, test.members())?;
    let bytes = run.spec.limits.outbox_bytes as usize / 2;
    let writes = [bytes, bytes, bytes, 0].map(|bytes| (Duration::ZERO, bytes));
    // This write opens the connections from the client to the follower and on to the leader.
    write(run, client, follower, "first".to_owned(), 0).await;
    run.cluster.pause(follower, test.fault);
    let resumes = test.resume_after(2 * STEP, follower);
    check_writes(run, client, follower, &writes, resumes, "a full outbox to the leader").await;
    test.recover_all(client, from_ns).await
}

/// Writes while the leader tries to transfer leadership to an unreachable member, until the transfer times out.
pub(crate) async fn failed_transfer(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    test.require_all().and(test.require_spare_voter())?;
    let (run, (leader, successor), from_ns) =
        (test.run, test.leader_and_successor()?, client.now_ns());
    let follower = test.members().into_iter().find(|it| ![leader, successor].contains(it));
    // Saved plans have this id in their trace.
    test.fault = FaultId(DirectedTest::WalBackpressure.id());
    test.break_link(leader, successor, LinkFault::Clog);
    // The transferee misses this entry, so the leader queues no `TimeoutNow` on the blocked link.
    write(run, client, follower.unwrap_or(leader), "first".to_owned(), 0).await;
    let (writes, why) = ([(3 * STEP, 0)], "a failed leadership transfer");
    let given_up = || run.sleep(Duration::from_nanos(run.election_ns()) + 4 * STEP);
    let at = |member| check_writes(run, client, member, &writes, given_up(), why);
    let order = client.hand_over(leader, successor, run.election_ns());
    let _ = Box::pin(join3(order, at(leader), join_all(follower.map(at)))).await;
    run.environment.net.heal(test.fault);
    test.recover_all(client, from_ns).await
}

/// Sends `writes`, given as (delay, value size), and one more write after `resumes` has ended the backpressure.
/// Reports a violation if that write completes and an earlier one stays pending.
async fn check_writes(
    run: &RunContext,
    client: &Client,
    at: Member,
    writes: &[(Duration, usize)],
    resumes: impl Future<Output = ()>,
    why: &str,
) {
    let held = writes.iter().enumerate().map(|(number, (after, bytes))| async move {
        run.sleep(*after).await;
        write(run, client, at, number.to_string(), *bytes).await
    });
    let later = async {
        resumes.await;
        run.sleep(STEP).await;
        write(run, client, at, "later".to_owned(), 0).await
    };
    let (held, later) = Box::pin(join(join_all(held), later)).await;
    let left = held
        .iter()
        .find_map(|write| write.left_waiting_ms(run, checks::BACKPRESSURE_RELEASED, &later));
    if let Some(waited_ms) = left {
        let reason = format!(
            "a write at {at} that was delayed by {why} still had no response {waited_ms} ms \
                 after {at} completed a later write"
        );
        run.violate(checks::BACKPRESSURE_RELEASED, [at], reason);
    }
}

/// Puts a value of at least `bytes` bytes, with the timeout of [`delayed_write::write`].
async fn write(run: &RunContext, client: &Client, at: Member, name: String, bytes: usize) -> Ended {
    let value = format!("held_back.{at}.{name}{}", ".".repeat(bytes));
    delayed_write::write(run, client, at, put("converge.held_back", value)).await
}
