//! Directed test: leadership moves away and back while a lease is being renewed. The lease must survive.
//!
//! The returning leader must not use the lease deadline from its earlier term.

use super::prelude::*;

/// The requested TTL in seconds. The server may grant more.
const TTL: i64 = 2;

/// Interval between keep-alives.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(400);

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let run = test.run;
    let (leader, successor) = test.leader_and_successor()?;
    let deadline_ns = run.spec.traffic.deadline_ns;
    let grant = Request::LeaseGrant(LeaseGrantRequest { id: 0, ttl: TTL });
    let granted_ns = run.now_ns();
    let called = client.call(successor, grant, deadline_ns).await;
    let Some(Response::LeaseGrant(granted)) = called.response() else { return Err(NO_RESPONSE) };
    let id = granted.id;
    let ttl_ns = granted.ttl as u64 * SECOND;
    // Run for twice the TTL, so that the lease survives only through renewals.
    let until_ns = granted_ns + 2 * ttl_ns;
    let mut renews = client.beside();
    let renewals = async {
        let mut renewed_ns = granted_ns;
        while run.now_ns() < until_ns {
            let sent_ns = run.now_ns();
            let renewal = Request::LeaseKeepAlive(LeaseRequest { id });
            let called = renews.call(successor, renewal, deadline_ns).await;
            // Expiry is a violation only if a renewal succeeded within the last TTL.
            if let Some(Response::LeaseKeepAlive(renewed)) = called.response()
                && (renewed.ttl > 0 || run.now_ns() < renewed_ns + ttl_ns)
            {
                run.count_case(checks::LEASE_RENEWED);
                if renewed.ttl <= 0 {
                    let reason = format!(
                        "{successor} reported lease {id:x} as expired less than one TTL after its last renewal"
                    );
                    return run.violate(checks::LEASE_RENEWED, [successor], reason);
                }
                renewed_ns = sent_ns;
            }
            run.sleep(RENEWAL_INTERVAL).await;
        }
    };
    let transfers = async {
        hand_over(run, client, leader, successor).await;
        let left_ns = until_ns.saturating_sub(run.now_ns());
        run.sleep_ns(left_ns / 2).await;
        hand_over(run, client, successor, leader).await;
    };
    join(renewals, transfers).await;
    Ok(())
}

/// Calls `MoveLeader` and checks the result.
pub(super) async fn hand_over(run: &RunContext, client: &Client, from: Member, to: Member) {
    let began_ns = run.now_ns();
    // If `from` is no longer the leader, the call fails and the test merely covers less.
    let order = client.hand_over(from, to, run.spec.traffic.deadline_ns);
    let _ = run.check_transfer(from, to, order).await;
    run.ledger.asked("leadership transfer", from, began_ns, run.now_ns());
}
