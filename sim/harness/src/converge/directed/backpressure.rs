//! Writes are held back, and the leader stays in office: its log is behind, the way to the leader is full, or a handover
//! comes to nothing. Small writes overtake large ones meanwhile.
//!
//! No election and no broken connection makes a member hand the writes out anew. Each write is answered all the same.

use std::time::Duration;

use futures_util::future::{join, join_all, join3};
use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;

use super::delayed_write::{self, Ended};
use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, Script};
use crate::disk::DiskFault;
use crate::host::Host;
use crate::member::Member;
use crate::net::LinkFault;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

const HOLDS: FaultId = FaultId(DirectedTest::WalBackpressure.id());

/// A log is behind when it has done nothing for so many heartbeats.
const BEHIND_BEATS: u32 = 6;

/// A log that is behind takes one write of this size, and not two.
const LARGE_BYTES: usize = 34 << 10;

/// Time for a few messages, and short beside an election timeout.
const STEP: Duration = Duration::from_millis(20);

pub(super) struct WalBackpressure;

impl Script for WalBackpressure {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let Some(steps) = Steps::begin(attempt, client) else { return Ok(()) };
        steps.log_is_behind(&attempt.members()).await;
        end(attempt, steps.from_ns, client).await
    }
}

pub(super) struct OutboxBackpressure;

impl Script for OutboxBackpressure {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let (Some(steps), Some((_, follower))) =
            (Steps::begin(attempt, client), attempt.leader_and_follower())
        else {
            return Ok(());
        };
        steps.way_is_full(follower).await;
        end(attempt, steps.from_ns, client).await
    }
}

pub(super) struct FailedTransfer;

impl Script for FailedTransfer {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let Some(steps) = Steps::begin(attempt, client) else { return Ok(()) };
        let followers: Vec<Member> =
            attempt.members().into_iter().filter(|it| *it != steps.leader).collect();
        steps.handover_fails(followers[0], followers[1]).await;
        end(attempt, steps.from_ns, client).await
    }
}

async fn end(attempt: &mut Attempt<'_>, from_ns: u64, client: &mut Client) -> Result<(), String> {
    let members = attempt.members();
    attempt.run.exempt_since(&members, from_ns);
    attempt.recover(client, members).await
}

struct Steps<'a> {
    run: &'a RunContext,
    client: &'a Client,
    leader: Member,
    from_ns: u64,
}

impl<'a> Steps<'a> {
    fn begin(attempt: &Attempt<'a>, client: &'a Client) -> Option<Steps<'a>> {
        let run = attempt.run;
        Some(Steps {
            run,
            client,
            leader: attempt.leader_of_all()?,
            from_ns: run.environment.now_ns(),
        })
    }

    /// All disks hang for a moment, so nobody could do better than the leader.
    async fn log_is_behind(&self, members: &[Member]) {
        let Steps { run, leader, .. } = *self;
        let beat = Duration::from_millis(run.plan.cluster.heartbeat_ms);
        for member in members {
            run.environment.disk.inject(HOLDS, *member, DiskFault::Stall);
        }
        let behind = BEHIND_BEATS * beat;
        let writes = [
            (Duration::ZERO, 0),
            (behind, LARGE_BYTES),
            (behind + STEP, LARGE_BYTES),
            (behind + 2 * STEP, 0),
        ];
        let goes_on = async {
            run.sleep(behind + 3 * STEP + beat).await;
            run.environment.disk.heal(HOLDS);
        };
        self.judge(leader, &writes, goes_on, "the log was behind").await;
    }

    /// A follower stands still for a moment, and then finds more writes than its outbox takes.
    async fn way_is_full(&self, follower: Member) {
        let run = self.run;
        let bytes = run.plan.limits.outbox_bytes as usize / 2;
        let writes = [bytes, bytes, bytes, 0].map(|bytes| (Duration::ZERO, bytes));
        // Client and follower connect for the first write.
        self.write(follower, "first".to_owned(), 0).await;
        run.cluster.pause(follower, HOLDS);
        let goes_on = async {
            run.sleep(2 * STEP).await;
            run.cluster.resume(follower, HOLDS);
        };
        self.judge(follower, &writes, goes_on, "the way to the leader was full").await;
    }

    /// The leader is told to hand over to a member that does not hear the leader, and gives up after a while.
    async fn handover_fails(&self, heir: Member, follower: Member) {
        let Steps { run, client, leader, .. } = *self;
        let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
        let net = &run.environment.net;
        net.inject(HOLDS, Host::Member(leader), Host::Member(heir), LinkFault::Clog);
        // The heir lacks this entry, so no order to campaign waits on the link.
        self.write(follower, "first".to_owned(), 0).await;
        let writes = [(3 * STEP, 0)];
        let given_up = || run.sleep(Duration::from_nanos(election_ns) + 4 * STEP);
        let at = |member| self.judge(member, &writes, given_up(), "a handover came to nothing");
        let order = client.hand_over(leader, heir, election_ns);
        let _ = Box::pin(join3(order, at(leader), at(follower))).await;
        net.heal(HOLDS);
    }

    /// Writes so many bytes after each of the times, and once more when the obstacle is gone.
    async fn judge(
        &self,
        at: Member,
        writes: &[(Duration, usize)],
        goes_on: impl Future<Output = ()>,
        why: &str,
    ) {
        let run = self.run;
        let held = writes.iter().enumerate().map(|(number, (after, bytes))| async move {
            run.sleep(*after).await;
            self.write(at, number.to_string(), *bytes).await
        });
        let later = async {
            goes_on.await;
            run.sleep(STEP).await;
            self.write(at, "later".to_owned(), 0).await
        };
        let (held, later) = Box::pin(join(join_all(held), later)).await;
        let left = held
            .iter()
            .find_map(|write| write.left_waiting_ms(run, checks::BACKPRESSURE_RELEASED, &later));
        if let Some(waited_ms) = left {
            let reason = format!(
                "{why} under a write at {at}; the write has no answer {waited_ms} ms after {at} \
                 answered a later one"
            );
            run.broken(checks::BACKPRESSURE_RELEASED, reason);
        }
    }

    /// Puts a value of at least so many bytes, and waits until the cluster has to serve again.
    async fn write(&self, at: Member, name: String, bytes: usize) -> Ended {
        let value = format!("held_back.{at}.{name}{}", ".".repeat(bytes));
        delayed_write::write(self.run, self.client, at, "converge.held_back", value).await
    }
}
