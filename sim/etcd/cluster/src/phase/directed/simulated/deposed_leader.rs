//! Directed test: a leader is replaced without learning of it. Its side of the partition must not serve stale reads.
//!
//! The leader and the largest possible minority are partitioned from the rest, except for a one-way link from the
//! leader to its successor. The leader is asked to transfer leadership to an unreachable member, and then to the
//! successor, which wins the election and writes a key. Each member of the minority then gets every form of
//! linearizable read for that key. The test has no check of its own: the history checker finds a stale read.

use super::prelude::*;

/// The key that the successor writes.
const KEY: &str = "converge.deposed";

pub(crate) async fn run(test: &mut Test<'_>, client: &mut Client) -> Outcome {
    test.require_spare_voter()?;
    let run = test.run;
    let leader = test.leader_of_all()?;
    let mut majority = without(&test.voters(), leader);
    let mut minority = vec![leader];
    while minority.len() < test.spare_voters() {
        minority.push(majority.remove(test.stream.below(majority.len() as u64) as usize));
    }
    minority.extend(test.with_role(Role::Replica));
    let (successor, unreached) = (majority[0], majority[1]);
    let (net, from_ns) = (&run.environment.net, run.now_ns());
    let election_ns = run.election_ns();
    // The transfer requires the leader to know that the successor has the whole log.
    client.beside().call(successor, put(KEY, "deposed.before".to_owned()), election_ns).await;
    run.sleep(STEP + Duration::from_nanos(run.region_trip_ns())).await;
    for few in &minority {
        for many in &majority {
            test.break_link(*many, *few, LinkFault::Clog);
            if (*few, *many) != (leader, successor) {
                test.break_link(*few, *many, LinkFault::Clog);
            }
        }
    }
    let hand_over =
        |to: Member| run.check_transfer(leader, to, client.hand_over(leader, to, 3 * election_ns));
    let to_successor = async {
        run.sleep(STEP).await;
        hand_over(successor).await
    };
    let stale_reads = write_and_read(run, client, successor, &minority);
    // Both `MoveLeader` calls fail, because the old leader never learns of the election.
    let _ = Box::pin(join3(hand_over(unreached), to_successor, stale_reads)).await;
    net.heal(test.fault);
    run.exempt_all_since(from_ns);
    test.recover(client, minority).await
}

/// Writes through the successor once it is elected, then reads at every member of the minority.
async fn write_and_read(run: &RunContext, client: &Client, successor: Member, minority: &[Member]) {
    let election_ns = run.election_ns();
    let until_ns = run.now_ns() + election_ns;
    while run.observer.leader() != Some(successor) && run.now_ns() < until_ns {
        run.sleep(STEP).await;
    }
    client.beside().call(successor, put(KEY, "deposed.after".to_owned()), election_ns).await;
    // A read that starts at the instant of the write's response counts as concurrent, and may legally miss it.
    run.sleep(Duration::from_millis(1)).await;
    let serving = minority.iter().filter(|it| run.role_of(**it) != Role::Arbiter);
    let requests = serving.flat_map(|member| reads(KEY).map(|read| (*member, read)));
    call_all(client, requests, election_ns).await;
}

/// Returns a linearizable read of `key` in each form: get, range and read-only transaction.
pub(super) fn reads(key: &str) -> [Request; 7] {
    let get = build::get(key.into());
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
