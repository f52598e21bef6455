//! A leader is deposed and does not know: the largest minority, with the leader, hears nothing of the others.
//!
//! The leader is told to hand over to a member that it cannot reach, and then to the only one that still hears it. The
//! heir wins and writes. Every member of the minority is then asked for that write, in every form of a linearizable
//! read. The trial has no rule of its own: the history shows a stale answer.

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

const PARTS: FaultId = FaultId(DirectedTest::DeposedLeader.id());

/// The key that the heir writes.
const KEY: &str = "converge.deposed";

/// Time for a few messages, and short beside an election timeout.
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
        let (heir, unreached) = (majority[0], majority[1]);
        let (net, from_ns) = (&run.environment.net, run.environment.now_ns());
        let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
        // The heir has to hold the whole log, and the leader has to know that.
        client.beside().call(heir, put(KEY, "deposed.before".to_owned()), election_ns).await;
        run.sleep(STEP).await;
        for few in &minority {
            for many in &majority {
                net.inject(PARTS, Host::Member(*many), Host::Member(*few), LinkFault::Clog);
                if (*few, *many) != (leader, heir) {
                    net.inject(PARTS, Host::Member(*few), Host::Member(*many), LinkFault::Clog);
                }
            }
        }
        let hand_over = |to: Member| {
            run.judge_handover(leader, to, client.hand_over(leader, to, 3 * election_ns))
        };
        let to_the_heir = async {
            run.sleep(STEP).await;
            hand_over(heir).await
        };
        let asks = write_and_read(run, client, heir, &minority);
        // The leader hears of no heir, so both orders fail.
        let _ = Box::pin(join3(hand_over(unreached), to_the_heir, asks)).await;
        net.heal(PARTS);
        run.exempt_since(members, from_ns);
        attempt.recover(client, minority).await
    }
}

/// Writes at the heir as soon as the heir leads, and reads at every member of the minority.
async fn write_and_read(run: &RunContext, client: &Client, heir: Member, minority: &[Member]) {
    let election_ns = run.plan.cluster.election_ms * MILLISECOND_NS;
    let until_ns = run.environment.now_ns() + election_ns;
    while run.observer.leader() != Some(heir) && run.environment.now_ns() < until_ns {
        run.sleep(STEP).await;
    }
    client.beside().call(heir, put(KEY, "deposed.after".to_owned()), election_ns).await;
    // A read that begins in the very instant of the answer counts as concurrent, and may miss the write.
    run.sleep(Duration::from_millis(1)).await;
    let asked = minority.iter().flat_map(|member| reads(KEY).map(|read| (*member, read)));
    ask_all(client, asked, election_ns).await;
}

/// Makes all of these calls at once, each at its member.
pub(super) fn ask_all(
    client: &Client,
    asked: impl Iterator<Item = (Member, Request)>,
    deadline_ns: u64,
) -> impl Future<Output = Vec<()>> {
    join_all(asked.map(|(at, request)| ask(client.beside(), at, request, deadline_ns)))
}

async fn ask(mut client: Client, at: Member, read: Request, deadline_ns: u64) {
    client.call(at, read, deadline_ns).await;
}

/// Every form of a read that no member may answer by itself.
pub(super) fn reads(key: &str) -> [Request; 7] {
    let get = RangeRequest { key: Blob::from(key), ..RangeRequest::default() };
    let range = RangeRequest { range_end: Blob::from(format!("{key}~")), ..get.clone() };
    let op = |serializable| RequestOp::Range(RangeRequest { serializable, ..get.clone() });
    let txn = |success, failure| Request::Txn(TxnRequest { compare: Vec::new(), success, failure });
    [
        Request::Range(get.clone()),
        // The client asks for one of two ranges in a row in pieces.
        Request::Range(range.clone()),
        Request::Range(range),
        txn(vec![op(false)], Vec::new()),
        txn(vec![op(true), op(false)], Vec::new()),
        txn(vec![op(false), op(true)], Vec::new()),
        txn(vec![op(false)], vec![op(true)]),
    ]
}
