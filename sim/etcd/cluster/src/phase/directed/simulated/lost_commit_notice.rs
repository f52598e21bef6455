//! Directed test: the leader's connections are reset just after a write. Followers must still learn of the commit.
//!
//! No further write follows, yet a linearizable read at each follower must complete. Before the resets, `prompt_commit`
//! checks that followers normally learn of a commit immediately.

use super::prelude::*;
use super::prompt_commit;

/// Number of attempts. Several are needed because the commit notice is in flight only briefly.
const WRITES: u32 = 8;

/// Maximum delay from sending a write to resetting the connections.
const WITHIN_NS: u64 = 12 * MILLISECOND;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let (run, members) = (test.run, &test.members());
    test.leader_of_all()?;
    let from_ns = run.now_ns();
    prompt_commit::check(run, client, &test.all()).await;
    for number in 0..WRITES {
        let Ok(leader) = test.leader() else { break };
        let others = without(members, leader);
        let mut writer = client.beside();
        let put = put("converge.last_word", format!("last_word.{number}"));
        let write = writer.call(leader, put, run.spec.traffic.deadline_ns);
        let breaks = async {
            run.sleep_ns(test.stream.below(WITHIN_NS + 2 * run.region_trip_ns())).await;
            test.reset_links(leader);
        };
        join(write, breaks).await;
        let broke_ns = run.now_ns();
        join_all(others.iter().map(|other| read(run, client.beside(), *other, broke_ns))).await;
    }
    run.exempt_all_since(from_ns);
    Ok(())
}

/// Checks that a linearizable read at `member` completes within the plan's limit for recovery.
async fn read(run: &RunContext, mut client: Client, member: Member, broke_ns: u64) {
    let incarnation = run.cluster.boot_number(member);
    let called = client.call(member, get("converge.last_word"), run.response_limit_ns()).await;
    let after_ms = (run.now_ns() - broke_ns) / MILLISECOND;
    let has_response = matches!(called.response(), Some(Response::Range(_)));
    // A member can find earlier corruption at any time and exit. Another check decides whether that exit is allowed.
    let has_run = || run.is_still_running(member, incarnation);
    if !has_response && has_run() {
        // Such a member rejects requests at once, but exits only after it has written its corruption marker.
        run.sleep_ns(run.election_ns()).await;
    }
    if !has_run() {
        return;
    }
    let error = called.error().unwrap_or_default();
    let reason = format!(
        "a linearizable read at {member} had not succeeded {after_ms} ms after its connections to the \
             leader were reset: {error}"
    );
    run.verify(checks::COMMIT_RESENT, [member], has_response, reason);
}
