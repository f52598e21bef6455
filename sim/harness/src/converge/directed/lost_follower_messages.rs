//! What a follower says to its leader is lost: acknowledgements, and a write that the follower passes on. Then the
//! connections between the two break, and the leader stays in office.
//!
//! The follower has to hand the write out again. The leader has to send entries again that the follower holds already,
//! in pieces that end before the commit index: the observer sees how far the follower commits.

use std::time::Duration;

use futures_util::future::{join, join_all, join3};
use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;

use super::delayed_write::{self, Ended};
use crate::client::Client;
use crate::converge::{Attempt, Script};
use crate::host::Host;
use crate::member::Member;
use crate::net::{LinkFault, Reset};
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

const LOSES: FaultId = FaultId(DirectedTest::LostFollowerMessages.id());

const DELAYS: FaultId = FaultId(DirectedTest::LostFollowerMessages.id() + 1);

/// Writes at the leader that every follower gets before any is committed.
const WRITES: u32 = 3;

/// Each of the writes fills an append, where appends are no larger than this.
const FILLED_BYTES: u64 = 16 << 10;

/// Time for a few messages and a sync, and short beside an election timeout.
const STEP: Duration = Duration::from_millis(40);

/// Members have connected again after this time. A write before would share the fate of the lost one.
const CONNECTED: Duration = Duration::from_millis(400);

pub(super) struct LostFollowerMessages;

impl Script for LostFollowerMessages {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, &attempt.members());
        let client = &*client;
        let Some(leader) = attempt.leader_of_all() else { return Ok(()) };
        let others: Vec<Member> = members.iter().copied().filter(|it| *it != leader).collect();
        let follower = others[stream.below(others.len() as u64) as usize];
        let (net, from_ns) = (&run.environment.net, run.environment.now_ns());
        let (head, tail) = (Host::Member(leader), Host::Member(follower));
        // A follower connects for its first proposal.
        write(run, client, follower, "first", 0).await;
        run.sleep(STEP).await;
        for other in &others {
            let (id, fault) = if *other == follower {
                (LOSES, LinkFault::Cut)
            } else {
                (DELAYS, LinkFault::Clog)
            };
            net.inject(id, Host::Member(*other), head, fault);
        }
        let bytes = run.plan.limits.append_bytes;
        let bytes = if bytes <= FILLED_BYTES { bytes as usize } else { 0 };
        let names: Vec<String> = (0..WRITES).map(|number| format!("held{number}")).collect();
        let waiting = join_all(names.iter().map(|name| write(run, client, leader, name, bytes)));
        let breaks = async {
            run.sleep(STEP).await;
            net.inject(LOSES, head, tail, LinkFault::Cut);
            net.heal(DELAYS);
            // The follower misses an entry, so the leader will look for the place where their logs agree.
            let missed = write(run, client, leader, "missed", 0);
            let heals = async {
                run.sleep(STEP).await;
                net.reset(LOSES, head, tail, Reset::Both);
                net.heal(LOSES);
                run.sleep(CONNECTED).await;
                write(run, client, follower, "later", 0).await
            };
            join(missed, heals).await.1
        };
        let (lost, _, later) =
            Box::pin(join3(write(run, client, follower, "lost", 0), waiting, breaks)).await;
        if let Some(waited_ms) = lost.left_waiting_ms(run, checks::FORWARD_RETRIED, &later) {
            let reason = format!(
                "the connections of {follower} to {leader} broke under a write; the write has no answer \
             {waited_ms} ms after {follower} answered a later one"
            );
            run.broken(checks::FORWARD_RETRIED, reason);
        }
        run.exempt_since(members, from_ns);
        Ok(())
    }
}

/// Puts a value of at least so many bytes, and waits until the cluster has to serve again.
async fn write(run: &RunContext, client: &Client, at: Member, name: &str, bytes: usize) -> Ended {
    let value = format!("lost_answers.{name}{}", ".".repeat(bytes));
    delayed_write::write(run, client, at, "converge.lost_answers", value).await
}
