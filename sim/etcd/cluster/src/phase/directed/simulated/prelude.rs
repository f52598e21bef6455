//! The imports, requests and steps that the simulated tests share.

pub(super) use std::time::Duration;

pub(super) use futures_util::future::{join, join_all, join3};
pub(super) use mettle_checker::history::{
    Blob, CompactRequest, DeleteRangeRequest, LeaseGrantRequest, LeaseRequest,
    LeaseTimeToLiveRequest, PutRequest, RangeRequest, Request, RequestOp, Response, TxnRequest,
    WatchCreateRequest,
};
pub(super) use mettle_observe::model::{Impairment, Role};
pub(super) use mettle_scenarios::time::{MILLISECOND, SECOND};
pub(super) use mettle_scenarios::{checks, directed::DirectedTest};
pub(super) use mettle_world::disk::DiskFault;
pub(super) use mettle_world::host::Host;
pub(super) use mettle_world::member::Member;
pub(super) use mettle_world::net::{LinkFault, Reset};
pub(super) use mettle_world::stream::{FaultId, Stream};

pub(super) use crate::client::{Client, WatchOver, WatchSession};
pub(super) use crate::context::RunContext;
pub(super) use crate::generator::build;
pub(super) use crate::phase::attempt::{RETRY_NS, TIMEOUT_NS, is_healthy, put};
pub(super) use crate::phase::directed::test::{Abort, Outcome, Test, require, without};

/// Long enough for a few messages within a region, and much shorter than an election timeout.
pub(super) const STEP: Duration = Duration::from_millis(20);

/// Skips a test whose preparation failed. The later steps of the phase notice a member that keeps failing.
pub(super) const NO_RESPONSE: Abort = Abort::Needs("its preparatory requests to succeed");

pub(super) fn get(key: &str) -> Request {
    Request::Range(build::get(key.into()))
}

pub(super) fn time_to_live(id: i64, keys: bool) -> Request {
    Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys })
}

/// Builds a watch with `hasleader`, which the member ends if it has no leader.
pub(super) fn leader_watch(member: Member, until_ns: u64, deadline_ns: u64) -> WatchSession {
    let request = WatchCreateRequest { key: Blob::from("converge"), ..Default::default() };
    WatchSession { needs_leader: true, ..WatchSession::of(member, request, until_ns, deadline_ns) }
}

/// Sends all requests concurrently, each to its member.
pub(super) fn call_all(
    client: &Client,
    requests: impl Iterator<Item = (Member, Request)>,
    deadline_ns: u64,
) -> impl Future<Output = Vec<()>> {
    join_all(requests.map(|(at, request)| call_one(client.beside(), at, request, deadline_ns)))
}

async fn call_one(mut client: Client, at: Member, request: Request, deadline_ns: u64) {
    client.call(at, request, deadline_ns).await;
}

impl Test<'_> {
    pub(super) fn pause(&self, members: &[Member]) {
        for member in members {
            self.run.cluster.pause(*member, self.fault);
        }
    }

    pub(super) fn resume(&self, members: &[Member]) {
        for member in members {
            self.run.cluster.resume(*member, self.fault);
        }
    }

    /// Kills a member, and starts it again after a short downtime.
    pub(super) async fn crash(&self, member: Member) {
        self.run.cluster.kill(member, self.fault);
        self.run.sleep(Duration::from_millis(300)).await;
        self.run.cluster.release(member, self.fault);
    }

    /// Kills a member if it is running, and starts it again immediately.
    pub(super) fn restart(&self, member: Member) {
        if self.run.cluster.kill(member, self.fault) {
            self.run.cluster.release(member, self.fault);
        }
    }

    /// Resumes a member after `delay`.
    pub(super) async fn resume_after(&self, delay: Duration, member: Member) {
        self.run.sleep(delay).await;
        self.resume(&[member]);
    }

    pub(super) fn break_link(&self, from: Member, to: Member, fault: LinkFault) {
        self.run.environment.net.inject(self.fault, Host::Member(from), Host::Member(to), fault);
    }

    /// Resets the connections between a member and all its peers.
    pub(super) fn reset_links(&self, member: Member) {
        for peer in without(&self.all(), member).into_iter().map(Host::Member) {
            self.run.environment.net.reset(self.fault, Host::Member(member), peer, Reset::Both);
        }
    }

    /// Injects a disk fault, and records its impairments until the test ends.
    pub(super) fn break_disks(&self, members: &[Member], fault: DiskFault) {
        let kinds: &[_] = match fault {
            DiskFault::SyncsAtLeast { .. } => &[Impairment::SlowDisk],
            DiskFault::Full { .. } => &[Impairment::FaultyDisk, Impairment::NoSpace],
            _ => &[Impairment::FaultyDisk],
        };
        for member in members {
            self.run.environment.disk.inject(self.fault, *member, fault);
            self.run.ledger.test_impairs(*member, kinds, self.run.now_ns());
        }
    }

    /// Exempts all members from the availability checks since `from_ns`, and waits until each makes progress.
    pub(super) async fn recover_all(&mut self, client: &mut Client, from_ns: u64) -> Outcome {
        self.run.exempt_all_since(from_ns);
        self.recover(client, self.all()).await
    }
}

impl RunContext {
    pub(super) async fn wait_until(&self, at_ns: u64) {
        self.sleep_ns(at_ns.saturating_sub(self.environment.now_ns())).await;
    }

    /// Returns the time by which the workload's last calls have ended.
    pub(super) fn last_call_ends_ns(&self) -> u64 {
        self.spec.duration_ns + self.spec.traffic.deadline_ns
    }

    /// Returns the time within which a request must end after a fault.
    pub(super) fn response_limit_ns(&self) -> u64 {
        self.spec.service.recovery * self.election_ns() + self.spec.service.pending_ns
    }

    /// Returns the time that regions add to a round trip.
    pub(super) fn region_trip_ns(&self) -> u64 {
        2 * (self.spec.network.longest_latency().base_ns - self.spec.network.latency.base_ns)
    }

    pub(super) fn exempt_all_since(&self, from_ns: u64) {
        self.exempt_since(&self.model().members(), from_ns);
    }

    pub(super) fn is_still_running(&self, member: Member, incarnation: u64) -> bool {
        self.cluster.boot_number(member) == incarnation && self.cluster.running().contains(&member)
    }
}
