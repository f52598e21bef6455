//! Conversion tests, using the three data directories in `tests/it/versions/057aa02-three.tar.gz`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use mettle_core::apply::apply_batch;
use mettle_core::command::Body;
use mettle_core::consensus::types::{HardState, SnapshotMark};
use mettle_core::identity::Identity;
use mettle_core::mvcc::Store;
use mettle_core::node::membership::members_file::MembersFile;
use mettle_core::node::storage::snapshot::STATE_FILE;
use mettle_core::platform::real;
use mettle_core::wal::{self, Options, Recovered, Wal};

use super::{convert, lock, log, stage, swap};
use crate::fixtures::{entry, put};
use crate::flags::{self, Flags};

const CLUSTER: &str = "--initial-cluster=m1=http://127.0.0.1:25402,m2=http://127.0.0.1:25404,\
                       m3=http://127.0.0.1:25406";
const M1: Identity =
    Identity { cluster_id: 15_424_660_099_888_926_859, member_id: 10_685_171_472_729_219_797 };
/// Every member voted for m2. Entry 37 is in every log, and not known to be committed.
const HARD_STATE: HardState = HardState { term: 1, vote: 7_329_636_916_449_507_190, commit: 36 };
/// The offset of batch 40, which holds entry 37 and ends the log.
const LAST_BATCH: usize = 159_744;

/// A copy of one member's directory.
struct Member {
    root: tempfile::TempDir,
    name: &'static str,
    dir: PathBuf,
}

impl Member {
    fn unpack(name: &'static str) -> Member {
        let root = tempfile::tempdir().unwrap();
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/versions/057aa02-three.tar.gz");
        let tar = Command::new("tar").args(["-xzf", file, "-C"]).arg(root.path()).status();
        assert!(tar.unwrap().success());
        Member { dir: root.path().join(name), name, root }
    }

    fn flags(&self, more: &[&str]) -> Flags {
        let own = [format!("--name={}", self.name), format!("--data-dir={}", self.dir.display())];
        let more = more.iter().map(|flag| (*flag).to_owned());
        flags::read(own.into_iter().chain(more), []).unwrap().flags
    }

    fn convert(&self) -> Result<Option<String>, String> {
        convert(&self.flags(&[CLUSTER]))
    }

    fn segment(&self, number: u64) -> PathBuf {
        log::segment_path(&self.dir.join(wal::DIR), number)
    }

    /// Opens the converted files as the server does at startup.
    fn open(&self) -> (Store, Recovered, Option<MembersFile>) {
        let disk = real::platform(&self.dir).unwrap().disk;
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let identity = runtime.block_on(wal::owner(&*disk)).unwrap().unwrap();
        let opened = Wal::open(disk.clone(), wal::DIR, identity, Options::default());
        let (_, recovered) = runtime.block_on(opened).unwrap();
        let file = disk.state_file(STATE_FILE).unwrap();
        let store = Store::open(file, identity, crate::fixtures::TINY).unwrap();
        (store, recovered, runtime.block_on(MembersFile::read(&*disk)))
    }

    /// Returns the contents of all files except the lock file, by relative path.
    fn files(&self) -> BTreeMap<String, Vec<u8>> {
        let (mut files, mut paths) = (BTreeMap::new(), vec![self.dir.clone()]);
        while let Some(path) = paths.pop() {
            if path.is_dir() {
                paths.extend(fs::read_dir(path).unwrap().map(|file| file.unwrap().path()));
            } else if !path.ends_with("LOCK") {
                let name = path.strip_prefix(&self.dir).unwrap().display().to_string();
                files.insert(name, fs::read(path).unwrap());
            }
        }
        files
    }

    /// Adds segment 2 to m1's WAL, with one batch that compacts the log up to entry `index`.
    fn roll_and_cut(&self, index: u64) {
        let first = fs::read(self.segment(1)).unwrap();
        let prev_crc = &first[LAST_BATCH + 36..LAST_BATCH + 40];
        let numbers = |numbers: [u64; 3]| numbers.map(u64::to_le_bytes).concat();
        let mut header = [&first[..28], &numbers([2, 38, 41])[..], prev_crc].concat();
        let crc = crc32c::crc32c(&header);
        header.extend(crc.to_le_bytes());

        let mark = SnapshotMark { index, term: 1, ..SnapshotMark::default() };
        let record = (Some(HARD_STATE), None::<SnapshotMark>, Some(mark), Vec::<u8>::new());
        let body = postcard::to_stdvec(&record).unwrap();
        let len = (body.len() as u32).to_le_bytes();
        let mut batch = [&b"MBAT"[..], &len[..], &numbers([2, 41, 40])[..], prev_crc].concat();
        let crc = log::checksum(M1, &batch, &body);
        batch.extend(crc.to_le_bytes());
        fs::write(self.segment(2), [header, batch, body].concat()).unwrap();
    }
}

fn edit(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

fn assert_complete(member: &Member) {
    let names: Vec<String> = member.files().into_keys().collect();
    assert_eq!(names, ["members", "state.redb", "wal/0000000000000001.wal"]);
    let (store, log, kept) = member.open();
    assert_eq!(store.identity(), M1);
    assert_eq!((store.applied().index, store.revision(), store.compact_revision()), (36, 32, 10));
    assert_eq!((log.hard_state, log.last_index()), (HARD_STATE, 37));
    let lives: Vec<_> = store.cluster().lives().map(|(_, life)| life).collect();
    assert_eq!(lives, [log.life; 3]);
    assert_eq!(kept.unwrap().founders.len(), 3);
    apply_batch(&store, &log.entries).unwrap();
    assert_eq!(store.revision(), 33);
}

#[test]
fn a_directory_is_converted_once() {
    let member = Member::unpack("m1");
    assert!(member.convert().unwrap().is_some());
    let converted = member.files();
    assert_eq!(member.convert(), Ok(None));
    assert!(member.files() == converted, "the second call changed a file");
    assert_complete(&member);

    fs::remove_dir_all(&member.dir).unwrap();
    assert_eq!(member.convert(), Ok(None));
    assert!(!member.dir.exists());
}

#[test]
fn members_at_different_entries_reach_equal_digests() {
    let members = ["m1", "m2", "m3"].map(Member::unpack);
    let [cut, without_state, in_redb] = &members;
    cut.roll_and_cut(30);
    fs::remove_file(without_state.dir.join(STATE_FILE)).unwrap();
    cut.convert().unwrap();
    without_state.convert().unwrap();
    convert(&in_redb.flags(&[CLUSTER, "--state-redb"])).unwrap();

    let later: Vec<_> = (38..=64).map(|index| entry(index, Body::Put(put("k", "v")))).collect();
    let (mut positions, mut states) = (Vec::new(), Vec::new());
    for member in &members {
        let (store, log, _) = member.open();
        positions.push((log.snapshot.index, store.applied().index));
        apply_batch(&store, &log.entries).unwrap();
        apply_batch(&store, &later).unwrap();
        states.push((store.digest_after(64).unwrap(), store.state_hash().unwrap()));
    }
    assert_eq!(positions, [(30, 36), (0, 0), (0, 36)]);
    assert_eq!(states, [states[0]; 3]);
}

#[test]
fn an_interrupted_conversion_is_redone_or_resumed() {
    let member = Member::unpack("m1");
    let old = member.files();
    stage(&member.dir, &member.flags(&[CLUSTER])).unwrap();
    let staged = member.files();
    assert!(old.iter().all(|(name, bytes)| staged[name] == *bytes), "an old file changed");
    edit(&member.dir.join(swap::STAGED_STATE), |bytes| bytes.truncate(100));
    assert!(member.convert().unwrap().is_some());
    assert_complete(&member);

    // Two old segments are removed, the state file and the new segment are moved, then staging is removed.
    for steps in 0..=5 {
        let member = Member::unpack("m1");
        member.roll_and_cut(30);
        stage(&member.dir, &member.flags(&[CLUSTER])).unwrap();
        swap::commit(&member.dir).unwrap();
        for _ in 0..steps {
            assert!(swap::step(&member.dir).unwrap());
        }
        assert_eq!(
            log::version(&member.dir.join(wal::DIR)),
            Some(0),
            "the marker segment must block every server version"
        );
        assert!(member.convert().unwrap().is_some());
        assert_complete(&member);
    }
}

#[test]
fn a_torn_write_is_left_out() {
    let member = Member::unpack("m1");
    edit(&member.segment(1), |bytes| bytes[LAST_BATCH + 50..].fill(0));
    member.convert().unwrap();
    assert_eq!(member.open().1.last_index(), 36);

    let member = Member::unpack("m1");
    fs::write(member.segment(2), b"METTLELG").unwrap();
    member.convert().unwrap();
    assert_complete(&member);
}

#[test]
fn damaged_files_are_refused_and_stay_unchanged() {
    let refuses = |expected: &str, damage: fn(&Member)| {
        let member = Member::unpack("m1");
        damage(&member);
        let before = member.files();
        let error = member.convert().unwrap_err();
        assert!(error.contains("the old files are unchanged"), "{error}");
        assert!(error.contains(expected), "{error}");
        assert!(member.files() == before, "a file changed: {error}");
    };
    refuses("batch 7,", |member| edit(&member.segment(1), |bytes| bytes[24_576 + 50] ^= 1));
    refuses("invalid segment header", |member| edit(&member.segment(1), |bytes| bytes[8] ^= 2));
    refuses("ends at entry 4", |member| edit(&member.segment(1), |bytes| bytes.truncate(24_576)));
    refuses("the WAL is missing", |member| fs::remove_file(member.segment(1)).unwrap());
    refuses("state.redb: ", |member| {
        edit(&member.dir.join(STATE_FILE), |bytes| bytes[4096..].fill(0));
    });
    refuses("belongs to member", |member| {
        fs::copy(member.root.path().join("m2").join(STATE_FILE), member.dir.join(STATE_FILE))
            .unwrap();
    });
    refuses("begins after entry 30", |member| {
        member.roll_and_cut(30);
        fs::remove_file(member.dir.join(STATE_FILE)).unwrap();
    });
}

#[test]
fn other_flags_change_neither_the_identity_nor_the_members() {
    let member = Member::unpack("m1");
    convert(&member.flags(&[])).unwrap();
    let (store, _, kept) = member.open();
    assert_eq!((store.identity(), kept), (M1, None));
}

#[test]
fn a_directory_in_use_is_not_converted() {
    let member = Member::unpack("m1");
    let held = lock(&member.dir).unwrap();
    assert!(member.convert().unwrap_err().contains("another server uses this directory"));
    held.unlock().unwrap();
    assert!(member.convert().unwrap().is_some());
    lock(&member.dir).expect("the conversion released the lock");
}
