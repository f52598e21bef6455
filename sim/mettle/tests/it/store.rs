//! The store model, on a table with a journal: correct, and broken in each way that the model must detect.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::marker::PhantomData;
use std::sync::Mutex;

use mettle::models::store::{Durable, Key, Op, Options, Reply, Store, Value};
use mettle::{Answer, Engine, Error, Node, Sim};

use crate::engine_checks::{fails, with_faults};

const SYNCS_EACH_WRITE: u8 = 0;
const SYNCS_AT_FLUSH: u8 = 1;
const NEVER_SYNCS: u8 = 2;
const SPLITS_BATCHES: u8 = 3;
const DOES_NOT_LOG_DELETES: u8 = 4;
const SCAN_SKIPS_A_KEY: u8 = 5;
const SCAN_INCLUDES_ITS_END: u8 = 6;
const FLIPS_A_BIT: u8 = 7;
const DROPS_WRITES: u8 = 8;

struct Small<const NEEDS_FLUSH: bool>;

impl<const NEEDS_FLUSH: bool> Options for Small<NEEDS_FLUSH> {
    const NEEDS_FLUSH: bool = NEEDS_FLUSH;
    const VALUE_BYTES: usize = 2000;
}

type Changes = Vec<(Key, Option<Value>)>;

/// Each record of the journal is one sector, so any of the unsynced ones may be lost.
struct Table<O, const KIND: u8> {
    state: Mutex<(File, BTreeMap<Key, Option<Value>>)>,
    options: PhantomData<O>,
}

impl<O, const KIND: u8> Table<O, KIND> {
    fn apply(&self, op: Op) -> Result<Reply, Error> {
        let (journal, table) = &mut *self.state.lock().unwrap();
        let mut changes: Changes = match op {
            Op::Put(key, value) => vec![(key, Some(value))],
            Op::Delete(key) => vec![(key, None)],
            Op::Batch(changes) => changes,
            Op::Get(key) => {
                let mut bytes = table.get(&key).and_then(|it| it.map(Value::bytes));
                if let Some(byte) = bytes.as_mut().and_then(|it| it.get_mut(700)) {
                    *byte ^= u8::from(KIND == FLIPS_A_BIT);
                }
                return Ok(Reply::value(bytes));
            }
            Op::Scan(first, end) => {
                let entries = table
                    .range(first..=end)
                    .filter(|it| *it.0 < end || KIND == SCAN_INCLUDES_ITS_END);
                let entries =
                    entries.filter_map(|(key, value)| Some((key.bytes(), (*value)?.bytes())));
                return Ok(Reply::entries(entries.skip(usize::from(KIND == SCAN_SKIPS_A_KEY))));
            }
            _ if KIND == NEVER_SYNCS => return Ok(Reply::Done),
            _ => return Ok(journal.sync_data().map(|()| Reply::Done)?),
        };
        if KIND != DROPS_WRITES || changes.len() == 1 {
            table.extend(changes.clone());
        }
        changes.retain(|(_, value)| value.is_some() || KIND != DOES_NOT_LOG_DELETES);
        for part in changes.chunks(if KIND == SPLITS_BATCHES { 1 } else { usize::MAX }) {
            let mut record = serde_json::to_vec(part)?;
            record.resize(512, 0);
            journal.write_all(&record)?;
        }
        if matches!(KIND, SYNCS_EACH_WRITE | DOES_NOT_LOG_DELETES) {
            journal.sync_data()?;
        }
        Ok(Reply::Done)
    }
}

impl<O: Options + Send + Sync, const KIND: u8> Engine for Table<O, KIND> {
    type Model = Store<O>;

    fn open(_: &Node) -> Result<Self, Error> {
        let (journal, mut table) =
            (File::options().append(true).create(true).open("journal")?, BTreeMap::new());
        for record in fs::read("journal")?.chunks(512).filter(|record| record[0] != 0) {
            let len = record.partition_point(|byte| *byte != 0);
            table.extend(serde_json::from_slice::<Changes>(&record[..len])?);
        }
        if KIND == SYNCS_EACH_WRITE {
            journal.sync_data()?;
        }
        File::open(".")?.sync_all()?;
        Ok(Table { state: Mutex::new((journal, table)), options: PhantomData })
    }

    fn call(&self, op: Op) -> Answer<Reply> {
        self.apply(op).into()
    }
}

const CRASHES: &str = "{ kind = 'power_loss', keep = 'subset', after = 'probe:file written', every = '500ms', for = '50ms' }, \
    { kind = 'kill', after = 'probe:file written', at = '250ms', every = '500ms', for = '50ms' }";

fn table<O: Options + Send + Sync, const KIND: u8>(faults: &str) -> Sim {
    Sim::engine::<Table<O, KIND>>(4)
        .single_process()
        .scenario(&with_faults(1, faults).replace("keys = 2", "keys = 6"))
        .seeds(0..1)
}

#[test]
fn a_durable_store_passes() {
    let summary = table::<Small<false>, SYNCS_EACH_WRITE>(CRASHES).try_run().unwrap();
    assert!(summary.restarts > 30 && summary.unknown > 30, "{summary}");
}

#[test]
fn unflushed_writes_may_be_lost() {
    let summary = table::<Small<true>, SYNCS_AT_FLUSH>(CRASHES).try_run().unwrap();
    assert!(summary.effective_faults > 25 && summary.unknown > 30, "{summary}");
}

#[test]
fn the_default_values_are_large() {
    let found =
        fails(table::<Durable, FLIPS_A_BIT>(""), "linearizability", &["differs at byte 700"]);
    let history = fs::read_to_string(found.report.join("history.txt")).unwrap();
    let writes = history.lines().filter(|line| line.ends_with("Done"));
    let lengths = writes.flat_map(|line| line.split('(')).filter_map(|it| it.split_once(" B)"));
    // This run has half as many operations as a default one.
    assert!(lengths.map(|(len, _)| len.parse::<usize>().unwrap()).sum::<usize>() > 32 << 20);
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_durable_store_must_not_wait_for_a_flush() {
    fails(table::<Small<false>, SYNCS_AT_FLUSH>(CRASHES), "linearizability", &["held"]);
}

#[test]
fn a_flush_must_sync() {
    fails(table::<Small<true>, NEVER_SYNCS>(CRASHES), "linearizability", &["held"]);
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_batch_is_lost_as_a_whole() {
    fails(table::<Small<true>, SPLITS_BATCHES>(CRASHES), "linearizability", &["held"]);
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_deleted_key_must_not_return() {
    fails(
        table::<Small<false>, DOES_NOT_LOG_DELETES>(CRASHES),
        "linearizability",
        &["held nothing"],
    );
}

#[test]
fn a_scan_must_be_complete() {
    fails(table::<Small<false>, SCAN_SKIPS_A_KEY>(""), "linearizability", &["it read nothing"]);
}

#[test]
fn a_scan_must_stay_in_its_range() {
    fails(table::<Small<false>, SCAN_INCLUDES_ITS_END>(""), "linearizability", &["does not fit"]);
}

#[test]
fn only_a_crash_may_lose_a_write() {
    fails(table::<Small<true>, DROPS_WRITES>(""), "linearizability", &["held"]);
}
