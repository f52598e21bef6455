//! A map on stock tokio. The first node stores it, and the others forward requests to that node.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Client, Error, Node, Sim};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::program::{error, failure, scenario};

const PORT: u16 = 4000;

/// Sends a key and a value, or 0 to read. Returns the key's value, or 0.
async fn request(stream: &mut TcpStream, key: u64, value: u64) -> io::Result<u64> {
    stream.write_u128(u128::from(key) << 64 | u128::from(value)).await?;
    stream.read_u64().await
}

async fn serve(node: Node, caches: bool) -> Result<(), Error> {
    let (listener, store) =
        (TcpListener::bind(node.addr(PORT)).await?, Arc::new(Mutex::new(BTreeMap::new())));
    tokio::fs::write("started", "yes").await?;
    node.set_leader(node.id() == 1);
    loop {
        let ((mut client, _), node, store) =
            (listener.accept().await?, node.clone(), Arc::clone(&store));
        tokio::spawn(async move {
            while let (Ok(key), Ok(mut value)) = (client.read_u64().await, client.read_u64().await)
            {
                let known = store.lock().unwrap().get(&key).copied();
                if node.id() != 1 && !(caches && value == 0 && known.is_some()) {
                    value =
                        request(&mut TcpStream::connect(("m1", PORT)).await?, key, value).await?;
                } else if value == 0 {
                    value = known.unwrap_or(0);
                }
                store.lock().unwrap().insert(key, value);
                client.write_u64(value).await?;
            }
            io::Result::Ok(())
        });
    }
}

struct Connection(TcpStream);

impl Client for Connection {
    type Model = Map;

    async fn connect(nodes: &[Node]) -> Result<Connection, Error> {
        Ok(Connection(TcpStream::connect(nodes[0].addr(PORT)).await?))
    }

    async fn call(&mut self, op: Op) -> Answer<Reply> {
        match op {
            Op::Put(key, value) => {
                request(&mut self.0, key, value).await.map(|_| Reply::Done).into()
            }
            Op::Get(key) => request(&mut self.0, key, 0)
                .await
                .map(|value| Reply::Value((value > 0).then_some(value)))
                .into(),
        }
    }
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn network_and_clock_faults_are_survived_and_repeat_exactly() {
    let faults = "partition, slow_link, reset, isolate_client, flap, swizzle, loss, bandwidth, connect_hang, pause, suspend, slow_cpu, clock_drift";
    let sim = Sim::cluster(3, |node| serve(node, false)).clients::<Connection>(3).single_process();
    let sim = sim.pace(std::time::Duration::from_millis(250));
    let summary = sim.faults(faults).seeds(0..4).twice().try_run().unwrap();
    assert!(summary.operations > 500 && summary.effective_faults > 4, "{summary}");
}

#[test]
fn a_stale_read_needs_no_fault() {
    let found = failure(
        Sim::cluster(3, |node| serve(node, true))
            .clients::<Connection>(3)
            .single_process()
            .scenario(&scenario(3, "keys = 1")),
    );
    assert!(
        found.check == "linearizability" && found.faults == 0 && found.operations <= 3,
        "{found}"
    );
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_fault_aims_at_the_reported_leader() {
    let fault = "[[fault]]\nkind = 'kill'\ntarget = 'leader'\nat = '8s'";
    let found = failure(
        Sim::cluster(3, |node| serve(node, false))
            .clients::<Connection>(3)
            .single_process()
            .scenario(&scenario(3, fault))
            .shrink_for(std::time::Duration::ZERO),
    );
    assert!(found.runs_before == 0 && found.to_string().contains("kill m1"), "{found}");
}

#[test]
fn faults_that_never_fire_do_not_pass() {
    let fault = "[[fault]]\nkind = 'kill'\nafter = 'probe:sync started'";
    error(
        Sim::cluster(3, |node| serve(node, false))
            .clients::<Connection>(1)
            .single_process()
            .scenario(&scenario(3, fault))
            .seeds(0..2),
        "nothing was tested",
    );
}

#[test]
fn a_test_has_one_system_and_some_seeds() {
    let first =
        Sim::cluster(1, |node| serve(node, false)).clients::<Connection>(1).single_process();
    error(first.seeds(3..3), "the range of seeds is empty");
    error(
        Sim::cluster(1, |node| serve(node, true)).clients::<Connection>(1).single_process(),
        "a test can have only one system",
    );
}
