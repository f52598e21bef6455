//! What a follower says to its leader is lost: acknowledgements, and a write that the follower passes on. Then the
//! connections between the two break, and the leader stays in office.
//!
//! The follower has to hand the write out again. The leader has to send entries again that the follower holds already,
//! in pieces that end before the commit index: the observer sees how far the follower commits.

use std::time::Duration;

use futures_util::future::{join, join_all, join3};

use super::waiting::{self, Ended};
use crate::client::Client;
use crate::host::Host;
use crate::member::Member;
use crate::net::{LinkFault, Reset};
use crate::run_context::RunContext;
use crate::stream::FaultId;

/// One run in so many has this trial.
const ONE_IN: u64 = 3;

/// The rule.
const RULE: &str = "a write outlives the connection to the leader";

/// Names what is done to the links of the one follower; no fault of a plan has it.
const LOSES: FaultId = FaultId(u32::MAX - 4);

/// The same for the links of the other followers.
const DELAYS: FaultId = FaultId(u32::MAX - 5);

/// Writes at the leader that every follower gets before any is committed.
const WRITES: u32 = 3;

/// Each of the writes fills an append, where appends are no larger than this.
const FILLED_BYTES: u64 = 16 << 10;

/// Time for a few messages and a sync, and short beside an election timeout.
const STEP: Duration = Duration::from_millis(40);

/// Members have connected again after this time. A write before would share the fate of the lost one.
const CONNECTED: Duration = Duration::from_millis(400);

/// Loses what one follower says, in some runs.
pub(super) async fn lose(run: &RunContext, client: &Client, members: &[Member]) {
    let mut stream = run.environment.streams_now().open("converge lost answers", 0, 0);
    let is_whole = members.len() >= 3 && members.len() == run.plan.members as usize;
    if stream.below(ONE_IN) != 0 || !is_whole {
        return;
    }
    let Some(leader) = run.observer.leader() else { return };
    let others: Vec<Member> = members.iter().copied().filter(|it| *it != leader).collect();
    let follower = others[stream.below(others.len() as u64) as usize];
    let (net, from_ns) = (&run.environment.net, run.environment.now_ns());
    let (head, tail) = (Host::Member(leader), Host::Member(follower));
    // A follower connects for its first proposal.
    write(run, client, follower, "first", 0).await;
    run.sleep(STEP).await;
    for other in &others {
        let (id, fault) =
            if *other == follower { (LOSES, LinkFault::Cut) } else { (DELAYS, LinkFault::Clog) };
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
    if let Some(waited_ms) = lost.left_waiting_ms(run, RULE, &later) {
        let reason = format!(
            "the connections of {follower} to {leader} broke under a write; the write has no answer \
             {waited_ms} ms after {follower} answered a later one"
        );
        run.broken(RULE, reason);
    }
    run.ledger.froze(members, from_ns, run.environment.now_ns());
}

/// Puts a value of at least so many bytes, and waits until the cluster has to serve again.
async fn write(run: &RunContext, client: &Client, at: Member, name: &str, bytes: usize) -> Ended {
    let value = format!("lost_answers.{name}{}", ".".repeat(bytes));
    waiting::write(run, client, at, "converge.lost_answers", value).await
}
