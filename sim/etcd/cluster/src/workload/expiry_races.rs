//! Lets leases run out, and sends requests for each one just as the leader proposes its expiry.
//!
//! The window is one commit long, and begins before the proposal, so the request cannot wait for a probe. But the
//! leader scans at a fixed interval, so one expiry predicts the next. The history checker verifies the results.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use futures_util::future::join_all;
use mettle_checker::history::{
    LeaseGrantRequest, LeaseRequest, LeaseTimeToLiveRequest, PutRequest, Request, Response,
};
use mettle_observe::wait::RunEvent;
use mettle_scenarios::checks;
use mettle_scenarios::fault::Trigger;
use mettle_scenarios::kinds::window::LEASE_SCAN_NS;
use mettle_scenarios::time::SECOND;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::stream::Stream;

use super::Workload;
use super::choices::{endpoint, episodes};
use crate::context::RunContext;
use crate::generator::build;

pub(super) const WORKLOAD: Workload = Workload {
    is_requested: |run| run.spec.traffic.weights.edge_cases && run.spec.traffic.weights.lease > 0,
    start: |run, tasks| tasks.foreground(race_all(run.clone())),
};

async fn race_all(run: RunContext) {
    if !run.has_edge_cases() {
        return;
    }
    let scanned_ns = AtomicU64::new(0);
    let observe = async {
        let expiry = RunEvent::Trigger(Trigger::Probe("lease expired".into()));
        while run.observer.wait_for(expiry.clone()).await.is_ok() {
            scanned_ns.store(run.now_ns(), Relaxed);
        }
    };
    let races = episodes(&run, "expiry race", 8).into_iter();
    tokio::select! {
        biased;
        _ = join_all(races.map(|(at_ns, stream)| race(&run, at_ns, stream, &scanned_ns))) => {}
        () = observe => {}
    }
}

/// Runs one lease. `scanned_ns` is the time of the latest known scan.
async fn race(
    run: &RunContext,
    at_ns: u64,
    mut stream: Stream,
    scanned_ns: &AtomicU64,
) -> Option<()> {
    let least_ttl = (3 * run.election_ns() / 2).div_ceil(SECOND);
    if at_ns + least_ttl * SECOND > run.spec.duration_ns {
        return None;
    }
    run.sleep_until(at_ns).await;
    let (id, ttl) = (stream.between(1 << 32, 1 << 62) as i64, stream.below(least_ttl + 1) as i64);
    let member = run
        .observer
        .leader()
        .filter(|_| stream.below(2) == 0)
        .unwrap_or_else(|| endpoint(run, &mut stream));
    let grant = || Request::LeaseGrant(LeaseGrantRequest { id, ttl });
    let revoke = || Request::LeaseRevoke(LeaseRequest { id });
    let renew = || Request::LeaseKeepAlive(LeaseRequest { id });
    let query = || Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: true });
    let put = |step: u8| {
        let put = build::put(format!("k~expiry{step}").into(), format!("{id:x}.{step}").into());
        Request::Put(PutRequest { lease: id, ..put })
    };
    let Response::LeaseGrant(granted) = call(run, member, at_ns, grant()).await? else {
        return None;
    };
    let reason = format!(
        "{member} granted {} s for a requested TTL of {ttl} s; expected {least_ttl} s",
        granted.ttl
    );
    run.verify(checks::GRANTED_TTL, [member], granted.ttl == least_ttl as i64, reason);
    let granted_ns = run.now_ns();
    call(run, member, granted_ns, put(0)).await?;
    let (commit_ns, due_ns) =
        ((run.now_ns() - granted_ns).min(LEASE_SCAN_NS), granted_ns + least_ttl * SECOND);
    run.sleep_until(due_ns - commit_ns).await;
    // The first lease only reveals when the leader scans.
    let known_ns = Some(scanned_ns.load(Relaxed)).filter(|it| *it > 0)?;
    let scan_ns = known_ns + due_ns.saturating_sub(known_ns).next_multiple_of(LEASE_SCAN_NS);
    let requests = match stream.below(8) {
        0..=3 => [revoke(), grant()],
        4 => [renew(), query()],
        5 => [renew(), renew()],
        6 => [put(1), renew()],
        _ => [grant(), renew()],
    };
    let first_ns = scan_ns - commit_ns + stream.below(3 * commit_ns / 2 + 1);
    let times = [first_ns, first_ns + stream.below(commit_ns / 4 + 1)];
    join_all(
        times.into_iter().zip(requests).map(|(at_ns, request)| call(run, member, at_ns, request)),
    )
    .await;
    // Whatever was acknowledged must hold now, and until shortly before its TTL ends.
    call(run, member, scan_ns + commit_ns, put(2)).await?;
    call(run, member, first_ns + least_ttl * SECOND * 3 / 4, query()).await.map(drop)
}

/// Sends and records a request at `at_ns`, unless the traffic has ended by then.
async fn call(run: &RunContext, member: Member, at_ns: u64, request: Request) -> Option<Response> {
    run.sleep_until(at_ns).await;
    if run.now_ns() >= run.spec.duration_ns {
        return None;
    }
    let mut client = run.client_beside(ClientNumber::auxiliary(71));
    client.call(member, request, run.spec.traffic.deadline_ns).await.response().cloned()
}
