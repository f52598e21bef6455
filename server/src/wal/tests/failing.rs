//! A disk that fails or is full poisons the log.

use super::*;

#[test]
fn a_failed_sync_poisons_the_log_and_its_pages_are_written_again_at_boot() {
    let disk = MemoryDisk::default();
    let (mut wal, _) = open(&disk).unwrap();
    now(wal.append(&batch(None, vec![entry(1, 1, "doubtful")]))).unwrap();
    disk.fail_syncs(1);
    assert!(matches!(now(wal.sync()), Err(WalError::Io { action: "sync", .. })));
    assert!(matches!(now(wal.sync()), Err(WalError::Poisoned)));
    assert!(matches!(now(wal.append(&batch(None, vec![]))), Err(WalError::Poisoned)));
    // The restarted process finds the batch in the page cache, clean and yet not on the medium.
    let (_, recovered) = open(&disk).unwrap();
    assert_eq!(recovered.entries.len(), 1);
    disk.lose_power(&mut |_| 0);
    assert_eq!(open(&disk).unwrap().1.entries, recovered.entries, "what was heard of stays");
}

#[test]
fn a_full_disk_is_an_error_that_says_so() {
    let disk = MemoryDisk::default();
    let (mut wal, _) = open(&disk).unwrap();
    disk.set_full(true);
    // More than the zeros that wait for the next batch.
    now(wal.append(&batch(None, vec![entry(1, 1, &"x".repeat(10_000))]))).unwrap();
    let expected = expect![
        "log: cannot write wal/0000000000000001.wal: no storage space; the member stops, \
         check the disk and its free space"
    ];
    expected.assert_eq(&now(wal.sync()).err().unwrap().to_string());
    disk.set_full(false);
    assert!(matches!(now(wal.sync()), Err(WalError::Poisoned)));
    assert_eq!(open(&disk).unwrap().1.entries, vec![]);
}
