//! Directed test: a leader is suspended, is replaced, and resumes in isolation. It must not serve stale data.
//!
//! Its clock is suspended too, so it cannot detect the gap. The successor revokes a lease and writes a key. Requests
//! for both are then queued at the old leader, which resumes partitioned from its peers. The random workload rarely
//! does this, because its clients move away from an unresponsive member. The test has no check of its own: the history
//! checker finds a stale response.

use std::time::Duration;

use futures_util::future::join;
use mettle_checker::history::{
    LeaseGrantRequest, LeaseRequest, LeaseTimeToLiveRequest, Request, Response,
};
use mettle_scenarios::directed::DirectedTest;

use super::deposed_leader::{call_all, reads};
use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, Script, put};
use crate::host::Host;
use crate::member::Member;
use crate::net::LinkFault;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};
use crate::traffic::LONGEST_TTL;

const SUSPENDS: FaultId = FaultId(DirectedTest::SuspendedLeader.id());

/// The key that the successor writes.
const KEY: &str = "converge.woken";

/// Long enough for a few messages, and much shorter than an election timeout.
const STEP: Duration = Duration::from_millis(20);

/// Maximum wait for a successor, in election timeouts.
const TIMEOUTS: u64 = 5;

pub(super) struct SuspendedLeader;

impl Script for SuspendedLeader {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        _: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, &attempt.members());
        let Some(leader) = attempt.leader_of_all() else { return Ok(()) };
        let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
        let Some(id) = renewed_lease(&mut client.beside(), leader, election_ns).await else {
            return Ok(());
        };
        let (net, host, from_ns) =
            (&run.environment.net, Host::Member(leader), run.environment.now_ns());
        if !run.cluster.suspend(leader, SUSPENDS) {
            return Ok(());
        }
        for peer in members.iter().filter(|member| **member != leader) {
            net.inject(SUSPENDS, host, Host::Member(*peer), LinkFault::Clog);
            net.inject(SUSPENDS, Host::Member(*peer), host, LinkFault::Clog);
        }
        go_on_without(run, &mut client.beside(), leader, id).await;
        let of_the_lease = [
            Request::LeaseKeepAlive(LeaseRequest { id }),
            Request::LeaseTimeToLive(LeaseTimeToLiveRequest { id, keys: false }),
        ];
        let requests = of_the_lease.into_iter().chain(reads(KEY)).map(|request| (leader, request));
        let wakes = async {
            run.sleep(STEP).await;
            run.cluster.resume(leader, SUSPENDS);
        };
        join(call_all(client, requests, election_ns), wakes).await;
        net.heal(SUSPENDS);
        run.exempt_since(members, from_ns);
        attempt.recover(client, vec![leader]).await
    }
}

/// Grants a lease, renews it at the leader, and returns its id.
async fn renewed_lease(client: &mut Client, leader: Member, deadline_ns: u64) -> Option<i64> {
    let grant = Request::LeaseGrant(LeaseGrantRequest { id: 0, ttl: LONGEST_TTL as i64 });
    let called = client.call(leader, grant, deadline_ns).await;
    let Response::LeaseGrant(granted) = called.response()? else { return None };
    let id = granted.id;
    client.call(leader, Request::LeaseKeepAlive(LeaseRequest { id }), deadline_ns).await;
    Some(id)
}

/// Waits for a successor, then revokes the lease and writes the key through it.
async fn go_on_without(run: &RunContext, client: &mut Client, leader: Member, id: i64) {
    let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
    let until_ns = run.environment.now_ns() + TIMEOUTS * election_ns;
    let successor = || run.observer.leader().filter(|successor| *successor != leader);
    while successor().is_none() && run.environment.now_ns() < until_ns {
        run.sleep(STEP).await;
    }
    let Some(successor) = successor() else { return };
    client.call(successor, Request::LeaseRevoke(LeaseRequest { id }), election_ns).await;
    client.call(successor, put(KEY, "woken.after".to_owned()), election_ns).await;
    // A call that starts at the instant of the write's response would count as concurrent with the write.
    run.sleep(Duration::from_millis(1)).await;
}
