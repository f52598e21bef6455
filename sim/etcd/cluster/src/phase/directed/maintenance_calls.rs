//! The directed tests that need only etcd's maintenance API, and so also run against real processes.

use mettle_scenarios::{checks, time::MILLISECOND};

use super::test::{Outcome, Test};
use crate::client::Client;
use crate::phase::attempt::TIMEOUT_NS;

/// Election timeouts after which a leader must have completed or aborted a leadership transfer.
const ELECTIONS: u64 = 2;

/// Client round trips per transfer: connecting, looking up the transferee's id, and `MoveLeader`.
const ROUND_TRIPS: u64 = 3;

pub(crate) async fn leader_transfer(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let (leader, successor) = test.leader_and_successor()?;
    loop {
        let from_ns = test.run.now_ns();
        let order = client.hand_over(leader, successor, test.call_ns());
        let result = test.run.check_transfer(leader, successor, order).await;
        let now_ns = test.run.now_ns();
        test.run.ledger.asked("leadership transfer", leader, from_ns, now_ns);
        let took_ms = (now_ns - from_ns) / MILLISECOND;
        let network_ms = ROUND_TRIPS * 2 * test.run.worst_latency_ns() / MILLISECOND;
        let limit_ms = ELECTIONS * test.run.spec.cluster.election_ms;
        let outcome = if result.is_ok() { "succeed" } else { "fail" };
        let reason = format!(
            "MoveLeader from {leader} to {successor} took {took_ms} ms to {outcome}; expected at most \
                 {limit_ms} ms plus network latency"
        );
        test.run.verify(
            checks::TRANSFER_PROMPT,
            [leader, successor],
            took_ms <= limit_ms + network_ms,
            reason,
        );
        let Err(status) = result else { return Ok(()) };
        // Do not retry if the leader has changed.
        if test.run.observer.leader() != Some(leader) {
            return Ok(());
        }
        let why = status.message();
        let reason = format!("{leader} did not transfer leadership to {successor}: {why}");
        test.retry(client, [leader, successor], reason).await?;
    }
}

/// Defragments every member twice. The second round detects anything that the first left behind.
pub(crate) async fn defragment(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let members = &test.members();
    for member in members.iter().chain(members) {
        let from_ns = test.run.now_ns();
        while let Err(status) = client.defragment(*member, TIMEOUT_NS).await {
            let reason = format!("Defragment failed at {member}: {}", status.message());
            test.retry(client, [*member], reason).await?;
        }
        let now_ns = test.run.now_ns();
        test.run.ledger.asked("defragmentation", *member, from_ns, now_ns);
    }
    Ok(())
}
