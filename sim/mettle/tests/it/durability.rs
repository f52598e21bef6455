//! A log on `std::fs`, tested as an engine: correct, and with three ways to lose acknowledged entries.

use std::fs::File;
use std::io::{Read, Write};
use std::sync::Mutex;
use std::time::Duration;

use mettle::models::log::{Log, Op, Reply};
use mettle::{Answer, Engine, Error, Node, Sim};

use crate::program::failure;

const CORRECT: u8 = 0;
pub(crate) const NEVER_SYNCS: u8 = 1;
const DOES_NOT_AWAIT_ITS_SYNC: u8 = 2;
const DOES_NOT_SYNC_ITS_DIRECTORY: u8 = 3;

/// Each entry is stored with its complement, by which recovery finds and removes a torn tail.
pub(crate) struct FileLog<const BUG: u8>(Mutex<(File, Vec<u64>)>);

fn record(entry: u64) -> u128 {
    u128::from(!entry) << 64 | u128::from(entry)
}

impl<const BUG: u8> Engine for FileLog<BUG> {
    type Model = Log;

    fn open(node: &Node) -> Result<Self, Error> {
        let mut file = File::options()
            .read(true)
            .append(true)
            .create(true)
            .open(node.data_dir().join("log"))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let records = bytes.as_chunks().0.iter().map(|record| u128::from_le_bytes(*record));
        let whole = records.map_while(|read| Some(read as u64).filter(|low| record(*low) == read));
        let entries: Vec<u64> = whole.collect();
        file.set_len((entries.len() * size_of::<u128>()) as u64)?;
        // After a kill, the page cache may hold entries that are not durable.
        file.sync_data()?;
        if BUG != DOES_NOT_SYNC_ITS_DIRECTORY {
            File::open(node.data_dir())?.sync_all()?;
        }
        Ok(FileLog(Mutex::new((file, entries))))
    }

    fn call(&self, op: Op) -> Answer<Reply> {
        let (file, entries) = &mut *self.0.lock().unwrap();
        let Op::Append(entry) = op else { return Answer::Ok(Reply::Entries(entries.clone())) };
        let written = file.write_all(&record(entry).to_le_bytes()).and_then(|()| match BUG {
            NEVER_SYNCS => Ok(()),
            DOES_NOT_AWAIT_ITS_SYNC => {
                file.try_clone().map(|file| drop(std::thread::spawn(move || file.sync_data())))
            }
            _ => file.sync_data(),
        });
        written.map(|()| entries.push(entry)).map(|()| Reply::Done).into()
    }
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_synced_log_survives_the_default_faults() {
    let summary = Sim::engine::<FileLog<CORRECT>>(2).single_process().twice().try_run().unwrap();
    assert!(
        summary.runs == 10 && summary.effective_faults > 10 && summary.syncs > 1000,
        "{summary}"
    );
}

#[test]
fn a_log_that_is_not_synced_is_caught() {
    let found = failure(
        Sim::engine::<FileLog<NEVER_SYNCS>>(2).single_process().faults("power_loss").seeds(0..50),
    );
    assert!(
        found.check == "linearizability" && found.faults == 1 && found.operations < 5,
        "{found}"
    );
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_log_that_acknowledges_during_its_sync_is_caught() {
    let found = failure(
        Sim::engine::<FileLog<DOES_NOT_AWAIT_ITS_SYNC>>(2)
            .single_process()
            .faults("power_loss")
            .seeds(0..50),
    );
    // An earlier outage can remain, if it delays the appends until just before the power loss.
    assert!(
        found.check == "linearizability" && found.faults <= 2 && found.operations < 5,
        "{found}"
    );
}

const BRIEF: &str = "title = 'Brief'\nwhy = 'Few crash points.'\n[cluster]\nmembers = 1\n[traffic]\nduration = '1s'\npace = '100ms'";

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn a_synced_log_survives_every_crash_point() {
    let summary = Sim::engine::<FileLog<CORRECT>>(1)
        .single_process()
        // Entries share sectors, so garbage in one would destroy entries that were synced.
        .powersafe_overwrite()
        .scenario(BRIEF)
        .seeds(0..1)
        .crash_points(50)
        .try_run()
        .unwrap();
    // The second round has two power losses in each run.
    assert!(summary.runs > 50 && summary.faults > summary.runs, "{summary}");
}

#[test]
fn garbage_in_a_shared_sector_destroys_a_synced_entry() {
    let sim = Sim::engine::<FileLog<CORRECT>>(1).single_process().garbage_sectors();
    let found = failure(
        sim.faults("torn_write")
            .duration(Duration::from_secs(2))
            .seeds(0..50)
            .shrink_for(Duration::ZERO),
    );
    assert!(found.to_string().contains("garbage"), "{found}");
}

#[test]
fn crash_points_find_a_directory_that_is_not_synced() {
    let found = failure(
        Sim::engine::<FileLog<DOES_NOT_SYNC_ITS_DIRECTORY>>(1)
            .single_process()
            .powersafe_overwrite()
            .scenario(BRIEF)
            .seeds(0..1)
            .crash_points(50),
    );
    assert!(
        found.check == "linearizability" && found.to_string().contains("crash point m1"),
        "{found}"
    );
}
