//! The last word of a write is lost: a write is answered, and the connections between the leader and the others break
//! before these hear that the write is committed.
//!
//! Nobody writes afterwards. The others hear of it all the same, so a read at each of them is answered. Before any
//! connection breaks, the word has to come at once (`promptly`).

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

/// So many writes: the word is under way for a moment only.
const WRITES: u32 = 8;

const BREAKS: FaultId = FaultId(DirectedTest::LostCommitNotice.id());

/// Connections break within this time after a write was asked for.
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
        prompt_commit::hear(run, client, members).await;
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

/// A read is answered by the time at which the cluster has to serve again.
async fn read(run: &RunContext, mut client: Client, member: Member, broke_ns: u64) {
    let (service, election_ns) = (&run.plan.service, run.plan.cluster.election_ms * MILLISECOND_NS);
    let owed_ns = service.recovery * election_ns + service.pending_ns;
    let key = Blob::from("converge.last_word");
    let range = Request::Range(RangeRequest { key, ..RangeRequest::default() });
    let life = run.cluster.life(member);
    let called = client.call(member, range, owed_ns).await;
    let after_ms = (run.environment.now_ns() - broke_ns) / MILLISECOND_NS;
    let is_answered = matches!(called.response(), Some(Response::Range(_)));
    // A member may find old damage at any time, and end for it. Whether it may is judged elsewhere.
    let has_run = || run.cluster.life(member) == life && run.cluster.running().contains(&member);
    if !is_answered && has_run() {
        // Such a member refuses its calls first, and ends once it has left word on its disk.
        run.sleep(Duration::from_nanos(election_ns)).await;
    }
    if !has_run() {
        return;
    }
    run.looked(checks::COMMIT_RESENT);
    if !is_answered {
        let error = called.error().unwrap_or_default();
        let reason = format!(
            "a read at {member} has no answer {after_ms} ms after its connections broke: {error}"
        );
        run.broken(checks::COMMIT_RESENT, reason);
    }
}
