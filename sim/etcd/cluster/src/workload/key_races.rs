//! The requests of the `hold_window` faults on keys and leases. The history checker verifies the results.

use futures_util::future::{join, join_all};
use mettle_checker::history::{LeaseGrantRequest, LeaseRequest, Request, Response};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;

use super::Workload;
use super::choices::endpoint;
use super::race::{self, Race};
use crate::client::WatchSession;
use crate::context::RunContext;
use crate::generator::leased_key::{DELETES, LeasedKey, READS, WRITES};

const CONFLICTS: &[&str] = &["keys", "expiry"];

pub(super) const WORKLOAD: Workload = Workload {
    is_requested: |run| {
        run.capabilities().reports_events && race::planned(run, CONFLICTS).next().is_some()
    },
    start: |run, tasks| {
        for planned in race::planned(run, CONFLICTS) {
            let (run, planned) = (run.clone(), planned.clone());
            tasks.foreground(async move {
                match race::conflict(&planned) {
                    "keys" => change_key(&run, &planned).await,
                    _ => renew_expired(&run, &planned).await,
                };
            });
        }
    },
};

/// Holds requests for a key and its lease, and meanwhile changes or removes them.
async fn change_key(run: &RunContext, planned: &PlannedFault) -> Option<()> {
    let (mut stream, lead_ns) = (Race::stream(run, planned), run.election_ns() / 2);
    let (id, first) = (1 + stream.below(1 << 62) as i64, endpoint(run, &mut stream));
    let ttl = run.spec.traffic.longest_ttl_s as i64;
    let (race, (key, _)) = Race::begin(run, planned, lead_ns, create(run, first, id, ttl)).await?;
    let mut held: Vec<_> = READS.iter().filter(|_| stream.below(4) > 0).collect();
    // The other windows come after a write, which would itself be the conflict.
    if race.window.name.ends_with("_proposal") || race.window.name == "after_authorization" {
        held.extend(WRITES.iter().chain(DELETES).filter(|_| stream.below(2) == 0));
    }
    let revoke = Request::LeaseRevoke(LeaseRequest { id });
    let conflicting = match stream.below(4) {
        0 => vec![Request::Put(key.put("conflict"))],
        1 => vec![DELETES[0](&key)],
        2 => vec![revoke],
        _ => vec![revoke, grant(id, ttl + 1), Request::Put(key.put("again"))],
    };
    let deadline_ns = run.spec.traffic.deadline_ns;
    let watch = WatchSession::of(race.member, key.watch(), race.until_ns, deadline_ns);
    let mut watcher = run.client_beside(ClientNumber::auxiliary(71));
    let calls = join_all(held.into_iter().map(|it| call(run, race.member, it(&key))));
    race.run(join(calls, watcher.listen(watch, |_| {})), async {
        for request in conflicting {
            call(run, race.other, request).await?;
        }
        Some(())
    })
    .await;
    join_all(READS.iter().map(|it| call(run, race.member, it(&key)))).await;
    Some(())
}

/// Lets a lease run out, and renews it while the leader's expiry is held.
async fn renew_expired(run: &RunContext, planned: &PlannedFault) -> Option<()> {
    let (mut stream, ttl) =
        (Race::stream(run, planned), (3 * run.election_ns() / 2).div_ceil(SECOND));
    let (id, first) = (1 + stream.below(1 << 62) as i64, endpoint(run, &mut stream));
    let prepare = create(run, first, id, ttl as i64);
    let (race, (key, granted_ns)) = Race::begin(run, planned, ttl * SECOND, prepare).await?;
    run.sleep_until(race.until_ns.min(granted_ns + ttl * SECOND)).await;
    let revoke = Request::LeaseRevoke(LeaseRequest { id });
    let requests = match stream.below(4) {
        0 if !race.window.times_out() => vec![revoke, grant(id, ttl as i64)],
        _ => vec![Request::LeaseKeepAlive(LeaseRequest { id })],
    };
    race.run(async {}, async {
        for request in requests {
            call(run, race.other, request).await?;
        }
        Some(())
    })
    .await;
    // Whatever was acknowledged must outlast the held expiry.
    run.sleep_ns(run.election_ns() / 2).await;
    call(run, race.other, Request::Put(key.put("later"))).await.map(drop)
}

fn grant(id: i64, ttl: i64) -> Request {
    Request::LeaseGrant(LeaseGrantRequest { id, ttl })
}

/// Grants a lease and attaches a key. Also returns when the grant was acknowledged (ns).
async fn create(run: &RunContext, member: Member, id: i64, ttl: i64) -> Option<(LeasedKey, u64)> {
    call(run, member, grant(id, ttl)).await?;
    let (key, granted_ns) = (LeasedKey::new("window", id), run.now_ns());
    let revision = call(run, member, Request::Put(key.put("first"))).await?.header()?.revision;
    Some((LeasedKey { revision, ..key }, granted_ns))
}

/// Sends and records a request, unless the traffic has ended.
async fn call(run: &RunContext, member: Member, request: Request) -> Option<Response> {
    (run.now_ns() < run.spec.duration_ns).then_some(())?;
    let mut client = run.client_beside(ClientNumber::auxiliary(71));
    client.call(member, request, run.spec.traffic.deadline_ns).await.response().cloned()
}
