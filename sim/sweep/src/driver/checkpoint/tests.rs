//! Tests that a sweep resumes from its own checkpoint file and rejects others.

use super::*;
use crate::Outcome;

fn head(to: u64) -> Header {
    let inputs = BTreeMap::from([("test/x".to_owned(), "0".to_owned())]);
    let schedule = Schedule::new(&[], (0..to).into(), None, Shard::WHOLE);
    Header::new(Identity { inputs, ..Identity::default() }, &schedule, SampleRate::default())
}

fn ended(seed: u64) -> RunRecord {
    RunRecord::new("test/x", seed, Outcome::Error("stuck".to_owned()), "again".to_owned())
}

#[test]
fn a_sweep_resumes_from_its_checkpoint() {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join("checkpoint");
    let (mut keeper, done) = CheckpointWriter::open(&path, &head(5)).unwrap();
    assert!(done.ended.is_empty());
    keeper.keep(&ended(1)).unwrap();
    keeper.keep(&ended(2)).unwrap();
    keeper.stop(Stopped::Hours(0.5)).unwrap();
    drop(keeper);
    let kept = read(&path).unwrap();
    assert_eq!((kept.stopped, kept.wanted()), (Some(Stopped::Hours(0.5)), 2));
    // Simulate a crash in the middle of a line.
    let mut torn = OpenOptions::new().append(true).open(&path).unwrap();
    torn.write_all(b"{\"scenario\":\"test/x\",\"se").unwrap();
    let (mut keeper, done) = CheckpointWriter::open(&path, &head(5)).unwrap();
    assert_eq!(done.ended, [ended(1), ended(2)]);
    keeper.keep(&ended(3)).unwrap();
    let kept = read(&path).unwrap();
    assert_eq!(kept.ended, [ended(1), ended(2), ended(3)]);
    assert_eq!((kept.stopped, kept.wanted()), (None, 5), "the sweep was resumed");
}

#[test]
fn the_file_of_another_sweep_is_refused() {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join("checkpoint");
    drop(CheckpointWriter::open(&path, &head(5)).unwrap());
    let refused = CheckpointWriter::open(&path, &head(6)).unwrap_err();
    assert!(refused.contains("is the checkpoint of a different sweep"), "{refused}");
    let planted = Header { plants: vec!["R2".parse().unwrap()], ..head(5) };
    assert!(CheckpointWriter::open(&path, &planted).is_err(), "planted bugs make it another sweep");
    std::fs::write(&path, "{}\n").unwrap();
    let refused = CheckpointWriter::open(&path, &head(5)).unwrap_err();
    assert!(refused.contains(":1: invalid line in the checkpoint file"), "{refused}");
}

#[test]
fn shards_of_one_sweep_match_across_builds() {
    let share = |number| Header { shard: Shard { number, of: 2 }, ..head(5) };
    let elsewhere = Header { build: "other".to_owned(), ..share(2) };
    assert!(elsewhere.is_shard_of(&share(1)));
    assert!(!head(5).is_shard_of(&share(1)));
    assert!(!Header { to: 6, ..share(2) }.is_shard_of(&share(1)));
}
