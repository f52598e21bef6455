//! Tests that recovery truncates a torn tail and rejects all other corruption.

use super::*;

/// Returns the offsets to test: every byte of a header or batch, and a sample of the zero padding.
fn places(bytes: &[u8]) -> impl Iterator<Item = usize> {
    let mut used = vec![false; bytes.len()];
    used[..SEGMENT_HEADER_LEN].fill(true);
    let mut at = SEGMENT_HEADER_LEN;
    while at < bytes.len() {
        match decode_batch(&bytes[at..], Stamp::plain(IDENTITY)) {
            Some(batch) => {
                used[at..at + batch.len()].fill(true);
                at += batch.len();
            }
            None => at = next_page(at as u64) as usize,
        }
    }
    (0..bytes.len()).filter(move |at| used[*at] || at % 64 < 2)
}

#[test]
fn truncation_at_any_byte_recovers_the_preceding_batches() {
    let (disk, states) = small_log();
    let bytes = disk.bytes(FIRST);
    let ends = batches(&bytes);
    for len in places(&bytes).chain([bytes.len()]) {
        let disk = disk.copy();
        disk.set_bytes(FIRST, bytes[..len].to_vec());
        let (mut wal, recovered) = open(&disk).unwrap();
        let whole = ends.iter().filter(|(end, _)| *end <= len).count();
        let expected = &states[whole.saturating_sub(1)];
        assert_eq!(recovered.entries, expected.entries, "truncated at byte {len}");
        assert_eq!(recovered.hard_state, expected.hard_state, "truncated at byte {len}");
        assert_eq!(recovered.life, expected.life, "truncated at byte {len}");
        assert_eq!(recovered.is_fresh(), whole < 2, "truncated at byte {len}");
        // The recovered WAL must accept further appends.
        let next = entry(recovered.last_index() + 1, 9, "next");
        now(wal.append(&batch(None, vec![next.clone()]))).unwrap();
        now(wal.sync()).unwrap();
        assert_eq!(open(&disk).unwrap().1.entries.last(), Some(&next), "truncated at byte {len}");
    }
}

#[test]
fn every_bit_flip_in_known_durable_data_is_rejected() {
    let (disk, states) = small_log();
    let bytes = disk.bytes(FIRST);
    let ends = batches(&bytes);
    let proven = ends.iter().map(|(_, durable_to)| *durable_to as usize).max().unwrap();
    let (mut refused, mut cut) = (0, 0);
    for at in places(&bytes) {
        for mask in [0x01, 0x80, 0xff] {
            let disk = disk.copy();
            let mut damaged = bytes.clone();
            damaged[at] ^= mask;
            let mut scan = Scan::default();
            scan.read(1, &damaged);
            let shows_damage = scan.is_damaged(1, &damaged);
            disk.set_bytes(FIRST, damaged);
            let opened = open(&disk);
            let is_seen = opened.is_err() && at >= SEGMENT_HEADER_LEN;
            assert_eq!(
                shows_damage, is_seen,
                "scan and recovery disagree on a bit flip at byte {at}"
            );
            match opened {
                Ok((_, recovered)) => {
                    let whole = ends.iter().filter(|(end, _)| *end <= at).count();
                    assert!(whole >= proven, "bit flip at byte {at} silently lost a durable batch");
                    assert_eq!(recovered.entries, states[whole - 1].entries);
                    assert_eq!(recovered.hard_state, states[whole - 1].hard_state);
                    cut += 1;
                }
                Err(WalError::Corrupt { .. } | WalError::WrongVersion { .. }) => refused += 1,
                Err(other) => panic!("unexpected error for a bit flip at byte {at}: {other}"),
            }
        }
    }
    assert!(
        refused > 3 * SEGMENT_HEADER_LEN && cut > 0,
        "{refused} flips rejected, {cut} truncated"
    );
}

#[test]
fn a_sealed_log_rejects_every_bit_flip_before_the_seal() {
    let (disk, _) = small_log();
    let (mut wal, _) = open(&disk).unwrap();
    let before = batches(&disk.bytes(FIRST)).last().unwrap().0;
    now(wal.seal()).unwrap();
    let sealed = disk.bytes(FIRST);
    now(wal.seal()).unwrap();
    assert_eq!(disk.bytes(FIRST), sealed, "sealing a sealed WAL must not write");
    for at in places(&sealed[..before]) {
        let disk = disk.copy();
        let mut damaged = sealed.clone();
        damaged[at] ^= 0x10;
        disk.set_bytes(FIRST, damaged);
        assert!(open(&disk).is_err(), "bit flip at byte {at} was not detected");
    }
}

#[test]
fn damage_names_segment_offset_and_remedy() {
    let (disk, _) = small_log();
    let mut bytes = disk.bytes(FIRST);
    let offset = batches(&bytes)[1].0;
    bytes[offset - 1] ^= 1;
    disk.set_bytes(FIRST, bytes);
    let error = open(&disk).err().unwrap();
    let expected = expect![
        "WAL: wal/0000000000000001.wal is corrupt at byte 4096: batch 2 is invalid, although \
         batch 3 records it as synced"
    ];
    expected.assert_eq(&error.to_string());
}

#[test]
fn a_missing_segment_is_refused() {
    let disk = long_log();
    disk.lose(SECOND);
    let expected =
        expect!["WAL: wal/0000000000000002.wal is corrupt at byte 0: the segment is missing"];
    expected.assert_eq(&open(&disk).err().unwrap().to_string());
}

#[test]
fn a_missing_first_segment_is_refused() {
    let disk = long_log();
    disk.lose(FIRST);
    let error = open(&disk).err().unwrap();
    assert!(matches!(error, WalError::Corrupt { damage: Damage::Gap { wants: 1, .. }, .. }));
}

#[test]
fn damage_in_an_old_segment_is_refused_even_in_its_last_batch() {
    let disk = long_log();
    let mut bytes = disk.bytes(SECOND);
    let end = batches(&bytes).last().unwrap().0;
    bytes[end - 1] ^= 1;
    disk.set_bytes(SECOND, bytes.clone());
    assert!(matches!(open(&disk), Err(WalError::Corrupt { .. })));
    bytes.truncate(end - 1);
    disk.set_bytes(SECOND, bytes);
    assert!(matches!(open(&disk), Err(WalError::Corrupt { .. })));
}

#[test]
fn a_segment_torn_while_it_was_created_is_made_again() {
    let disk = long_log();
    let last = disk.names().pop().unwrap();
    let header = disk.bytes(&last);
    let (_, whole) = open_sized(&disk, 20_000).unwrap();
    for len in [0, 1, SEGMENT_HEADER_LEN - 1] {
        let disk = disk.copy();
        disk.set_bytes(&last, header[..len].to_vec());
        let (mut wal, recovered) = open_sized(&disk, 20_000).unwrap();
        let kept = recovered.entries.len();
        assert!(kept < whole.entries.len() && recovered.entries == whole.entries[..kept]);
        let index = recovered.last_index() + 1;
        now(wal.append(&batch(None, vec![entry(index, 2, "again, in a segment made anew")])))
            .unwrap();
        now(wal.sync()).unwrap();
        assert_eq!(open_sized(&disk, 20_000).unwrap().1.last_index(), index);
    }
}

#[test]
fn an_old_segment_needs_its_header_and_its_last_batch() {
    let whole = long_log().bytes(SECOND);
    let ends = batches(&whole);
    for lost in [0..SEGMENT_HEADER_LEN, ends[ends.len() - 2].0..whole.len()] {
        let (disk, mut bytes) = (long_log(), whole.clone());
        bytes[lost].fill(0);
        disk.set_bytes(SECOND, bytes);
        assert!(matches!(open(&disk), Err(WalError::Corrupt { .. })));
    }
}
