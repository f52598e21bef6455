//! Directed tests: writes are delayed by a stalled WAL, a full outbox, or a failed leadership transfer.
//!
//! Small writes can overtake large ones during the delay. There is no election or reconnect that would make a member
//! resubmit its proposals, yet every write must get a response.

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

const FAULT: FaultId = FaultId(DirectedTest::WalBackpressure.id());

/// Heartbeat intervals without WAL progress after which the leader applies backpressure.
const STALLED_HEARTBEATS: u32 = 6;

/// A value size at which one write, but not two, is accepted while the WAL is stalled.
const LARGE_BYTES: usize = 34 << 10;

/// Long enough for a few messages, and much shorter than an election timeout.
const STEP: Duration = Duration::from_millis(20);

pub(super) struct WalBackpressure;

impl Script for WalBackpressure {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let Some(steps) = Steps::begin(attempt, client) else { return Ok(()) };
        steps.stall_wal(&attempt.members()).await;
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
        steps.fill_outbox(follower).await;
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
        steps.fail_transfer(followers[0], followers[1]).await;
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

    /// Briefly stalls all disks under writes. Stalling only the leader's disk would make it step down.
    async fn stall_wal(&self, members: &[Member]) {
        let Steps { run, leader, .. } = *self;
        let beat = Duration::from_millis(run.plan.cluster.heartbeat_ms);
        for member in members {
            run.environment.disk.inject(FAULT, *member, DiskFault::Stall);
        }
        let behind = STALLED_HEARTBEATS * beat;
        let writes = [
            (Duration::ZERO, 0),
            (behind, LARGE_BYTES),
            (behind + STEP, LARGE_BYTES),
            (behind + 2 * STEP, 0),
        ];
        let resumes = async {
            run.sleep(behind + 3 * STEP + beat).await;
            run.environment.disk.heal(FAULT);
        };
        self.check_writes(leader, &writes, resumes, "a stalled WAL").await;
    }

    /// Briefly freezes a follower, so that it resumes to more writes than its outbox can hold.
    async fn fill_outbox(&self, follower: Member) {
        let run = self.run;
        let bytes = run.plan.limits.outbox_bytes as usize / 2;
        let writes = [bytes, bytes, bytes, 0].map(|bytes| (Duration::ZERO, bytes));
        // This write opens the connections from the client to the follower and on to the leader.
        self.write(follower, "first".to_owned(), 0).await;
        run.cluster.pause(follower, FAULT);
        let resumes = async {
            run.sleep(2 * STEP).await;
            run.cluster.resume(follower, FAULT);
        };
        self.check_writes(follower, &writes, resumes, "a full outbox to the leader").await;
    }

    /// Writes while the leader tries to transfer leadership to an unreachable member, until the transfer times out.
    async fn fail_transfer(&self, successor: Member, follower: Member) {
        let Steps { run, client, leader, .. } = *self;
        let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
        let net = &run.environment.net;
        net.inject(FAULT, Host::Member(leader), Host::Member(successor), LinkFault::Clog);
        // The transferee misses this entry, so the leader queues no `TimeoutNow` on the blocked link.
        self.write(follower, "first".to_owned(), 0).await;
        let writes = [(3 * STEP, 0)];
        let given_up = || run.sleep(Duration::from_nanos(election_ns) + 4 * STEP);
        let at =
            |member| self.check_writes(member, &writes, given_up(), "a failed leadership transfer");
        let order = client.hand_over(leader, successor, election_ns);
        let _ = Box::pin(join3(order, at(leader), at(follower))).await;
        net.heal(FAULT);
    }

    /// Sends `writes`, given as (delay, value size), and one more write after `resumes` has ended the backpressure.
    /// Reports a violation if that write completes and an earlier one stays pending.
    async fn check_writes(
        &self,
        at: Member,
        writes: &[(Duration, usize)],
        resumes: impl Future<Output = ()>,
        why: &str,
    ) {
        let run = self.run;
        let held = writes.iter().enumerate().map(|(number, (after, bytes))| async move {
            run.sleep(*after).await;
            self.write(at, number.to_string(), *bytes).await
        });
        let later = async {
            resumes.await;
            run.sleep(STEP).await;
            self.write(at, "later".to_owned(), 0).await
        };
        let (held, later) = Box::pin(join(join_all(held), later)).await;
        let left = held
            .iter()
            .find_map(|write| write.left_waiting_ms(run, checks::BACKPRESSURE_RELEASED, &later));
        if let Some(waited_ms) = left {
            let reason = format!(
                "a write at {at} that was delayed by {why} still had no response {waited_ms} ms \
                 after {at} completed a later write"
            );
            run.broken(checks::BACKPRESSURE_RELEASED, reason);
        }
    }

    /// Puts a value of at least `bytes` bytes, with the timeout of [`delayed_write::write`].
    async fn write(&self, at: Member, name: String, bytes: usize) -> Ended {
        let value = format!("held_back.{at}.{name}{}", ".".repeat(bytes));
        delayed_write::write(self.run, self.client, at, "converge.held_back", value).await
    }
}
