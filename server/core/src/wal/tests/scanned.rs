//! Tests that a read-only `Scan` of the WAL agrees with recovery.

use super::*;

#[test]
fn a_scan_reports_whether_the_log_is_sealed() {
    let (disk, _) = small_log();
    let (mut wal, _) = open(&disk).unwrap();
    let is_sealed = || {
        let mut scan = Scan::default();
        scan.read(1, &disk.bytes(FIRST));
        scan.is_sealed()
    };
    now(wal.append(&batch(None, vec![entry(5, 2, "f")]))).unwrap();
    now(wal.sync()).unwrap();
    assert!(!is_sealed());
    now(wal.seal()).unwrap();
    assert!(is_sealed());
    now(wal.cut(&mark(3, 2))).unwrap();
    now(wal.sync()).unwrap();
    assert!(is_sealed(), "a compaction record must not need a new seal");
}

/// An incremental scan finds the same entries as recovery, across overwrites and segment boundaries.
#[test]
fn a_scan_finds_what_a_restart_finds() {
    let disk = MemoryDisk::default();
    let (mut wal, _) = open_sized(&disk, 3 * 4096).unwrap();
    let mut scan = Scan::default();
    for round in 0..40u64 {
        let term = 1 + round / 7;
        let first = round * 2 + 1 - u64::from(round % 5 == 4);
        now(wal.append(&batch(
            Some(hard(term, 2, 0)),
            vec![
                entry(first, term, "one"),
                entry(first + 1, term, "other"),
                entry(first + 2, term, "last"),
            ],
        )))
        .unwrap();
        now(wal.sync()).unwrap();
        for name in disk.names() {
            let Some(hex) = name.strip_prefix("wal/").and_then(|name| name.strip_suffix(".wal"))
            else {
                continue;
            };
            let number = u64::from_str_radix(hex, 16).unwrap();
            if scan.segment().is_none_or(|segment| number >= segment) {
                scan.read(number, &disk.bytes(&name));
            }
        }
        let (_, recovered) = open_sized(&disk.copy(), 3 * 4096).unwrap();
        assert_eq!(scan.start(), recovered.snapshot.index);
        for entry in &recovered.entries {
            let found = scan.entry(entry.index);
            assert_eq!(found, Some((entry.term, entry.payload.crc())), "round {round}");
        }
        assert_eq!(scan.entry(recovered.last_index() + 1), None);
    }
    assert!(scan.segment() > Some(2), "the test must span several segments");
}
