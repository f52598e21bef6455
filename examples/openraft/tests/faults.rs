//! Tests that the store is linearizable and recovers, under partitions, crashes and power losses.

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Error, Node, Sim};
use openraft_kv::{CallError, Server};

const PORT: u16 = 4000;

struct Client(openraft_kv::Client);

impl mettle::Client for Client {
    type Model = Map;

    async fn connect(nodes: &[Node]) -> Result<Client, Error> {
        Ok(Client(openraft_kv::Client::new(nodes.iter().map(|node| node.addr(PORT)))))
    }

    async fn call(&mut self, op: Op) -> Answer<Reply> {
        let result = match op {
            Op::Put(key, value) => self.0.put(key, value).await.map(|()| Reply::Done),
            Op::Get(key) => self.0.get(key).await.map(Reply::Value),
        };
        match result {
            Ok(reply) => Answer::Ok(reply),
            Err(CallError::NoLeader) => Answer::DidNotHappen,
            Err(CallError::Failed(status)) => Answer::unknown(status),
        }
    }
}

async fn start(node: Node) -> Result<(), Error> {
    let members = node.cluster().iter().map(|member| (member.id(), member.addr(PORT))).collect();
    let server = Server::start(node.id(), members, node.data_dir()).await?;
    // Optional: lets faults aim at the leader, and checks that every node catches up.
    let report = |is_leader, applied| {
        node.set_leader(is_leader);
        node.set_applied(applied);
    };
    tokio::try_join!(server.clone().serve(node.addr(PORT)), server.watch(report)).map(drop)
}

fn cluster(nodes: u32) -> Sim {
    Sim::cluster(nodes, start).clients::<Client>(4).seeds(0..100)
}

#[test]
fn three_nodes() {
    cluster(3).known("tests/known.toml").run();
}

#[test]
fn an_idle_leader_repairs_a_follower() {
    cluster(3).scenario("tests/idle.toml").run();
}
