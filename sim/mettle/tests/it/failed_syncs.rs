//! Two logs that go on after a failed sync: one only syncs again, and one also writes again.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::sync::Mutex;
use std::time::Duration;

use mettle::models::log::{Log, Op, Reply};
use mettle::{Answer, Engine, Error, Node, Sim};

use crate::program::failure;

/// Each entry has a sector of its own, and eight share a block.
const RECORD_BYTES: usize = 512;

struct Retrying<const WRITES_AGAIN: bool>(Mutex<(File, Vec<u64>)>);

fn store(file: &File, index: usize, entries: &[u64], writes_again: bool) -> io::Result<()> {
    let record = |entry: &u64| (!entry).to_le_bytes().repeat(RECORD_BYTES / 8);
    let bytes: Vec<u8> = entries.iter().flat_map(record).collect();
    let write = || file.write_all_at(&bytes, (index * RECORD_BYTES) as u64);
    write()?;
    while file.sync_data().is_err() {
        std::thread::sleep(Duration::from_millis(10));
        if writes_again {
            write()?;
        }
    }
    Ok(())
}

impl<const WRITES_AGAIN: bool> Engine for Retrying<WRITES_AGAIN> {
    type Model = Log;

    fn open(node: &Node) -> Result<Self, Error> {
        let mut options = File::options();
        let mut file = options.read(true).write(true).create(true).open("log")?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let words = bytes.as_chunks().0.iter().step_by(RECORD_BYTES / 8);
        let stored = words.map(|word| u64::from_le_bytes(*word)).take_while(|word| *word != 0);
        let entries: Vec<u64> = stored.map(|word| !word).collect();
        store(&file, 0, &entries, true)?;
        File::open(node.data_dir())?.sync_all()?;
        Ok(Retrying(Mutex::new((file, entries))))
    }

    fn call(&self, op: Op) -> Answer<Reply> {
        let (file, entries) = &mut *self.0.lock().unwrap();
        let Op::Append(entry) = op else { return Answer::Ok(Reply::Entries(entries.clone())) };
        let stored = store(file, entries.len(), &[entry], WRITES_AGAIN);
        stored.map(|()| entries.push(entry)).map(|()| Reply::Done).into()
    }
}

fn log<const WRITES_AGAIN: bool>() -> Sim {
    Sim::engine::<Retrying<WRITES_AGAIN>>(1).single_process().shrink_for(Duration::ZERO)
}

/// One of the first syncs fails, and the power fails long after the next append.
fn late_power_loss(cache: &str, writeback: &str) -> String {
    format!(
        "title = 't'\nwhy = 'w'\ncluster.members = 1\ndisk.writeback = '{writeback}'\n\
         [traffic]\nduration = '4s'\npace = '100ms'\n\
         [[fault]]\nkind = 'sync_error'\ncache = '{cache}'\nat = '100ms'\n\
         [[fault]]\nkind = 'power_loss'\nkeep = 'none'\nat = '3s'\nfor = '100ms'"
    )
}

const OPT_INS: [(&str, &str, &str); 2] =
    [("dropped", "auto", "`cache = \"dropped\"`"), ("kept", "sector", "`writeback = \"sector\"`")];

#[test]
fn the_next_write_saves_the_block_of_a_failed_sync() {
    let summary = log::<false>().scenario(&late_power_loss("kept", "auto")).seeds(0..3);
    let summary = summary.try_run().unwrap();
    assert!(summary.effective_faults >= 3 && !summary.to_string().contains("Linux"), "{summary}");
}

#[test]
fn a_failure_names_a_disk_unlike_linux() {
    for (cache, writeback, name) in OPT_INS {
        let found = failure(log::<false>().scenario(&late_power_loss(cache, writeback)));
        assert!(found.check == "linearizability" && found.to_string().contains(name), "{found}");
    }
}

#[test]
fn a_summary_names_a_disk_unlike_linux() {
    for (cache, writeback, name) in OPT_INS {
        let sim = log::<true>().scenario(&late_power_loss(cache, writeback)).seeds(0..2);
        let summary = sim.try_run().unwrap();
        assert!(summary.to_string().contains(name), "{summary}");
    }
}

fn swarm<const WRITES_AGAIN: bool>() -> Sim {
    let sim = log::<WRITES_AGAIN>().faults("sync_error, power_loss");
    sim.duration(Duration::from_secs(5)).pace(Duration::from_millis(50))
}

#[test]
fn a_retried_sync_is_caught() {
    let found = failure(swarm::<false>().seeds(0..30));
    assert!(found.check == "linearizability" && !found.to_string().contains("Linux"), "{found}");
}

#[test]
fn a_retried_write_passes() {
    let summary = swarm::<true>().try_run().unwrap();
    assert!(summary.effective_faults > 5 && !summary.to_string().contains("Linux"), "{summary}");
}
