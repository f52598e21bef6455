//! The directed tests that need only etcd's maintenance API, and so also run against real processes.

use mettle_scenarios::checks;

use super::{Attempt, MILLISECOND_NS, RETRY_NS, Script};
use crate::client::Client;
use crate::stream::Stream;

/// Election timeouts after which a leader must have completed or aborted a leadership transfer.
const ELECTIONS: u64 = 2;

/// Client round trips per transfer: connecting, looking up the transferee's id, and `MoveLeader`.
const ROUND_TRIPS: u64 = 3;

/// Timeout of a `Defragment` call, which rewrites the state file and takes seconds on a slow disk.
pub(super) const TIMEOUT_NS: u64 = 30_000_000_000;

pub(super) struct LeaderTransfer;

impl Script for LeaderTransfer {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let Some((leader, successor)) = attempt.leader_and_follower() else { return Ok(()) };
        loop {
            let from_ns = attempt.run.environment.now_ns();
            let order = client.hand_over(leader, successor, attempt.call_ns());
            let result = attempt.run.judge_handover(leader, successor, order).await;
            let now_ns = attempt.run.environment.now_ns();
            attempt.run.ledger.asked("leadership transfer", leader, from_ns, now_ns);
            let took_ms = (now_ns - from_ns) / MILLISECOND_NS;
            let latency = attempt.run.plan.network.latency;
            let latency_ns = 2 * (latency.base_ns + latency.jitter_ns + latency.tail_ns);
            let limit_ms = ELECTIONS * attempt.run.plan.cluster.election_ms;
            attempt.run.looked(checks::TRANSFER_PROMPT);
            if took_ms > limit_ms + ROUND_TRIPS * latency_ns / MILLISECOND_NS {
                let outcome = if result.is_ok() { "succeed" } else { "fail" };
                let reason = format!(
                    "MoveLeader from {leader} to {successor} took {took_ms} ms to {outcome}; expected at most \
                     {limit_ms} ms plus network latency"
                );
                attempt.run.broken(checks::TRANSFER_PROMPT, reason);
            }
            let Err(status) = result else { return Ok(()) };
            // Do not retry if the leader has changed.
            if attempt.run.observer.leader() != Some(leader) {
                return Ok(());
            }
            if attempt.late() {
                let why = status.message();
                return Err(format!("{leader} did not transfer leadership to {successor}: {why}"));
            }
            client.pause(RETRY_NS).await;
        }
    }
}

/// Defragments every member twice. The second round detects anything that the first left behind.
pub(super) struct Defragment;

impl Script for Defragment {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let members = &attempt.members();
        for member in members.iter().chain(members) {
            let from_ns = attempt.run.environment.now_ns();
            while let Err(status) = client.defragment(*member, TIMEOUT_NS).await {
                if attempt.late() {
                    return Err(format!("Defragment failed at {member}: {}", status.message()));
                }
                client.pause(RETRY_NS).await;
            }
            let now_ns = attempt.run.environment.now_ns();
            attempt.run.ledger.asked("defragmentation", *member, from_ns, now_ns);
        }
        Ok(())
    }
}
