//! Directed test: short leases are renewed just as they expire, under slow fsyncs.
//!
//! The leases request less than the minimum TTL, and are renewed at staggered times around their expiry. The slow
//! fsyncs make some renewals arrive while the expiry is already in the log. Each renewal is followed by a revoke, so
//! the history checker notices if a lease is gone despite a successful renewal.
//!
//! One more lease is revoked and granted again with the same id and a longer TTL. It must not inherit the old deadline.
//! That lease is then used to test keep-alive streams.

use std::time::Duration;

use futures_util::future::join_all;
use mettle_checker::history::{
    LeaseGrantRequest, LeaseRequest, LeaseTimeToLiveRequest, Request, Response,
};
use mettle_scenarios::checks;
use mettle_scenarios::directed::DirectedTest;

use super::keep_alive_stream;
use crate::client::{Called, Client};
use crate::converge::{Attempt, MILLISECOND_NS, Script};
use crate::disk::DiskFault;
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};
use crate::traffic::LONGEST_TTL;

const SECOND_NS: u64 = 1_000 * MILLISECOND_NS;

const FAULT: FaultId = FaultId(DirectedTest::LastMomentRenewal.id());

/// The id of the lease that is granted twice. The short leases use the following ids, and the preceding id is unused.
const REGRANTED: i64 = 0x1a57_0000;

/// Number of short leases. Their renewals span the interval at which the leader scans for expired leases.
const LEASES: u32 = 10;

/// Interval between the renewals of consecutive leases.
const STEP_NS: u64 = 60 * MILLISECOND_NS;

/// Number of slowed fsyncs that fit into an election timeout. It is high enough that no disk counts as stalled.
const SYNCS_AN_ELECTION: u64 = 6;

pub(super) struct LastMomentRenewal;

impl Script for LastMomentRenewal {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, &attempt.members());
        // The minimum TTL, computed like `minTTL` in etcd's `server.go`.
        let least = (run.plan.cluster.election_ms * 3 / 2).div_ceil(1000);
        if least > LONGEST_TTL / 2 || members.is_empty() {
            return Ok(());
        }
        let member = members[stream.below(members.len() as u64) as usize];
        let steps = Steps { run, client, member, least };
        let again_ns = steps.grant_twice().await;
        let mut short = Vec::new();
        for number in 0..LEASES {
            let id = REGRANTED + 1 + i64::from(number);
            if steps.grant(id, i64::from(number % 3) - 1).await.is_none() {
                return Ok(());
            }
            short.push((id, client.now_ns() + least * SECOND_NS));
        }
        steps.renew_late(members, &short).await;
        if let Some(again_ns) = again_ns
            && steps.survives(again_ns).await
        {
            keep_alive_stream::each(run, client, member, REGRANTED, REGRANTED - 1).await;
        }
        steps.call(Request::LeaseRevoke(LeaseRequest { id: REGRANTED })).await;
        keep_alive_stream::together(run, client, member, REGRANTED - 1).await;
        Ok(())
    }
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
        self.client.beside().call(self.member, request, self.run.plan.traffic.deadline_ns).await
    }

    async fn wait_until(&self, at_ns: u64) {
        self.run.sleep(Duration::from_nanos(at_ns.saturating_sub(self.client.now_ns()))).await;
    }

    /// Grants a lease and checks its TTL. Returns `None` if the grant fails or the TTL is wrong.
    async fn grant(&self, id: i64, ttl: i64) -> Option<()> {
        let called = self.call(Request::LeaseGrant(LeaseGrantRequest { id, ttl })).await;
        let Response::LeaseGrant(granted) = called.response()? else { return None };
        let (member, given, due) = (self.member, granted.ttl, ttl.max(self.least as i64));
        self.run.looked(checks::LEASE_MIN_TTL);
        if given != due {
            let reason = format!(
                "{member} granted a TTL of {given} s for a request of {ttl} s, expected {due} s"
            );
            self.run.broken(checks::LEASE_MIN_TTL, reason);
        }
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
    async fn renew_late(&self, members: &[Member], short: &[(i64, u64)]) {
        let Some(&(_, first_ns)) = short.first() else { return };
        let (run, disks) = (self.run, &self.run.environment.disk);
        self.wait_until(first_ns - STEP_NS).await;
        let from_ns = run.environment.now_ns();
        let least_ns = run.plan.cluster.election_ms * MILLISECOND_NS / SYNCS_AN_ELECTION;
        for member in members {
            disks.inject(FAULT, *member, DiskFault::SyncsAtLeast { least_ns });
        }
        join_all(short.iter().zip(0..).map(async |(&(id, end_ns), steps)| {
            self.wait_until(end_ns + steps * STEP_NS).await;
            self.call(Request::LeaseKeepAlive(LeaseRequest { id })).await;
            self.call(Request::LeaseRevoke(LeaseRequest { id })).await;
        }))
        .await;
        disks.heal(FAULT);
        // Healing does not speed up an fsync that is already in progress.
        self.wait_until(disks.effect(FAULT).slow_until_ns).await;
        run.exempt_since(members, from_ns);
    }

    /// Checks that the regranted lease has not expired early. Returns whether more than a second of its TTL remains.
    async fn survives(&self, again_ns: u64) -> bool {
        let query = LeaseTimeToLiveRequest { id: REGRANTED, keys: false };
        let called = self.call(Request::LeaseTimeToLive(query)).await;
        let Some(Response::LeaseTimeToLive(remaining)) = called.response() else { return false };
        let passed_s = (self.client.now_ns() - again_ns).div_ceil(SECOND_NS);
        let is_due = passed_s + 2 <= LONGEST_TTL;
        if is_due {
            self.run.looked(checks::LEASE_REGRANT);
        }
        if remaining.ttl < 0 && is_due {
            let reason = format!(
                "lease {REGRANTED:x} was revoked and granted again for {LONGEST_TTL} s, but expired within {passed_s} s"
            );
            self.run.broken(checks::LEASE_REGRANT, reason);
        }
        remaining.ttl > 1
    }
}
