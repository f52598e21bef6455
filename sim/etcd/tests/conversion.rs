//! Cuts the power at each disk operation of the conversion from format 1, and again during each recovery.
//!
//! The conversion uses `std::fs` instead of the platform, so it runs under the `mettle` crate, which needs a test
//! program of its own.
#![cfg(all(not(madsim), target_os = "linux", target_env = "gnu"))]

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Error, Node, Sim};
use mettle_client::{Client, KeyRange, Options, Outcome, Write};
use mettle_server::platform::real;
use mettle_server::process::runtime;
use mettle_server::{flags, format1, server};

const FIXTURE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../server/tests/it/versions/057aa02-one.tar.gz");
const FILES: [&str; 2] = ["m1/state.redb", "m1/wal/0000000000000001.wal"];

/// The prefix of the keys that the test writes. The fixture has no such key.
const NEW: &str = "new/";

const SCENARIO: &str = "
title = 'A member converts its data directory, and then takes writes'
why = 'An interrupted conversion must lose neither the old keys nor a later write.'
[cluster]
members = 1
[traffic]
duration = '1s'
pace = '200ms'
keys = 2
[floor]
ok_operations = 1";

fn extract(name: &str) -> Vec<u8> {
    let tar = Command::new("tar").args(["-xzOf", FIXTURE, &format!("./{name}")]).output();
    let tar = tar.expect("tar runs");
    assert!(tar.status.success(), "{tar:?}");
    tar.stdout
}

/// Copies the fixture to the node's disk, unless an earlier incarnation has completed that.
fn install(root: &Path, contents: &[Vec<u8>]) -> std::io::Result<()> {
    let (done, sync) = (root.join("installed"), |name| File::open(root.join(name))?.sync_all());
    if !done.exists() {
        fs::create_dir_all(root.join("m1/wal"))?;
        FILES.iter().zip(contents).try_for_each(|(name, it)| fs::write(root.join(name), it))?;
        FILES.into_iter().chain(["m1/wal", "m1", "."]).try_for_each(sync)?;
        File::create(done)?;
    }
    sync(".")
}

fn member(node: &Node) -> Result<(), Error> {
    let arguments = [
        "--name=m1".to_owned(),
        format!("--data-dir={}/m1", node.data_dir().display()),
        // The peer URL determines the member id. A single member never connects to it.
        "--initial-advertise-peer-urls=http://127.0.0.1:25402".to_owned(),
        format!("--listen-peer-urls=http://{}", node.addr(2380)),
        format!("--listen-client-urls=http://{}", node.addr(2379)),
        "--heartbeat-interval=10".to_owned(),
        "--election-timeout=50".to_owned(),
    ];
    let flags = flags::read(arguments, []).expect("the flags are valid").flags;
    format1::convert(&flags)?;
    let serve =
        server::run(flags.config()?, real::platform(&flags.data_dir())?, std::future::pending());
    Ok(runtime::start()?.block_on(serve)?)
}

struct Caller(Client);

impl Caller {
    async fn apply(&self, op: Op) -> Result<Answer<Reply>, Error> {
        let (Op::Put(key, _) | Op::Get(key)) = op;
        let key = format!("{NEW}{key}");
        let found = self.0.get(key.clone()).await?.value;
        let Op::Put(_, value) = op else {
            let value = found.map(|kv| String::from_utf8_lossy(&kv.value).parse()).transpose()?;
            return Ok(Answer::Ok(Reply::Value(value)));
        };
        let write = Write::put(key, value.to_string(), found.map_or(0, |kv| kv.mod_revision));
        Ok(match self.0.write(write).await? {
            Outcome::Applied(_) => Answer::Ok(Reply::Done),
            Outcome::Conflict(_) => Answer::DidNotHappen,
        })
    }

    /// Panics unless the member has the fixture's keys, including the last write, which is only in its WAL.
    async fn check_old_keys(&self) -> Result<(), Error> {
        let mut keys = self.0.list(KeyRange::prefix("")).await?.value;
        keys.retain(|kv| !kv.key.starts_with(NEW.as_bytes()));
        assert_eq!(keys.len(), 11);
        assert_eq!((&keys[1].value[..], keys[1].mod_revision), (&b"only-in-the-log"[..], 33));
        Ok(())
    }
}

impl mettle::Client for Caller {
    type Model = Map;

    async fn connect(nodes: &[Node]) -> Result<Caller, Error> {
        Ok(Caller(Client::new([nodes[0].addr(2379).to_string()], Options::default())?))
    }

    async fn call(&mut self, op: Op) -> Answer<Reply> {
        if self.check_old_keys().await.is_err() {
            return Answer::DidNotHappen;
        }
        self.apply(op).await.unwrap_or_else(Answer::unknown)
    }
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_conversion_survives_every_crash_point() {
    let contents = FILES.map(extract);
    let main = move |node: Node| {
        install(node.data_dir(), &contents)?;
        member(&node)
    };
    let sim = Sim::processes(1, main).clients::<Caller>(1).scenario(SCENARIO);
    // An isolated node could not run `tar`. The member keeps no data in a static.
    sim.single_process().seeds(0..1).crash_points(300).run();
}
