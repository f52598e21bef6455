//! A cluster may fail while it starts and recovers, but not once it is steady. Its first node serves a map from files.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::time::{Duration, Instant};

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Client, Error, Node, Sim};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::engine_checks::{fails, with_faults};

const REFUSED: u64 = u64::MAX;
const FAILED: u64 = u64::MAX - 1;

#[derive(Clone, Copy, PartialEq)]
enum Quirk {
    ElectsSlowly,
    FollowersFail,
    FailsReads,
    Refuses,
    Stalls,
    Exits,
    ForgetsAKey,
}

fn serve(node: &Node, quirk: Quirk) -> Result<(), Error> {
    let (listener, started) = (TcpListener::bind(node.addr(4000))?, Instant::now());
    if quirk == Quirk::ForgetsAKey {
        fs::write("1", "0")?;
    }
    loop {
        let (mut stream, mut request) = (listener.accept()?.0, [[0; 8]; 2]);
        if stream.read_exact(request.as_flattened_mut()).is_err() {
            continue;
        }
        let [key, value] = request.map(u64::from_be_bytes);
        let reply = match (quirk, started.elapsed().as_secs()) {
            (Quirk::FollowersFail, _) if node.id() > 1 => FAILED,
            _ if node.id() > 1 => REFUSED,
            (Quirk::ElectsSlowly, 0..3) => FAILED,
            (Quirk::FailsReads, 7) if value == 0 => FAILED,
            (Quirk::Refuses, 1..9) => REFUSED,
            (Quirk::Exits, 7) => return Ok(()),
            (Quirk::Stalls, 7) => {
                std::mem::forget(stream);
                continue;
            }
            _ if value == 0 => {
                fs::read_to_string(key.to_string()).map_or(Ok(0), |it| it.parse())?
            }
            _ => {
                fs::write("new", value.to_string())?;
                fs::rename("new", key.to_string()).map(|()| 0)?
            }
        };
        // The client may have given up.
        let _ = stream.write_all(&reply.to_be_bytes());
    }
}

struct Requests(Node);

impl Client for Requests {
    type Model = Map;

    async fn connect(nodes: &[Node]) -> Result<Requests, Error> {
        Ok(Requests(nodes[0].clone()))
    }

    async fn call(&mut self, op: Op) -> Answer<Reply> {
        let (key, value) = match op {
            Op::Put(key, value) => (key, value),
            Op::Get(key) => (key, 0),
        };
        let reply = async {
            let mut stream = tokio::net::TcpStream::connect(self.0.addr(4000)).await?;
            stream.write_u128(u128::from(key) << 64 | u128::from(value)).await?;
            stream.read_u64().await
        };
        match reply.await {
            Ok(REFUSED) => Answer::DidNotHappen,
            Ok(FAILED) => Answer::unknown("internal error"),
            Ok(_) if value > 0 => Answer::Ok(Reply::Done),
            read => read.map(|read| Reply::Value((read > 0).then_some(read))).into(),
        }
    }
}

fn cluster(quirk: Quirk, faults: &str) -> Sim {
    Sim::processes(3, move |node| serve(&node, quirk))
        .clients::<Requests>(2)
        .single_process()
        .scenario(&with_faults(3, faults))
        .seeds(0..1)
}

const KILL: &str = "{ kind = 'kill', target = 'm1', at = '4s', for = '100ms' }";

#[test]
fn an_election_may_take_seconds() {
    let sim = cluster(Quirk::ElectsSlowly, KILL);
    let summary = sim.clone().try_run().unwrap();
    assert!(summary.errors > 3 && summary.refused > 3 && summary.waived == 0, "{summary}");
    assert!(summary.to_string().contains("recovering_cluster ×"), "{summary}");
    fails(sim.recover_within(Duration::from_millis(100)), "no_error", &["succeeds"]);
}

#[test]
fn a_client_may_search_for_the_leader() {
    let summary = cluster(Quirk::FollowersFail, "")
        .recover_within(Duration::from_millis(1))
        .try_run()
        .unwrap();
    assert!(summary.errors > 0 && summary.waived == 0, "{summary}");
    assert!(summary.to_string().contains("leader_search ×"), "{summary}");
}

#[test]
fn leader_search_ends_once_the_client_has_found_it() {
    let has_found_it = cluster(Quirk::FailsReads, "").recover_within(Duration::from_millis(1));
    fails(has_found_it, "no_error", &["internal error"]);
}

#[test]
fn a_steady_cluster_must_not_fail() {
    fails(cluster(Quirk::FailsReads, ""), "no_error", &["Get(", "internal error", "no fault"]);
}

#[test]
fn a_single_disk_error_excuses_nothing_while_it_waits_or_long_after() {
    for error in ["kind = 'sync_error', target = 'm2'", "kind = 'write_error', target = 'm1'"] {
        let faults = format!("{{ {error}, files = 'any', at = '0s' }}");
        fails(cluster(Quirk::FailsReads, &faults), "no_error", &["Get(", "internal error"]);
    }
}

#[test]
fn a_steady_cluster_must_not_refuse_everything() {
    fails(cluster(Quirk::Refuses, ""), "no_error", &["did not happen"]);
}

#[test]
fn a_steady_cluster_must_reply() {
    fails(cluster(Quirk::Stalls, ""), "no_hang", &["timed out after 2 s"]);
    let after_a_fault = cluster(Quirk::Stalls, &KILL.replace("m1", "m3"));
    let summary = after_a_fault.recover_within(Duration::from_secs(1)).try_run().unwrap();
    assert!(summary.to_string().contains("stale_connection ×"), "{summary}");
}

fn wiped(quirk: Quirk) -> Sim {
    cluster(quirk, "{ kind = 'wipe', target = 'm3', at = '100ms', for = '100ms' }")
        .recover_within(Duration::from_secs(1))
}

#[test]
fn a_wiped_node_excuses_errors() {
    let summary = wiped(Quirk::FailsReads).try_run().unwrap();
    assert!(summary.to_string().contains("wiped_node ×"), "{summary}");
}

#[test]
fn a_wiped_node_excuses_no_outage() {
    fails(wiped(Quirk::Refuses), "no_error", &["did not happen"]);
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_node_must_not_exit() {
    fails(cluster(Quirk::Exits, ""), "no_exit", &["m1 exited"]);
    let on_another_node = "{ kind = 'kill', target = 'm2', at = '6s', for = '100ms' }";
    fails(cluster(Quirk::Exits, on_another_node), "no_exit", &["m1 exited", "no I/O error"]);
    assert_eq!(cluster(Quirk::Exits, "").allow_exits().try_run().unwrap().waived, 1);
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_loss_is_read_before_it_is_overwritten() {
    for seed in 0..3 {
        fails(
            cluster(Quirk::ForgetsAKey, KILL).seeds(seed..seed + 1),
            "linearizability",
            &["Get(1)"],
        );
    }
}
