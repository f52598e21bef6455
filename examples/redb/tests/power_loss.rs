//! Tests that redb keeps every committed write, and opens again, whenever the power fails.

use mettle::models::map::{Map, Op, Reply};
use mettle::{Answer, Engine, Error, Node, Sim};
use redb_store::Store;

struct Redb(Store);

impl Engine for Redb {
    type Model = Map;

    fn open(node: &Node) -> Result<Redb, Error> {
        Store::open(node.data_dir()).map(Redb)
    }

    fn call(&self, op: Op) -> Answer<Reply> {
        match op {
            Op::Put(key, value) => self.0.put(key, value).map(|()| Reply::Done).into(),
            Op::Get(key) => self.0.get(key).map(Reply::Value).into(),
        }
    }
}

fn redb() -> Sim {
    Sim::engine::<Redb>(2).seeds(0..100)
}

#[test]
fn any_crash() {
    redb().faults("kill, power_loss, torn_write, crash_loop").run();
}

#[test]
fn power_loss_while_the_file_is_resized() {
    redb().scenario("tests/resize.toml").run();
}

#[test]
fn power_loss_during_recovery() {
    redb().scenario("tests/recovery.toml").run();
}

#[test]
fn power_loss_that_tears_the_header() {
    // Few tears fall within the region counts.
    redb().scenario("tests/header.toml").seeds(0..200).run();
}
