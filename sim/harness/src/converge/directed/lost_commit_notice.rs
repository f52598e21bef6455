//! Directed test: the leader's connections are reset just after a write. Followers must still learn of the commit.
//!
//! No further write follows, yet a linearizable read at each follower must complete. Before the resets, `prompt_commit`
//! checks that followers normally learn of a commit immediately.

use std::time::Duration;

use futures_util::future::{join, join_all};
use mettle_checker::history::{Blob, RangeRequest, Request, Response};
use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;

use super::prompt_commit;
use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, Script, put};
use crate::host::Host;
use crate::member::Member;
use crate::net::Reset;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

/// Number of attempts. Several are needed because the commit notice is in flight only briefly.
const WRITES: u32 = 8;

const BREAKS: FaultId = FaultId(DirectedTest::LostCommitNotice.id());

/// Maximum delay from sending a write to resetting the connections.
const WITHIN_NS: u64 = 12 * MILLISECOND_NS;

pub(super) struct LostCommitNotice;

impl Script for LostCommitNotice {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, &attempt.members());
        if !attempt.has_all_members() {
            return Ok(());
        }
        let from_ns = run.environment.now_ns();
        prompt_commit::check(run, client, members).await;
        for number in 0..WRITES {
            let Some(leader) = run.observer.leader() else { break };
            let others: Vec<Member> = members.iter().copied().filter(|it| *it != leader).collect();
            let mut writer = client.beside();
            let put = put("converge.last_word", format!("last_word.{number}"));
            let write = writer.call(leader, put, run.plan.traffic.deadline_ns);
            let breaks = async {
                run.sleep(Duration::from_nanos(stream.below(WITHIN_NS))).await;
                for other in &others {
                    let (from, to) = (Host::Member(leader), Host::Member(*other));
                    run.environment.net.reset(BREAKS, from, to, Reset::Both);
                }
            };
            join(write, breaks).await;
            let broke_ns = run.environment.now_ns();
            join_all(others.iter().map(|other| read(run, client.beside(), *other, broke_ns))).await;
        }
        run.exempt_since(members, from_ns);
        Ok(())
    }
}

/// Checks that a linearizable read at `member` completes within the plan's limit for recovery.
async fn read(run: &RunContext, mut client: Client, member: Member, broke_ns: u64) {
    let (service, election_ns) = (&run.plan.service, run.plan.cluster.election_ms * MILLISECOND_NS);
    let limit_ns = service.recovery * election_ns + service.pending_ns;
    let key = Blob::from("converge.last_word");
    let range = Request::Range(RangeRequest { key, ..RangeRequest::default() });
    let incarnation = run.cluster.life(member);
    let called = client.call(member, range, limit_ns).await;
    let after_ms = (run.environment.now_ns() - broke_ns) / MILLISECOND_NS;
    let has_response = matches!(called.response(), Some(Response::Range(_)));
    // A member can find earlier corruption at any time and exit. Another check decides whether that exit is allowed.
    let has_run =
        || run.cluster.life(member) == incarnation && run.cluster.running().contains(&member);
    if !has_response && has_run() {
        // Such a member rejects requests at once, but exits only after it has written its corruption marker.
        run.sleep(Duration::from_nanos(election_ns)).await;
    }
    if !has_run() {
        return;
    }
    run.looked(checks::COMMIT_RESENT);
    if !has_response {
        let error = called.error().unwrap_or_default();
        let reason = format!(
            "a linearizable read at {member} had not succeeded {after_ms} ms after its connections to the \
             leader were reset: {error}"
        );
        run.broken(checks::COMMIT_RESENT, reason);
    }
}
