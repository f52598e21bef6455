//! Directed test: a follower's acknowledgements and a forwarded write are lost, and its connections are reset.
//!
//! The leader does not change. The follower must forward the write again. The leader must resend entries that the
//! follower already has, in appends that end below the commit index, and the observer checks how far the follower
//! commits.

use super::delayed_write;
use super::prelude::*;

const LOSES: FaultId = FaultId(DirectedTest::LostFollowerMessages.id());

const DELAYS: FaultId = FaultId(DirectedTest::LostFollowerMessages.id() + 1);

/// Number of writes at the leader that reach every follower before any of them commits.
const WRITES: u32 = 3;

/// If the append size limit is at most this, each write is padded to fill one append.
const FILLED_BYTES: u64 = 16 << 10;

/// Time for the members to reconnect. A write sent earlier could be lost as well.
const CONNECTED: Duration = Duration::from_millis(400);

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let run = test.run;
    let client = &*client;
    let leader = test.leader_of_all()?;
    let follower = test.pick(&without(&test.members(), leader))?;
    // Long enough for a few messages and an fsync.
    let step = 2 * STEP + Duration::from_nanos(run.region_trip_ns());
    let (net, from_ns) = (&run.environment.net, run.now_ns());
    let (head, tail) = (Host::Member(leader), Host::Member(follower));
    let write = |at, name: &str, padding: usize| {
        let value = format!("lost_answers.{name}{}", ".".repeat(padding));
        delayed_write::write(run, client, at, put("converge.lost_answers", value))
    };
    // A follower opens its forwarding connection on its first proposal.
    write(follower, "first", 0).await;
    run.sleep(step).await;
    for other in &without(&test.all(), leader) {
        let (id, fault) =
            if *other == follower { (LOSES, LinkFault::Cut) } else { (DELAYS, LinkFault::Clog) };
        net.inject(id, Host::Member(*other), head, fault);
    }
    let bytes = run.spec.limits.append_bytes;
    let bytes = if bytes <= FILLED_BYTES { bytes as usize } else { 0 };
    let waiting =
        join_all((0..WRITES).map(|number| write(leader, &format!("held{number}"), bytes)));
    let breaks = async {
        run.sleep(step).await;
        net.inject(LOSES, head, tail, LinkFault::Cut);
        net.heal(DELAYS);
        // The follower misses this entry, so the leader must probe for the index at which their logs match.
        let missed = write(leader, "missed", 0);
        let heals = async {
            run.sleep(step).await;
            net.reset(LOSES, head, tail, Reset::Both);
            net.heal(LOSES);
            run.sleep(CONNECTED + Duration::from_nanos(3 * run.region_trip_ns())).await;
            write(follower, "later", 0).await
        };
        join(missed, heals).await.1
    };
    let (lost, _, later) = Box::pin(join3(write(follower, "lost", 0), waiting, breaks)).await;
    if let Some(waited_ms) = lost.left_waiting_ms(run, checks::FORWARD_RETRIED, &later) {
        let reason = format!(
            "a write that {follower} forwarded to {leader} before a connection reset still had no \
             response {waited_ms} ms after {follower} completed a later write"
        );
        run.violate(checks::FORWARD_RETRIED, [follower, leader], reason);
    }
    run.exempt_all_since(from_ns);
    Ok(())
}
