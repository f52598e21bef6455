//! The directed tests that need only etcd's maintenance API, and so also run against real processes.

use mettle_scenarios::checks;

use super::{Attempt, MILLISECOND_NS, RETRY_NS, Script};
use crate::client::Client;
use crate::stream::Stream;

/// A leader gives a handover up after so many election timeouts.
const ELECTIONS: u64 = 2;

/// The operator's own way: a connection, the question for the heir's id, and the order to hand over.
const ROUND_TRIPS: u64 = 3;

/// An operator waits so long for a member that writes its state anew: on a slow disk that takes seconds.
const PATIENCE_NS: u64 = 30_000_000_000;

pub(super) struct LeaderTransfer;

impl Script for LeaderTransfer {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let Some((leader, heir)) = attempt.leader_and_follower() else { return Ok(()) };
        loop {
            let from_ns = attempt.run.environment.now_ns();
            let order = client.hand_over(leader, heir, attempt.call_ns());
            let told = attempt.run.judge_handover(leader, heir, order).await;
            let now_ns = attempt.run.environment.now_ns();
            attempt.run.ledger.asked("handover", leader, from_ns, now_ns);
            let took_ms = (now_ns - from_ns) / MILLISECOND_NS;
            let latency = attempt.run.plan.network.latency;
            let way_ns = 2 * (latency.base_ns + latency.jitter_ns + latency.tail_ns);
            let owed_ms = ELECTIONS * attempt.run.plan.cluster.election_ms;
            attempt.run.looked(checks::TRANSFER_PROMPT);
            if took_ms > owed_ms + ROUND_TRIPS * way_ns / MILLISECOND_NS {
                let so = if told.is_ok() { "handed" } else { "had not handed" };
                let reason = format!("{leader} {so} over to {heir} after {took_ms} ms");
                attempt.run.broken(checks::TRANSFER_PROMPT, reason);
            }
            let Err(status) = told else { return Ok(()) };
            // Another may lead by now.
            if attempt.run.observer.leader() != Some(leader) {
                return Ok(());
            }
            if attempt.late() {
                let why = status.message();
                return Err(format!("{leader} does not hand over to {heir}: {why}"));
            }
            client.pause(RETRY_NS).await;
        }
    }
}

/// The second round shows whether the first left anything behind.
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
            while let Err(status) = client.defragment(*member, PATIENCE_NS).await {
                if attempt.late() {
                    return Err(format!("{member} is not defragmented: {}", status.message()));
                }
                client.pause(RETRY_NS).await;
            }
            let now_ns = attempt.run.environment.now_ns();
            attempt.run.ledger.asked("defragmentation", *member, from_ns, now_ns);
        }
        Ok(())
    }
}
