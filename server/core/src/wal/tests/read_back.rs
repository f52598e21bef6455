//! Tests that read-back verification detects a lost write of a term or vote before it is acknowledged.

use super::*;

/// Returns a WAL in term 1 whose next sync reports success but persists nothing.
fn swallowing(options: Options) -> (MemoryDisk, Wal) {
    let disk = MemoryDisk::default();
    let (mut wal, _) = now(Wal::open(Arc::new(disk.clone()), "wal", IDENTITY, options)).unwrap();
    now(wal.append(&batch(Some(hard(1, 0, 0)), vec![]))).unwrap();
    now(wal.sync()).unwrap();
    disk.swallow_syncs(1);
    (disk, wal)
}

fn is_not_kept(synced: &Result<(), WalError>) -> bool {
    matches!(synced, Err(WalError::Corrupt { damage: Damage::NotKept { .. }, .. }))
}

#[test]
fn a_lost_write_of_a_term_or_vote_poisons_the_log() {
    for promise in [hard(2, 0, 0), hard(1, 3, 0)] {
        let (_, mut wal) = swallowing(Options::default());
        now(wal.append(&batch(Some(promise), vec![]))).unwrap();
        assert!(is_not_kept(&now(wal.sync())), "{promise:?}");
        assert!(matches!(now(wal.sync()), Err(WalError::Poisoned)));
    }
}

#[test]
fn writes_before_a_vote_are_verified_too() {
    let (disk, mut wal) = swallowing(Options { buffer_bytes: 0, ..Options::default() });
    disk.swallow_syncs(0);
    let before = disk.bytes(FIRST);
    now(wal.append(&batch(None, vec![entry(1, 1, "a")]))).unwrap();
    disk.set_bytes(FIRST, before);
    now(wal.append(&batch(Some(hard(2, 3, 0)), vec![]))).unwrap();
    assert!(is_not_kept(&now(wal.sync())));
}

#[test]
fn entries_and_commits_are_read_back_on_request() {
    for reads_back in [false, true] {
        let (_, mut wal) = swallowing(Options { reads_back, ..Options::default() });
        now(wal.append(&batch(Some(hard(1, 0, 1)), vec![entry(1, 1, "a")]))).unwrap();
        assert_eq!(is_not_kept(&now(wal.sync())), reads_back);
    }
}
