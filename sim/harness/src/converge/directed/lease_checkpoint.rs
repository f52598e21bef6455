//! A long lease that nobody renews passes from leader to leader, and its time does not begin anew.
//!
//! One leader grants the lease. Its heir leads for long enough to note what the lease has left. Then the first one
//! leads again, and must go by that note. Otherwise a cluster whose leaders change often would never end the lease.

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

/// The time of the lease. What is left at the first note is still worth a note.
const TTL: Duration = NOTE_AFTER.saturating_mul(3);

/// So long after a note is due the log has it.
const NOTED_WITHIN: Duration = Duration::from_secs(3);

/// Each of the two new leaders gives an election timeout on top. Longer ones would hide the note.
const ELECTION_MS_MAX: u64 = 2_000;

/// At least so much of the time is gone in the end: what passed until the note, less what leaders give on top.
const GONE: Duration = Duration::from_secs(3);

pub(super) struct LeaseCheckpoint;

impl Script for LeaseCheckpoint {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let run = attempt.run;
        let Some((leader, heir)) = attempt.leader_and_follower() else { return Ok(()) };
        if run.plan.cluster.election_ms > ELECTION_MS_MAX {
            return Ok(());
        }
        let grant = Request::LeaseGrant(LeaseGrantRequest { id: 0, ttl: TTL.as_secs() as i64 });
        let called = client.call(leader, grant, attempt.call_ns()).await;
        let mut is_over = false;
        if let Some(Response::LeaseGrant(granted)) = called.response() {
            let id = granted.id;
            pass_on(run, client, id, leader, heir).await;
            let revoke = Request::LeaseRevoke(LeaseRequest { id });
            is_over = client.call(leader, revoke, attempt.call_ns()).await.error().is_none();
        }
        if !is_over {
            // The lease may be there, and nobody waits for so long a lease later on.
            run.sleep(TTL).await;
        }
        attempt.recover(client, Vec::new()).await
    }
}

/// Hands over, waits for a note, and hands back. After any other election there is nothing to judge.
async fn pass_on(run: &RunContext, client: &mut Client, id: i64, leader: Member, heir: Member) {
    let before = run.observer.leader_changes();
    let leads = |member: Member, elections: u64| {
        run.observer.leader() == Some(member) && run.observer.leader_changes() == before + elections
    };
    hand_over(run, client, leader, heir).await;
    // An answer shows that the heir keeps the time of leases by now.
    if left(run, client, heir, id).await.is_none() || !leads(heir, 1) {
        return;
    }
    run.sleep(NOTE_AFTER + NOTED_WITHIN).await;
    hand_over(run, client, heir, leader).await;
    let Some(left_s) = left(run, client, leader, id).await else { return };
    if !leads(leader, 2) {
        return;
    }
    run.looked(checks::LEASE_CHECKPOINT);
    if left_s > TTL.saturating_sub(GONE).as_secs() as i64 {
        let (ttl_s, led_s) = (TTL.as_secs(), (NOTE_AFTER + NOTED_WITHIN).as_secs());
        let reason = format!(
            "{leader} leads again and says that {left_s} s of {ttl_s} s are left to the lease {id:x}; \
             {heir} led for {led_s} s meanwhile, and nobody renewed the lease"
        );
        run.broken(checks::LEASE_CHECKPOINT, reason);
    }
}

/// The seconds that a member says are left to the lease.
async fn left(run: &RunContext, client: &mut Client, member: Member, id: i64) -> Option<i64> {
    let asked = Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: false });
    let called = client.call(member, asked, run.plan.traffic.deadline_ns).await;
    let Response::LeaseTimeToLive(told) = called.response()? else { return None };
    Some(told.ttl)
}
