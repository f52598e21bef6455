//! Leadership goes to another member and comes back, and a lease that is renewed all the time lives on.
//!
//! Who leads again still knows when the lease would have ended at first, and must not go by that.

use std::time::Duration;

use futures_util::future::join;
use mettle_checker::history::{LeaseGrantRequest, LeaseRequest, Request, Response};
use mettle_scenarios::checks;

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, Script};
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::Stream;

/// Seconds that are asked for; members may grant more.
const TTL: i64 = 2;

/// Between two renewals.
const RENEWED: Duration = Duration::from_millis(400);

pub(super) struct LeaseAcrossTransfers;

impl Script for LeaseAcrossTransfers {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let run = attempt.run;
        let Some((leader, heir)) = attempt.leader_and_follower() else { return Ok(()) };
        let deadline_ns = run.plan.traffic.deadline_ns;
        let grant = Request::LeaseGrant(LeaseGrantRequest { id: 0, ttl: TTL });
        let granted_ns = run.environment.now_ns();
        let called = client.call(heir, grant, deadline_ns).await;
        let Some(Response::LeaseGrant(granted)) = called.response() else { return Ok(()) };
        let id = granted.id;
        let ttl_ns = granted.ttl as u64 * 1_000 * MILLISECOND_NS;
        // By then the lease would be over twice.
        let until_ns = granted_ns + 2 * ttl_ns;
        let mut renews = client.beside();
        let renewals = async {
            let mut renewed_ns = granted_ns;
            while run.environment.now_ns() < until_ns {
                let asked_ns = run.environment.now_ns();
                let renewal = Request::LeaseKeepAlive(LeaseRequest { id });
                let called = renews.call(heir, renewal, deadline_ns).await;
                match called.response() {
                    Some(Response::LeaseKeepAlive(told)) if told.ttl > 0 => {
                        run.looked(checks::LEASE_RENEWED);
                        renewed_ns = asked_ns;
                    }
                    // Without an answer for as long as it lives it may be over.
                    Some(Response::LeaseKeepAlive(_))
                        if run.environment.now_ns() < renewed_ns + ttl_ns =>
                    {
                        run.looked(checks::LEASE_RENEWED);
                        let reason =
                            format!("the lease {id:x} is over, and was renewed all the time");
                        return run.broken(checks::LEASE_RENEWED, reason);
                    }
                    _ => {}
                }
                run.sleep(RENEWED).await;
            }
        };
        let offices = async {
            hand_over(run, client, leader, heir).await;
            let left_ns = until_ns.saturating_sub(run.environment.now_ns());
            run.sleep(Duration::from_nanos(left_ns / 2)).await;
            hand_over(run, client, heir, leader).await;
        };
        join(renewals, offices).await;
        Ok(())
    }
}

/// Asks a leader to hand over, and judges its answer.
pub(super) async fn hand_over(run: &RunContext, client: &Client, from: Member, to: Member) {
    let began_ns = run.environment.now_ns();
    // Another may lead by now; then there is less to see.
    let order = client.hand_over(from, to, run.plan.traffic.deadline_ns);
    let _ = run.judge_handover(from, to, order).await;
    run.ledger.asked("handover", from, began_ns, run.environment.now_ns());
}
