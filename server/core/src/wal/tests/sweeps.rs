//! Tests that compaction, segment removal and segment rolls stay off the append path.

use super::*;
use crate::wal::layout::PAGE;

/// Segment size: one page for the header and five for entries.
const SEGMENT_BYTES: u64 = 6 * PAGE as u64;

/// Appends `count` small entries and syncs after each.
fn put(wal: &mut Wal, count: usize) -> Result<(), WalError> {
    for _ in 0..count {
        now(wal.append(&batch(None, vec![entry(wal.last_index() + 1, 1, "v")])))?;
        now(wal.sync())?;
    }
    Ok(())
}

/// Builds a WAL with entries 1 to 10 in two segments, entry 11 in a third, and an unsynced compaction up to index 10.
fn just_cut() -> (MemoryDisk, Wal) {
    let disk = MemoryDisk::default();
    let (mut wal, _) = open_with_spares(&disk, SEGMENT_BYTES, 1).unwrap();
    put(&mut wal, 11).unwrap();
    now(wal.cut(&mark(10, 1))).unwrap();
    (disk, wal)
}

/// Returns the compacted index and the last index that recovery would find after a power loss.
fn found(disk: &MemoryDisk) -> (u64, u64) {
    let disk = disk.copy();
    disk.lose_power(&mut |_| 0);
    let (_, recovered) = open_sized(&disk, SEGMENT_BYTES).unwrap();
    (recovered.snapshot.index, recovered.last_index())
}

#[test]
fn a_compaction_takes_effect_with_the_next_sync_or_seal() {
    for is_idle in [false, true] {
        let (disk, mut wal) = just_cut();
        assert!(wal.sweep(true).unwrap().is_none());
        assert_eq!(found(&disk), (0, 11));
        if is_idle {
            now(wal.seal()).unwrap();
        } else {
            put(&mut wal, 1).unwrap();
        }
        assert_eq!(found(&disk).0, 10);
        assert!(wal.sweep(true).unwrap().is_some());
    }
}

#[test]
fn appends_continue_during_a_sweep_and_reuse_its_spare_only_afterwards() {
    let (disk, mut wal) = just_cut();
    put(&mut wal, 1).unwrap();
    let sweep = wal.sweep(true).unwrap().unwrap();
    assert!(wal.sweep(true).unwrap().is_none(), "only one sweep may run at a time");
    let swept = now(sweep.run());
    put(&mut wal, 5).unwrap();
    let spare = format!("{FIRST}.spare");
    assert!(disk.names().contains(&spare));
    assert_eq!(found(&disk), (10, 17));
    wal.swept(swept).unwrap();
    put(&mut wal, 5).unwrap();
    assert!(!disk.names().contains(&spare));
    assert_eq!(found(&disk), (10, 22));
}

#[test]
fn the_log_outruns_a_sweep_by_two_segments_at_most() {
    let (_, mut wal) = just_cut();
    assert!(wal.sweep(true).unwrap().is_none());
    put(&mut wal, 1).unwrap();
    let sweep = wal.sweep(true).unwrap().unwrap();
    put(&mut wal, 10).unwrap();
    assert!(!wal.outruns_sweeps());
    put(&mut wal, 5).unwrap();
    assert!(wal.outruns_sweeps());
    wal.swept(now(sweep.run())).unwrap();
    assert!(wal.sweep(true).unwrap().is_some());
    assert!(!wal.outruns_sweeps());
}

#[test]
fn a_failed_sweep_poisons_the_log_and_no_roll_trusts_the_directory_meanwhile() {
    for rolls in [false, true] {
        let (disk, mut wal) = just_cut();
        put(&mut wal, 1).unwrap();
        disk.interrupt_after(Some(0));
        let swept = now(wal.sweep(true).unwrap().unwrap().run());
        disk.interrupt_after(None);
        let failed = if rolls { put(&mut wal, 5) } else { wal.swept(swept) };
        assert!(matches!(failed, Err(WalError::Io { action: "sync", .. })), "{failed:?}");
        assert!(matches!(put(&mut wal, 1), Err(WalError::Poisoned)));
        assert_eq!(found(&disk).0, 10);
    }
}

#[test]
fn rolling_ahead_keeps_rolls_out_of_equal_sized_appends() {
    let disk = MemoryDisk::default();
    let (mut wal, _) = open_sized(&disk, 32 * PAGE as u64).unwrap();
    for count in 1..=70 {
        let before = disk.names();
        put(&mut wal, 1).unwrap();
        assert_eq!(disk.names(), before);
        now(wal.roll_ahead()).unwrap();
        // Of a segment's 32 pages, the header takes one and the early roll leaves one unused.
        assert_eq!(disk.names().len(), 1 + count / 30);
    }
    assert_eq!(found(&disk), (0, 70));
}
