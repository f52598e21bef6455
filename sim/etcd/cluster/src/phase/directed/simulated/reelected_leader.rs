//! Directed test: the followers are frozen until the leader steps down. Requests must complete after the election.
//!
//! The old leader usually wins the next term too. Writes that the followers forward on resuming reach it before it is
//! re-elected, so they must be forwarded again although the leader is the same. A read that started while there was no
//! leader must complete soon after the election.

use super::prelude::*;

/// Minimum length of the freeze, in election timeouts. A leader steps down after one timeout without a quorum.
const LEAST_ELECTIONS: u64 = 2;

/// Maximum length of the freeze, in election timeouts (exclusive).
const MOST_ELECTIONS: u64 = 10;

/// Margin by which the client's timeout exceeds the limit being checked.
const MARGIN_NS: u64 = 500 * MILLISECOND;

/// Time for the writes to reach the frozen members before they resume.
const WRITTEN_BEFORE: Duration = Duration::from_millis(6);

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let (run, leader) = (test.run, test.leader()?);
    let (rest, writers) = (without(&test.all(), leader), without(&test.members(), leader));
    require(test.voters().len() > 1, "a second voter")?;
    let election_ns = run.election_ns();
    let from_ns = run.now_ns();
    test.pause(&rest);
    let elections = LEAST_ELECTIONS + test.stream.below(MOST_ELECTIONS - LEAST_ELECTIONS);
    let resumed_ns = from_ns + elections * election_ns + test.stream.below(election_ns);
    let read = async {
        // The leader has stepped down after this wait.
        run.wait_until(from_ns + LEAST_ELECTIONS * election_ns).await;
        call_and_check(run, client.beside(), leader, get("converge.again"), resumed_ns).await;
    };
    let writes = async {
        run.wait_until(resumed_ns - WRITTEN_BEFORE.as_nanos() as u64).await;
        let puts = writers.iter().map(|member| {
            let put = put("converge.again", format!("again.{member}"));
            call_and_check(run, client.beside(), *member, put, resumed_ns)
        });
        join_all(puts).await;
    };
    let go_on = async {
        run.wait_until(resumed_ns).await;
        test.resume(&rest);
        run.exempt_since(&rest, from_ns);
    };
    join(join(read, writes), go_on).await;
    Ok(())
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
    let due_ns = resumed_ns + run.response_limit_ns();
    let is_read = matches!(request, Request::Range(_));
    let what = if is_read { "read" } else { "put" };
    let deadline_ns = due_ns + MARGIN_NS - run.now_ns();
    client.call(member, request, deadline_ns).await;
    let now_ns = run.now_ns();
    let elected = run.observer.in_office().into_values().map(|(_, since_ns)| since_ns).max();
    let elected_ns = elected.filter(|_| is_read).unwrap_or(u64::MAX).max(resumed_ns);
    run.count_case(checks::SAME_LEADER_AGAIN);
    if now_ns >= due_ns {
        let limit_ms = (due_ns - resumed_ns) / MILLISECOND;
        let reason = format!(
            "a {what} at {member} was still pending {limit_ms} ms after the followers resumed"
        );
        run.violate(checks::SAME_LEADER_AGAIN, [member], reason);
    } else if now_ns >= elected_ns.saturating_add(run.spec.service.pending_ns) {
        let after_ms = (now_ns - elected_ns) / MILLISECOND;
        let reason = format!(
            "a {what} at {member} stayed pending for {after_ms} ms after a leader was elected"
        );
        run.violate(checks::SAME_LEADER_AGAIN, [member], reason);
    }
}
