//! Directed test: the followers are frozen until the leader steps down. Requests must complete after the election.
//!
//! The old leader usually wins the next term too. Writes that the followers forward on resuming reach it before it is
//! re-elected, so they must be forwarded again although the leader is the same. A read that started while there was no
//! leader must complete soon after the election.

use std::time::Duration;

use futures_util::future::{join, join_all};
use mettle_checker::history::{Blob, RangeRequest, Request};
use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, Script, put};
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

const FREEZE: FaultId = FaultId(DirectedTest::ReelectedLeader.id());

/// Minimum length of the freeze, in election timeouts. A leader steps down after one timeout without a quorum.
const LEAST_ELECTIONS: u64 = 2;

/// Maximum length of the freeze, in election timeouts (exclusive).
const MOST_ELECTIONS: u64 = 10;

/// Margin by which the client's timeout exceeds the limit being checked.
const MARGIN_NS: u64 = 500 * MILLISECOND_NS;

/// Time for the writes to reach the frozen members before they resume.
const WRITTEN_BEFORE: Duration = Duration::from_millis(6);

pub(super) struct ReelectedLeader;

impl Script for ReelectedLeader {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, &attempt.members());
        let Some(leader) = run.observer.leader().filter(|leader| members.contains(leader)) else {
            return Ok(());
        };
        let rest: Vec<Member> =
            members.iter().copied().filter(|member| *member != leader).collect();
        if rest.is_empty() {
            return Ok(());
        }
        let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
        let from_ns = run.environment.now_ns();
        for member in &rest {
            run.cluster.pause(*member, FREEZE);
        }
        let elections = LEAST_ELECTIONS + stream.below(MOST_ELECTIONS - LEAST_ELECTIONS);
        let resumed_ns = from_ns + elections * election_ns + stream.below(election_ns);
        let until = |at_ns: u64| {
            run.sleep(Duration::from_nanos(at_ns.saturating_sub(run.environment.now_ns())))
        };
        let read = async {
            // The leader has stepped down after this wait.
            until(from_ns + LEAST_ELECTIONS * election_ns).await;
            let range =
                RangeRequest { key: Blob::from("converge.again"), ..RangeRequest::default() };
            call_and_check(run, client.beside(), leader, Request::Range(range), resumed_ns).await;
        };
        let writes = async {
            until(resumed_ns - WRITTEN_BEFORE.as_nanos() as u64).await;
            let puts = rest.iter().map(|member| {
                let put = put("converge.again", format!("again.{member}"));
                call_and_check(run, client.beside(), *member, put, resumed_ns)
            });
            join_all(puts).await;
        };
        let go_on = async {
            until(resumed_ns).await;
            for member in &rest {
                run.cluster.resume(*member, FREEZE);
            }
            run.exempt_since(&rest, from_ns);
        };
        join(join(read, writes), go_on).await;
        Ok(())
    }
}

/// Sends a request and checks that it ends, with any result, within the plan's limit for recovery. A read must also end
/// soon after the election, however long the cluster had no leader.
async fn call_and_check(
    run: &RunContext,
    mut client: Client,
    member: Member,
    request: Request,
    resumed_ns: u64,
) {
    let (service, election_ns) = (&run.plan.service, run.plan.cluster.election_ms * MILLISECOND_NS);
    let due_ns = resumed_ns + service.recovery * election_ns + service.pending_ns;
    let is_read = matches!(request, Request::Range(_));
    let what = if is_read { "read" } else { "put" };
    let deadline_ns = due_ns + MARGIN_NS - run.environment.now_ns();
    client.call(member, request, deadline_ns).await;
    let now_ns = run.environment.now_ns();
    let elected = run.observer.in_office().into_values().map(|(_, since_ns)| since_ns).max();
    let elected_ns = elected.filter(|_| is_read).unwrap_or(u64::MAX).max(resumed_ns);
    run.looked(checks::SAME_LEADER_AGAIN);
    if now_ns >= due_ns {
        let limit_ms = (due_ns - resumed_ns) / MILLISECOND_NS;
        let reason = format!(
            "a {what} at {member} was still pending {limit_ms} ms after the followers resumed"
        );
        run.broken(checks::SAME_LEADER_AGAIN, reason);
    } else if now_ns >= elected_ns.saturating_add(service.pending_ns) {
        let after_ms = (now_ns - elected_ns) / MILLISECOND_NS;
        let reason = format!(
            "a {what} at {member} stayed pending for {after_ms} ms after a leader was elected"
        );
        run.broken(checks::SAME_LEADER_AGAIN, reason);
    }
}
