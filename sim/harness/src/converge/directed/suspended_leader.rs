//! A leader is suspended, and wakes up to questions about what has happened meanwhile.
//!
//! The clock of the leader stands still, so the leader cannot tell that it was away. Its heir revokes a lease and writes a
//! key. Only then is the former leader asked, and it wakes cut off from its peers. The clients of the traffic seldom ask
//! so: they leave a member that does not answer. The trial has no rule of its own: the history shows a stale answer.

use std::time::Duration;

use futures_util::future::join;
use mettle_checker::history::{
    LeaseGrantRequest, LeaseRequest, LeaseTimeToLiveRequest, Request, Response,
};
use mettle_scenarios::directed::DirectedTest;

use super::deposed_leader::{ask_all, reads};
use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, Script, put};
use crate::host::Host;
use crate::member::Member;
use crate::net::LinkFault;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};
use crate::traffic::LONGEST_TTL;

const SUSPENDS: FaultId = FaultId(DirectedTest::SuspendedLeader.id());

/// The key that the heir writes.
const KEY: &str = "converge.woken";

/// Time for a few messages, and short beside an election timeout.
const STEP: Duration = Duration::from_millis(20);

/// The heir is waited for so many election timeouts.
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
        let asked = of_the_lease.into_iter().chain(reads(KEY)).map(|request| (leader, request));
        let wakes = async {
            run.sleep(STEP).await;
            run.cluster.resume(leader, SUSPENDS);
        };
        join(ask_all(client, asked, election_ns), wakes).await;
        net.heal(SUSPENDS);
        run.exempt_since(members, from_ns);
        attempt.recover(client, vec![leader]).await
    }
}

/// A new lease, which the leader has renewed just now.
async fn renewed_lease(client: &mut Client, leader: Member, deadline_ns: u64) -> Option<i64> {
    let grant = Request::LeaseGrant(LeaseGrantRequest { id: 0, ttl: LONGEST_TTL as i64 });
    let called = client.call(leader, grant, deadline_ns).await;
    let Response::LeaseGrant(granted) = called.response()? else { return None };
    let id = granted.id;
    client.call(leader, Request::LeaseKeepAlive(LeaseRequest { id }), deadline_ns).await;
    Some(id)
}

/// Waits for an heir, and has the heir revoke the lease and write the key.
async fn go_on_without(run: &RunContext, client: &mut Client, leader: Member, id: i64) {
    let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
    let until_ns = run.environment.now_ns() + TIMEOUTS * election_ns;
    let heir = || run.observer.leader().filter(|heir| *heir != leader);
    while heir().is_none() && run.environment.now_ns() < until_ns {
        run.sleep(STEP).await;
    }
    let Some(heir) = heir() else { return };
    client.call(heir, Request::LeaseRevoke(LeaseRequest { id }), election_ns).await;
    client.call(heir, put(KEY, "woken.after".to_owned()), election_ns).await;
    // A call that begins in the very instant of the answer counts as concurrent.
    run.sleep(Duration::from_millis(1)).await;
}
