//! The Rust blocks of the manual, among the stubs that they need. They are compiled, and never run.
//!
//! A test in `ci/src/manual/` fails if a block differs from its copy here.
#![allow(
    dead_code,
    unreachable_pub,
    clippy::pedantic,
    clippy::print_stdout,
    reason = "the blocks are copied unchanged"
)]

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use mettle::Role;
use tokio::time::{sleep, timeout};

use self::Client as Connection;
use self::start as serve;
use self::start as storage;

const SECOND: Duration = Duration::from_secs(1);

#[rustfmt::skip]
mod notes {
    use std::{fs, io, path::PathBuf, sync::Mutex};

    pub struct Notes(pub Mutex<PathBuf>);

    impl Notes {
        pub fn put(&self, key: u64, value: u64) -> io::Result<()> {
            let directory = self.0.lock().unwrap();
            fs::write(directory.join("new"), value.to_string())?;
            fs::rename(directory.join("new"), directory.join(key.to_string()))
        }

        pub fn get(&self, key: u64) -> io::Result<Option<u64>> {
            match fs::read_to_string(self.0.lock().unwrap().join(key.to_string())) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                text => text?.parse().map(Some).map_err(io::Error::other),
            }
        }
    }
}

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Engine, Error, Node, Sim};

struct Store(notes::Notes);

impl Engine for Store {
    type Model = Map;

    fn open(node: &Node) -> Result<Store, Error> {
        Ok(Store(notes::Notes(node.data_dir().to_owned().into())))
    }

    fn call(&self, op: Op) -> Answer<Reply> {
        match op {
            Op::Put(key, value) => self.0.put(key, value).map(|()| Reply::Done).into(),
            Op::Get(key) => self.0.get(key).map(Reply::Value).into(),
        }
    }
}

fn writes_survive() {
    Sim::engine::<Store>(2).faults("power_loss").seeds(0..20).run();
}

fn synced_put(
    directory: std::sync::MutexGuard<'_, std::path::PathBuf>,
    key: u64,
) -> io::Result<()> {
    fs::File::open(directory.join("new"))?.sync_all()?;
    fs::rename(directory.join("new"), directory.join(key.to_string()))?;
    fs::File::open(&*directory)?.sync_all()
}

struct Client(kv::Client);

impl mettle::Client for Client {
    type Model = Map;

    async fn connect(nodes: &[Node]) -> Result<Client, Error> {
        Ok(Client(kv::Client::connect(nodes[0].addr(4000)).await?))
    }

    async fn call(&mut self, op: Op) -> Answer<Reply> {
        match op {
            Op::Put(key, value) => self.0.put(key, value).await.map(|()| Reply::Done).into(),
            Op::Get(key) => self.0.get(key).await.map(Reply::Value).into(),
        }
    }
}

async fn start(node: Node) -> Result<(), Error> {
    let peers = node.cluster().iter().map(|peer| peer.addr(4000)).collect();
    Ok(kv::serve(node.addr(4000), peers, node.data_dir()).await?)
}

fn three_nodes() {
    Sim::cluster(3, start).clients::<Client>(4).run();
}

#[rustfmt::skip]
fn clusters() {
    Sim::roles([
        Role::new("storage", 3, storage),
        Role::blocking("proxy", 2, proxy),
        Role::new("storage", 1, storage).joins_after(Duration::from_secs(8)),
    ])
    .clients::<Client>(4)
    .run();

    Sim::cluster(3, bank::serve)
        .without_model()
        .setup(async |context| bank::open_accounts(context.nodes()[0].addr(4000), 100).await)
        .script("transfers", async |context| {
            while !context.time_is_up() {
                // A fault may make a transfer fail.
                let _ = timeout(SECOND, bank::transfer(context.nodes()[1].addr(4000))).await;
                sleep(SECOND / 10).await;
            }
            Ok(())
        })
        .final_check(async |context| {
            assert_eq!(bank::total(context.nodes()[2].addr(4000)).await?, 100);
            Ok(())
        })
        .run();

    let redis = |_node| mettle::Command::new("redis-server").args(["--appendonly", "yes", "--protected-mode", "no"]);
    Sim::commands(1, redis).clients::<Connection>(2).faults("power_loss").run();

    Sim::cluster(3, serve).clients::<Client>(5).isolation("snapshot-isolation").run();
}

#[rustfmt::skip]
fn conditions(node: Node, live: &[u64], is_leader: bool, term: u64) {
    // In each node:
    node.publish("live members", live.len());
    node.publish("leads term", is_leader.then_some(term));

    // In the test:
    let mut leaders = BTreeMap::new();
    Sim::cluster(4, start)
        .without_model()
        .invariant("leads term", move |terms: &BTreeMap<u64, Option<u64>>| {
            terms.iter().all(|(id, term)| term.is_none_or(|term| *leaders.entry(term).or_insert(*id) == *id))
        })
        .eventually("live members", |counts: &BTreeMap<u64, usize>| counts.values().all(|n| *n == 4))
        .run();
}

fn check_a_history() -> Result<(), Error> {
    use mettle_checker::{Options, check, history};

    let history = history::read_file("history.ndjson".as_ref(), history::Limits::default())?;
    let report = check(&history, &Options::default());
    println!("{}", report.verdict.name());
    Ok(())
}

fn proxy(_: Node) -> Result<(), Error> {
    Ok(())
}

mod kv {
    use super::*;

    pub struct Client;

    impl Client {
        pub async fn connect(_: SocketAddr) -> io::Result<Client> {
            Ok(Client)
        }

        pub async fn put(&self, _: u64, _: u64) -> io::Result<()> {
            Ok(())
        }

        pub async fn get(&self, _: u64) -> io::Result<Option<u64>> {
            Ok(None)
        }
    }

    pub async fn serve(_: SocketAddr, _: Vec<SocketAddr>, _: &Path) -> io::Result<()> {
        Ok(())
    }
}

mod bank {
    use super::{Error, Node, SocketAddr};

    pub async fn serve(_: Node) -> Result<(), Error> {
        Ok(())
    }

    pub async fn open_accounts(_: SocketAddr, _: u64) -> Result<(), Error> {
        Ok(())
    }

    pub async fn transfer(_: SocketAddr) {}

    pub async fn total(_: SocketAddr) -> Result<u64, Error> {
        Ok(100)
    }
}
