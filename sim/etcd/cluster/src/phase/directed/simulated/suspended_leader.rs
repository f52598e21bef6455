//! Directed test: a leader is suspended, is replaced, and resumes in isolation. It must not serve stale data.
//!
//! Its clock is suspended too, so it cannot detect the gap. The successor revokes a lease and writes a key. Requests
//! for both are then queued at the old leader, which resumes partitioned from its peers. The random workload rarely
//! does this, because its clients move away from an unresponsive member. The test has no check of its own: the history
//! checker finds a stale response.

use super::deposed_leader::reads;
use super::prelude::*;
use crate::generator::LONGEST_TTL;

/// The key that the successor writes.
const KEY: &str = "converge.woken";

/// Maximum wait for a successor, in election timeouts.
const TIMEOUTS: u64 = 5;

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    test.require_spare_voter()?;
    let run = test.run;
    let leader = test.leader_of_all()?;
    let election_ns = run.election_ns();
    let grant = Request::LeaseGrant(LeaseGrantRequest { id: 0, ttl: LONGEST_TTL as i64 });
    let mut holder = client.beside();
    let called = holder.call(leader, grant, election_ns).await;
    let Some(Response::LeaseGrant(granted)) = called.response() else { return Err(NO_RESPONSE) };
    let id = granted.id;
    holder.call(leader, Request::LeaseKeepAlive(LeaseRequest { id }), election_ns).await;
    let (net, from_ns) = (&run.environment.net, run.now_ns());
    require(run.cluster.suspend(leader, test.fault), "the leader to be running")?;
    for peer in without(&test.all(), leader) {
        test.break_link(leader, peer, LinkFault::Clog);
        test.break_link(peer, leader, LinkFault::Clog);
    }
    go_on_without(run, &mut client.beside(), leader, id).await;
    let of_the_lease = [Request::LeaseKeepAlive(LeaseRequest { id }), time_to_live(id, false)];
    let requests = of_the_lease.into_iter().chain(reads(KEY)).map(|request| (leader, request));
    join(call_all(client, requests, election_ns), test.resume_after(STEP, leader)).await;
    net.heal(test.fault);
    run.exempt_all_since(from_ns);
    test.recover(client, vec![leader]).await
}

/// Waits for a successor, then revokes the lease and writes the key through it.
async fn go_on_without(run: &RunContext, client: &mut Client, leader: Member, id: i64) {
    let election_ns = run.election_ns();
    let until_ns = run.now_ns() + TIMEOUTS * election_ns;
    let successor =
        || run.observer.leader().filter(|it| *it != leader && run.role_of(*it) == Role::Data);
    while successor().is_none() && run.now_ns() < until_ns {
        run.sleep(STEP).await;
    }
    let Some(successor) = successor() else { return };
    client.call(successor, Request::LeaseRevoke(LeaseRequest { id }), election_ns).await;
    client.call(successor, put(KEY, "woken.after".to_owned()), election_ns).await;
    // A call that starts at the instant of the write's response would count as concurrent with the write.
    run.sleep(Duration::from_millis(1)).await;
}
