//! After healing, every intact node must serve. In these tests, m3 does not recover from a kill.

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Client, Cluster, Error, Node, Sim};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;

use crate::systems::{Remote, fails, ms, serve, short};

#[derive(Clone, Copy, PartialEq)]
enum Stuck {
    BeforeListen,
    BeforeAccept,
    WithErrors,
}

fn cluster(stuck: Stuck) -> Cluster {
    Sim::cluster(3, move |node| async move {
        if std::fs::create_dir("started").is_ok() {
            return serve(node).await;
        }
        if stuck == Stuck::BeforeListen {
            return std::future::pending().await;
        }
        let listener = TcpListener::bind(node.addr(4000)).await?;
        if stuck == Stuck::BeforeAccept {
            return std::future::pending().await;
        }
        loop {
            // A reply of one byte is an error for the client.
            let _ = listener.accept().await?.0.write_u8(0).await;
        }
    })
}

fn killed(sim: Sim) -> Sim {
    let kill = "{ kind = 'kill', target = 'm3', at = '1s', for = '10ms' }";
    short(sim.keys(2).pace(ms(100)).deadline(ms(300)), 3, kill)
}

#[test]
fn a_node_must_listen_again_unless_it_may_be_a_standby() {
    let sim = killed(cluster(Stuck::BeforeListen).clients::<Remote>(3));
    fails(sim.clone(), "converge", &["m3 does not serve: it has listened on no port", "standbys"]);
    assert!(sim.allow_standbys().try_run().unwrap().to_string().contains("allows standbys"));
}

#[test]
fn a_node_must_reply() {
    let sim = killed(cluster(Stuck::BeforeAccept).clients::<Remote>(3));
    fails(sim, "converge", &["m3 does not serve: Get(0): timed out"]);
}

#[test]
fn a_node_must_succeed_if_all_did_before() {
    let sim = killed(cluster(Stuck::WithErrors).clients::<Remote>(3));
    fails(sim, "converge", &["m3 does not serve: Get(0)"]);
}

/// Sends a read to the next node if the first is slow.
struct Failover(Remote, Remote);

impl Client for Failover {
    type Model = Map;

    async fn connect(nodes: &[Node]) -> Result<Failover, Error> {
        Ok(Failover(Remote::connect(nodes).await?, Remote::connect(&nodes[1..]).await?))
    }

    async fn call(&mut self, op: Op) -> Answer<Reply> {
        match tokio::time::timeout(ms(100), self.0.call(op)).await {
            Ok(answer) => answer,
            Err(_) if matches!(op, Op::Get(_)) => self.1.call(op).await,
            Err(error) => Answer::unknown(error),
        }
    }
}

#[test]
fn a_client_that_fails_over_hides_no_node() {
    let sim = killed(cluster(Stuck::BeforeAccept).clients::<Failover>(3));
    fails(sim, "converge", &["m3 does not serve", "another node answers"]);
}

#[test]
fn the_summary_says_that_no_client_has_tried_the_nodes() {
    let sim = killed(cluster(Stuck::BeforeAccept).without_model().blocking_final_check(|_| Ok(())));
    let summary = sim.try_run().unwrap().to_string();
    assert!(summary.contains("whether every node serves"), "{summary}");
}
