//! Directed test: leadership moves away and back during a long lease that is not renewed. The TTL must not start over.
//!
//! The successor leads for long enough to checkpoint the remaining TTL, and the returning leader must continue from
//! that checkpoint. Otherwise a cluster with frequent leader changes would never expire the lease.

use std::time::Duration;

use mettle_checker::history::{
    LeaseGrantRequest, LeaseRequest, LeaseTimeToLiveRequest, Request, Response,
};
use mettle_scenarios::checks;

use super::lease_across_transfers::hand_over;
use crate::client::Client;
use crate::converge::{Attempt, Script};
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::Stream;
use crate::system::NOTE_AFTER;

/// The lease's TTL. It is long enough that the remainder is still checkpointed after the first interval.
const TTL: Duration = NOTE_AFTER.saturating_mul(3);

/// Time allowed for a due checkpoint to be committed.
const CHECKPOINT_WITHIN: Duration = Duration::from_secs(3);

/// Maximum election timeout for this test. Each new leader extends the lease by one, which could mask the checkpoint.
const ELECTION_MS_MAX: u64 = 2_000;

/// Minimum decrease of the TTL: the time until the checkpoint, minus the extensions by the two new leaders.
const MIN_DECREASE: Duration = Duration::from_secs(3);

pub(super) struct LeaseCheckpoint;

impl Script for LeaseCheckpoint {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let run = attempt.run;
        let Some((leader, successor)) = attempt.leader_and_follower() else { return Ok(()) };
        if run.plan.cluster.election_ms > ELECTION_MS_MAX {
            return Ok(());
        }
        let grant = Request::LeaseGrant(LeaseGrantRequest { id: 0, ttl: TTL.as_secs() as i64 });
        let called = client.call(leader, grant, attempt.call_ns()).await;
        let mut is_over = false;
        if let Some(Response::LeaseGrant(granted)) = called.response() {
            let id = granted.id;
            pass_on(run, client, id, leader, successor).await;
            let revoke = Request::LeaseRevoke(LeaseRequest { id });
            is_over = client.call(leader, revoke, attempt.call_ns()).await.error().is_none();
        }
        if !is_over {
            // The lease may still exist, and the later wait for lease expiry is too short for this TTL.
            run.sleep(TTL).await;
        }
        attempt.recover(client, Vec::new()).await
    }
}

/// Transfers leadership, waits for a checkpoint, transfers it back and checks the TTL, unless another election
/// intervenes.
async fn pass_on(
    run: &RunContext,
    client: &mut Client,
    id: i64,
    leader: Member,
    successor: Member,
) {
    let before = run.observer.leader_changes();
    let leads = |member: Member, elections: u64| {
        run.observer.leader() == Some(member) && run.observer.leader_changes() == before + elections
    };
    hand_over(run, client, leader, successor).await;
    // A response shows that the successor's lessor is now tracking lease deadlines.
    if left(run, client, successor, id).await.is_none() || !leads(successor, 1) {
        return;
    }
    run.sleep(NOTE_AFTER + CHECKPOINT_WITHIN).await;
    hand_over(run, client, successor, leader).await;
    let Some(left_s) = left(run, client, leader, id).await else { return };
    if !leads(leader, 2) {
        return;
    }
    run.looked(checks::LEASE_CHECKPOINT);
    if left_s > TTL.saturating_sub(MIN_DECREASE).as_secs() as i64 {
        let (ttl_s, led_s) = (TTL.as_secs(), (NOTE_AFTER + CHECKPOINT_WITHIN).as_secs());
        let reason = format!(
            "after regaining leadership, {leader} reported {left_s} s of {ttl_s} s remaining for lease \
             {id:x}, although {successor} had led for {led_s} s in between and the lease was never renewed"
        );
        run.broken(checks::LEASE_CHECKPOINT, reason);
    }
}

/// Returns the remaining TTL that `member` reports for the lease, in seconds.
async fn left(run: &RunContext, client: &mut Client, member: Member, id: i64) -> Option<i64> {
    let query = Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: false });
    let called = client.call(member, query, run.plan.traffic.deadline_ns).await;
    let Response::LeaseTimeToLive(remaining) = called.response()? else { return None };
    Some(remaining.ttl)
}
