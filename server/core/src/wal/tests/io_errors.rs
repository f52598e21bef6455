//! Tests that an I/O error or a full disk poisons the WAL.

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
    // After the restart, the batch is in the page cache and marked clean, but it is not on disk.
    let (_, recovered) = open(&disk).unwrap();
    assert_eq!(recovered.entries.len(), 1);
    disk.lose_power(&mut |_| 0);
    assert_eq!(
        open(&disk).unwrap().1.entries,
        recovered.entries,
        "recovered entries must be durable"
    );
}

#[test]
fn a_full_disk_is_reported_and_poisons_the_log() {
    let disk = MemoryDisk::default();
    let (mut wal, _) = open(&disk).unwrap();
    disk.set_full(true);
    // The entry exceeds the preallocated space, so the file has to grow.
    now(wal.append(&batch(None, vec![entry(1, 1, &"x".repeat(10_000))]))).unwrap();
    let expected = expect![
        "WAL: cannot write wal/0000000000000001.wal: no storage space; the member stops, \
         check the disk and its free space"
    ];
    expected.assert_eq(&now(wal.sync()).err().unwrap().to_string());
    disk.set_full(false);
    assert!(matches!(now(wal.sync()), Err(WalError::Poisoned)));
    assert_eq!(open(&disk).unwrap().1.entries, vec![]);
}
