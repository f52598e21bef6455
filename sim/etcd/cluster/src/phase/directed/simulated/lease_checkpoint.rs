//! Directed test: leadership moves away and back during a long lease that is not renewed. The TTL must not start over.
//!
//! The successor leads for long enough to checkpoint the remaining TTL, and the returning leader must continue from
//! that checkpoint. Otherwise a cluster with frequent leader changes would never expire the lease.

use super::lease_across_transfers::hand_over;
use super::prelude::*;
use crate::target::limits::LEASE_CHECKPOINT_MAX;

/// The lease's TTL. It is long enough that the remainder is still checkpointed after the first interval.
const TTL: Duration = LEASE_CHECKPOINT_MAX.saturating_mul(3);

/// Time allowed for a due checkpoint to be committed.
const CHECKPOINT_WITHIN: Duration = Duration::from_secs(3);

/// Maximum election timeout for this test. Each new leader extends the lease by one, which could mask the checkpoint.
const ELECTION_MS_MAX: u64 = 2_000;

/// Minimum decrease of the TTL: the time until the checkpoint, minus the extensions by the two new leaders.
const MIN_DECREASE: Duration = Duration::from_secs(3);

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let run = test.run;
    let (leader, successor) = test.leader_and_successor()?;
    require(run.spec.cluster.election_ms <= ELECTION_MS_MAX, "an election timeout of at most 2 s")?;
    let grant = Request::LeaseGrant(LeaseGrantRequest { id: 0, ttl: TTL.as_secs() as i64 });
    let called = client.call(leader, grant, test.call_ns()).await;
    let (mut is_over, mut outcome) = (false, Err(NO_RESPONSE));
    if let Some(Response::LeaseGrant(granted)) = called.response() {
        let id = granted.id;
        outcome = pass_on(run, client, id, leader, successor).await;
        let revoke = Request::LeaseRevoke(LeaseRequest { id });
        is_over = client.call(leader, revoke, test.call_ns()).await.error().is_none();
    }
    if !is_over {
        // The lease may still exist, and the later wait for lease expiry is too short for this TTL.
        run.sleep(TTL).await;
    }
    outcome
}

/// Transfers leadership, waits for a checkpoint, transfers it back and checks the TTL, unless another election
/// intervenes.
async fn pass_on(
    run: &RunContext,
    client: &mut Client,
    id: i64,
    leader: Member,
    successor: Member,
) -> Outcome {
    let before = run.observer.leader_changes();
    let leads = |member: Member, elections: u64| {
        let is_next = run.observer.leader_changes() == before + elections;
        require(is_next && run.observer.leader() == Some(member), "two undisturbed transfers")
    };
    hand_over(run, client, leader, successor).await;
    // A response shows that the successor's lessor is now tracking lease deadlines.
    left(run, client, successor, id).await.ok_or(NO_RESPONSE)?;
    leads(successor, 1)?;
    run.sleep(LEASE_CHECKPOINT_MAX + CHECKPOINT_WITHIN).await;
    hand_over(run, client, successor, leader).await;
    let left_s = left(run, client, leader, id).await.ok_or(NO_RESPONSE)?;
    leads(leader, 2)?;
    let has_decreased = left_s <= TTL.saturating_sub(MIN_DECREASE).as_secs() as i64;
    let (ttl_s, led_s) = (TTL.as_secs(), (LEASE_CHECKPOINT_MAX + CHECKPOINT_WITHIN).as_secs());
    let reason = format!(
        "after regaining leadership, {leader} reported {left_s} s of {ttl_s} s remaining for lease \
         {id:x}, although {successor} had led for {led_s} s in between and the lease was never renewed"
    );
    run.verify(checks::LEASE_CHECKPOINT, [leader, successor], has_decreased, reason);
    Ok(())
}

/// Returns the remaining TTL that `member` reports for the lease, in seconds.
async fn left(run: &RunContext, client: &mut Client, member: Member, id: i64) -> Option<i64> {
    let query = time_to_live(id, false);
    let called = client.call(member, query, run.spec.traffic.deadline_ns).await;
    let Response::LeaseTimeToLive(remaining) = called.response()? else { return None };
    Some(remaining.ttl)
}
