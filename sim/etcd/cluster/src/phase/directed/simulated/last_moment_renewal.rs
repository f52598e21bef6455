//! Directed test: short leases are renewed just as they expire, under slow fsyncs.
//!
//! The leases request less than the minimum TTL, and are renewed at staggered times around their expiry. The slow
//! fsyncs make some renewals arrive while the expiry is already in the log. Each renewal is followed by a revoke, so
//! the history checker notices if a lease is gone despite a successful renewal.
//!
//! One more lease is revoked and granted again with the same id and a longer TTL. It must not inherit the old deadline.
//! That lease is then used to test keep-alive streams.

use super::keep_alive_stream;
use super::prelude::*;
use crate::client::Called;
use crate::generator::LONGEST_TTL;

/// The id of the lease that is granted twice. The short leases use the following ids, and the preceding id is unused.
const REGRANTED: i64 = 0x1a57_0000;

/// Number of short leases. Their renewals span the interval at which the leader scans for expired leases.
const LEASES: u32 = 10;

/// Interval between the renewals of consecutive leases.
const STEP_NS: u64 = 60 * MILLISECOND;

/// Number of slowed fsyncs that fit into an election timeout. It is high enough that no disk counts as stalled.
const SYNCS_AN_ELECTION: u64 = 6;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    let run = test.run;
    // The minimum TTL, computed like `minTTL` in etcd's `server.go`.
    let least = (3 * run.election_ns() / 2).div_ceil(SECOND);
    require(least <= LONGEST_TTL / 2, "an election timeout that allows short leases")?;
    let member = test.pick(&test.members())?;
    let steps = Steps { run, client, member, least };
    let again_ns = steps.grant_twice().await;
    let mut short = Vec::new();
    for number in 0..LEASES {
        let id = REGRANTED + 1 + i64::from(number);
        steps.grant(id, i64::from(number % 3) - 1).await.ok_or(NO_RESPONSE)?;
        short.push((id, client.now_ns() + least * SECOND));
    }
    steps.renew_late(test, &short).await;
    if let Some(again_ns) = again_ns
        && steps.survives(again_ns).await
    {
        keep_alive_stream::each(run, client, member, REGRANTED, REGRANTED - 1).await;
    }
    steps.call(Request::LeaseRevoke(LeaseRequest { id: REGRANTED })).await;
    keep_alive_stream::together(run, client, member, REGRANTED - 1).await;
    Ok(())
}

struct Steps<'a> {
    run: &'a RunContext,
    client: &'a Client,
    member: Member,
    /// The minimum TTL, in seconds.
    least: u64,
}

impl Steps<'_> {
    async fn call(&self, request: Request) -> Called {
        self.client.beside().call(self.member, request, self.run.spec.traffic.deadline_ns).await
    }

    /// Grants a lease and checks its TTL. Returns `None` if the grant fails or the TTL is wrong.
    async fn grant(&self, id: i64, ttl: i64) -> Option<()> {
        let called = self.call(Request::LeaseGrant(LeaseGrantRequest { id, ttl })).await;
        let Response::LeaseGrant(granted) = called.response()? else { return None };
        let (member, given, due) = (self.member, granted.ttl, ttl.max(self.least as i64));
        let reason = format!(
            "{member} granted a TTL of {given} s for a request of {ttl} s, expected {due} s"
        );
        self.run.verify(checks::LEASE_MIN_TTL, [member], given == due, reason);
        (given == due).then_some(())
    }

    /// Grants, revokes and again grants lease `REGRANTED`. Returns the time at which the second grant was sent.
    async fn grant_twice(&self) -> Option<u64> {
        self.grant(REGRANTED, 1).await?;
        self.call(Request::LeaseRevoke(LeaseRequest { id: REGRANTED })).await.response()?;
        let again_ns = self.client.now_ns();
        self.grant(REGRANTED, LONGEST_TTL as i64).await.map(|()| again_ns)
    }

    /// Renews the n-th lease n steps after its expiry time, and then revokes it.
    async fn renew_late(&self, test: &Test<'_>, short: &[(i64, u64)]) {
        let Some(&(_, first_ns)) = short.first() else { return };
        let (run, disks) = (self.run, &self.run.environment.disk);
        run.wait_until(first_ns - STEP_NS).await;
        let from_ns = run.now_ns();
        let least_ns = run.election_ns() / SYNCS_AN_ELECTION;
        test.break_disks(&test.all(), DiskFault::SyncsAtLeast { least_ns });
        join_all(short.iter().zip(0..).map(async |(&(id, end_ns), steps)| {
            run.wait_until(end_ns + steps * STEP_NS).await;
            self.call(Request::LeaseKeepAlive(LeaseRequest { id })).await;
            self.call(Request::LeaseRevoke(LeaseRequest { id })).await;
        }))
        .await;
        disks.heal(test.fault);
        // Healing does not speed up an fsync that is already in progress.
        run.wait_until(disks.effect(test.fault).slow_until_ns).await;
        run.exempt_all_since(from_ns);
    }

    /// Checks that the regranted lease has not expired early. Returns whether more than a second of its TTL remains.
    async fn survives(&self, again_ns: u64) -> bool {
        let called = self.call(time_to_live(REGRANTED, false)).await;
        let Some(Response::LeaseTimeToLive(remaining)) = called.response() else { return false };
        let passed_s = (self.client.now_ns() - again_ns).div_ceil(SECOND);
        if passed_s + 2 <= LONGEST_TTL {
            let reason = format!(
                "lease {REGRANTED:x} was revoked and granted again for {LONGEST_TTL} s, but expired within {passed_s} s"
            );
            self.run.verify(checks::LEASE_REGRANT, [], remaining.ttl >= 0, reason);
        }
        remaining.ttl > 1
    }
}
