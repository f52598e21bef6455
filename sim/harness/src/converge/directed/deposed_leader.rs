//! Directed test: a leader is replaced without learning of it. Its side of the partition must not serve stale reads.
//!
//! The leader and the largest possible minority are partitioned from the rest, except for a one-way link from the
//! leader to its successor. The leader is asked to transfer leadership to an unreachable member, and then to the
//! successor, which wins the election and writes a key. Each member of the minority then gets every form of
//! linearizable read for that key. The test has no check of its own: the history checker finds a stale read.

use std::time::Duration;

use futures_util::future::{join_all, join3};
use mettle_checker::history::{Blob, RangeRequest, Request, RequestOp, TxnRequest};
use mettle_scenarios::directed::DirectedTest;

use crate::client::Client;
use crate::converge::{Attempt, MILLISECOND_NS, Script, put};
use crate::host::Host;
use crate::member::Member;
use crate::net::LinkFault;
use crate::run_context::RunContext;
use crate::stream::{FaultId, Stream};

const PARTITION: FaultId = FaultId(DirectedTest::DeposedLeader.id());

/// The key that the successor writes.
const KEY: &str = "converge.deposed";

/// Long enough for a few messages, and much shorter than an election timeout.
const STEP: Duration = Duration::from_millis(20);

pub(super) struct DeposedLeader;

impl Script for DeposedLeader {
    async fn run(
        attempt: &mut Attempt<'_>,
        client: &mut Client,
        stream: &mut Stream,
    ) -> Result<(), String> {
        let (run, members) = (attempt.run, &attempt.members());
        let Some(leader) = attempt.leader_of_all() else { return Ok(()) };
        let mut majority: Vec<Member> =
            members.iter().copied().filter(|it| *it != leader).collect();
        let mut minority = vec![leader];
        while majority.len() > members.len() / 2 + 1 {
            minority.push(majority.remove(stream.below(majority.len() as u64) as usize));
        }
        let (successor, unreached) = (majority[0], majority[1]);
        let (net, from_ns) = (&run.environment.net, run.environment.now_ns());
        let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
        // The transfer requires the leader to know that the successor has the whole log.
        client.beside().call(successor, put(KEY, "deposed.before".to_owned()), election_ns).await;
        run.sleep(STEP).await;
        for few in &minority {
            for many in &majority {
                net.inject(PARTITION, Host::Member(*many), Host::Member(*few), LinkFault::Clog);
                if (*few, *many) != (leader, successor) {
                    net.inject(PARTITION, Host::Member(*few), Host::Member(*many), LinkFault::Clog);
                }
            }
        }
        let hand_over = |to: Member| {
            run.judge_handover(leader, to, client.hand_over(leader, to, 3 * election_ns))
        };
        let to_successor = async {
            run.sleep(STEP).await;
            hand_over(successor).await
        };
        let stale_reads = write_and_read(run, client, successor, &minority);
        // Both `MoveLeader` calls fail, because the old leader never learns of the election.
        let _ = Box::pin(join3(hand_over(unreached), to_successor, stale_reads)).await;
        net.heal(PARTITION);
        run.exempt_since(members, from_ns);
        attempt.recover(client, minority).await
    }
}

/// Writes through the successor once it is elected, then reads at every member of the minority.
async fn write_and_read(run: &RunContext, client: &Client, successor: Member, minority: &[Member]) {
    let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
    let until_ns = run.environment.now_ns() + election_ns;
    while run.observer.leader() != Some(successor) && run.environment.now_ns() < until_ns {
        run.sleep(STEP).await;
    }
    client.beside().call(successor, put(KEY, "deposed.after".to_owned()), election_ns).await;
    // A read that starts at the instant of the write's response counts as concurrent, and may legally miss it.
    run.sleep(Duration::from_millis(1)).await;
    let requests = minority.iter().flat_map(|member| reads(KEY).map(|read| (*member, read)));
    call_all(client, requests, election_ns).await;
}

/// Sends all requests concurrently, each to its member.
pub(super) fn call_all(
    client: &Client,
    requests: impl Iterator<Item = (Member, Request)>,
    deadline_ns: u64,
) -> impl Future<Output = Vec<()>> {
    join_all(requests.map(|(at, request)| call_one(client.beside(), at, request, deadline_ns)))
}

async fn call_one(mut client: Client, at: Member, read: Request, deadline_ns: u64) {
    client.call(at, read, deadline_ns).await;
}

/// Returns a linearizable read of `key` in each form: get, range and read-only transaction.
pub(super) fn reads(key: &str) -> [Request; 7] {
    let get = RangeRequest { key: Blob::from(key), ..RangeRequest::default() };
    let range = RangeRequest { range_end: Blob::from(format!("{key}~")), ..get.clone() };
    let op = |serializable| RequestOp::Range(RangeRequest { serializable, ..get.clone() });
    let txn = |success, failure| Request::Txn(TxnRequest { compare: Vec::new(), success, failure });
    [
        Request::Range(get.clone()),
        // The range is sent twice, because the client streams every second range request.
        Request::Range(range.clone()),
        Request::Range(range),
        txn(vec![op(false)], Vec::new()),
        txn(vec![op(true), op(false)], Vec::new()),
        txn(vec![op(false), op(true)], Vec::new()),
        txn(vec![op(false)], vec![op(true)]),
    ]
}
