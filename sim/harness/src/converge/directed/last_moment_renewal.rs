//! Short leases, renewed at their last moment.
//!
//! Leases are asked for less than the least time. Each is renewed a little later than the one before, around the time at
//! which all run out. Syncs are slow meanwhile, so some renewals come while the end of their lease is in the log. A
//! revocation follows each renewal: the history shows a lease that was renewed and is gone.
//!
//! One more lease is revoked and granted again under its id, for longer. The time of its first life must not end the
//! second. That lease is then renewed several times on one stream.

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

const SLOWS: FaultId = FaultId(DirectedTest::LastMomentRenewal.id());

/// The id of the lease with two lives. The short leases have the next ids, and nobody has the one before.
const TWICE: i64 = 0x1a57_0000;

/// So many short leases: their renewals span the time between two looks of a leader for leases that ran out.
const LEASES: u32 = 10;

/// Between the renewals of two leases.
const STEP_NS: u64 = 60 * MILLISECOND_NS;

/// So many syncs fit into an election timeout: no disk is taken for one that hangs.
const SYNCS_AN_ELECTION: u64 = 6;

pub(super) struct LastMomentRenewal;

impl Script for LastMomentRenewal {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, &attempt.members());
        // etcd `server.go`, `minTTL`.
        let least = (run.plan.cluster.election_ms * 3 / 2).div_ceil(1000);
        if least > LONGEST_TTL / 2 || members.is_empty() {
            return Ok(());
        }
        let member = members[stream.below(members.len() as u64) as usize];
        let steps = Steps { run, client, member, least };
        let again_ns = steps.grant_twice().await;
        let mut short = Vec::new();
        for number in 0..LEASES {
            let id = TWICE + 1 + i64::from(number);
            if steps.grant(id, i64::from(number % 3) - 1).await.is_none() {
                return Ok(());
            }
            short.push((id, client.now_ns() + least * SECOND_NS));
        }
        steps.renew_late(members, &short).await;
        if let Some(again_ns) = again_ns
            && steps.lives_on(again_ns).await
        {
            keep_alive_stream::each(run, client, member, TWICE, TWICE - 1).await;
        }
        steps.call(Request::LeaseRevoke(LeaseRequest { id: TWICE })).await;
        keep_alive_stream::together(run, client, member, TWICE - 1).await;
        Ok(())
    }
}

struct Steps<'a> {
    run: &'a RunContext,
    client: &'a Client,
    member: Member,
    /// The least time of a lease (s).
    least: u64,
}

impl Steps<'_> {
    async fn call(&self, request: Request) -> Called {
        self.client.beside().call(self.member, request, self.run.plan.traffic.deadline_ns).await
    }

    async fn wait_until(&self, at_ns: u64) {
        self.run.sleep(Duration::from_nanos(at_ns.saturating_sub(self.client.now_ns()))).await;
    }

    /// Nothing unless the lease is granted as it should be.
    async fn grant(&self, id: i64, ttl: i64) -> Option<()> {
        let called = self.call(Request::LeaseGrant(LeaseGrantRequest { id, ttl })).await;
        let Response::LeaseGrant(granted) = called.response()? else { return None };
        let (member, given, due) = (self.member, granted.ttl, ttl.max(self.least as i64));
        self.run.looked(checks::LEASE_MIN_TTL);
        if given != due {
            let reason = format!("{member} was asked for {ttl} s, and gave {given} s, not {due} s");
            self.run.broken(checks::LEASE_MIN_TTL, reason);
        }
        (given == due).then_some(())
    }

    /// Answers when the second life was asked for.
    async fn grant_twice(&self) -> Option<u64> {
        self.grant(TWICE, 1).await?;
        self.call(Request::LeaseRevoke(LeaseRequest { id: TWICE })).await.response()?;
        let again_ns = self.client.now_ns();
        self.grant(TWICE, LONGEST_TTL as i64).await.map(|()| again_ns)
    }

    /// Renews each lease some steps after its end, and revokes the lease.
    async fn renew_late(&self, members: &[Member], short: &[(i64, u64)]) {
        let Some(&(_, first_ns)) = short.first() else { return };
        let (run, disks) = (self.run, &self.run.environment.disk);
        self.wait_until(first_ns - STEP_NS).await;
        let from_ns = run.environment.now_ns();
        let least_ns = run.plan.cluster.election_ms * MILLISECOND_NS / SYNCS_AN_ELECTION;
        for member in members {
            disks.inject(SLOWS, *member, DiskFault::SyncsAtLeast { least_ns });
        }
        join_all(short.iter().zip(0..).map(async |(&(id, end_ns), steps)| {
            self.wait_until(end_ns + steps * STEP_NS).await;
            self.call(Request::LeaseKeepAlive(LeaseRequest { id })).await;
            self.call(Request::LeaseRevoke(LeaseRequest { id })).await;
        }))
        .await;
        disks.heal(SLOWS);
        // A sync that has begun stays slow.
        self.wait_until(disks.effect(SLOWS).slow_until_ns).await;
        run.exempt_since(members, from_ns);
    }

    /// Whether the second life is known to last. It has to last well into its time.
    async fn lives_on(&self, again_ns: u64) -> bool {
        let asked = LeaseTimeToLiveRequest { id: TWICE, keys: false };
        let called = self.call(Request::LeaseTimeToLive(asked)).await;
        let Some(Response::LeaseTimeToLive(told)) = called.response() else { return false };
        let passed_s = (self.client.now_ns() - again_ns).div_ceil(SECOND_NS);
        let is_due = passed_s + 2 <= LONGEST_TTL;
        if is_due {
            self.run.looked(checks::LEASE_REGRANT);
        }
        if told.ttl < 0 && is_due {
            let reason = format!("a lease of {LONGEST_TTL} s is gone within {passed_s} s");
            self.run.broken(checks::LEASE_REGRANT, reason);
        }
        told.ttl > 1
    }
}
