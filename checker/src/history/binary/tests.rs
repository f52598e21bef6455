//! Tests of the binary history format: round trips, and rejection of corrupt input.

use proptest::prelude::*;

use super::*;
use crate::history::tests::sample;
use crate::history::{History, Limits, Op, ReadError, Record, StreamRef, read_stream};

fn back(bytes: &[u8]) -> Result<History, ReadError> {
    read_stream("bytes".to_owned(), bytes, Limits::default()).map(|(history, _)| history)
}

fn refused(bytes: &[u8]) -> String {
    back(bytes).expect_err("must be rejected").to_string()
}

fn written(history: &History) -> Vec<u8> {
    history.write_binary_to(Vec::new()).unwrap()
}

/// Frames `content` as a block, with its length and checksum.
fn block(content: &[u8]) -> Vec<u8> {
    let mut block = (content.len() as u32).to_le_bytes().to_vec();
    block.extend(crc32c::crc32c(content).to_le_bytes());
    block.extend(content);
    block
}

fn file(blocks: &[&[u8]]) -> Vec<u8> {
    let mut file = MAGIC.to_vec();
    file.extend(block(b"\0{\"version\":1}"));
    for content in blocks {
        file.extend(block(content));
    }
    file
}

#[test]
fn written_is_read_back() {
    let history = sample();
    assert_eq!(back(&written(&history)).unwrap(), history);
    assert_eq!(back(&written(&History::default())).unwrap(), History::default());
}

#[test]
fn several_blocks_are_one_history() {
    let mut history = sample();
    let some = history.records.clone();
    for round in 0..5_000 {
        history.records.extend(some.iter().cloned().map(|record| Record {
            id: record.id + 100 * round,
            call_ns: u64::MAX - 40 - record.call_ns,
            return_ns: record.return_ns.map(|_| u64::MAX - record.call_ns / 2),
            ..record
        }));
    }
    let bytes = written(&history);
    assert!(bytes.len() > 2 * (256 << 10), "{} bytes", bytes.len());
    assert_eq!(back(&bytes).unwrap(), history);
}

/// Pins the bytes of a small file to catch accidental format changes.
#[test]
fn format_is_stable() {
    let progress =
        Record::sent(9, 3, 2, 7, crate::history::Request::WatchEnd(StreamRef { stream: 4 }));
    let history = History { records: vec![progress], ..History::default() };
    let records = [RECORDS, 9, 0, 18, 3, 2, 14, 0, 1, 4];
    assert_eq!(written(&history), file(&[&records, &[END, 1]]));
}

#[test]
fn every_op_has_a_unique_code() {
    let kinds = Op::ALL.iter().map(|op| op.byte());
    let kinds: std::collections::BTreeSet<u8> = kinds.collect();
    assert_eq!(kinds.len(), Op::ALL.len());
}

#[test]
fn invalid_records_are_not_written() {
    let mut history = sample();
    history.records[0].return_ns = None;
    let error = history.write_binary_to(Vec::new()).expect_err("must be rejected").to_string();
    assert!(error.contains("record 1: no return_ns"), "{error}");
}

#[test]
fn every_truncation_is_detected() {
    let bytes = written(&sample());
    for cut in 8..bytes.len() {
        let error = refused(&bytes[..cut]);
        assert!(error.starts_with("bytes: at byte "), "{cut}: {error}");
    }
    assert!(refused(&bytes[..bytes.len() - 10]).contains("ends before its last block"));
}

#[test]
fn every_corrupt_byte_is_detected() {
    let bytes = written(&sample());
    for place in 8..bytes.len() {
        let mut bytes = bytes.clone();
        bytes[place] ^= 0x10;
        refused(&bytes);
    }
}

#[test]
fn decode_errors_report_the_offset() {
    let good: &[u8] = &[RECORDS, 9, 0, 18, 3, 2, 14, 0, 1, 4];
    let cases: [(&[&[u8]], &str); 9] = [
        (&[&[]], "at byte 38: unknown block type"),
        (&[&[7]], "unknown block type"),
        (&[good, &[END, 2]], "wrong record count in the last block, after 1 records"),
        (&[good, &[END, 1, 0]], "wrong record count"),
        (&[good, &[END, 1], good], "trailing data after the last block"),
        (&[&[RECORDS, 99]], "at byte 40: unknown record type"),
        (&[&[RECORDS, 9, 0, 18, 3, 2, 14, 0, 2, 4]], "unknown field"),
        (&[&[RECORDS, 1, 0, 18, 3, 2, 14, 0, 1, 5]], "string table index out of range"),
        (&[&[RECORDS, 9, 0, 18, 3, 2]], "ends in the middle of a record"),
    ];
    for (blocks, expected) in cases {
        let error = refused(&file(blocks));
        assert!(error.contains(expected), "{blocks:?}: {error}");
    }
    let mut long = MAGIC.to_vec();
    long.extend([0xff; 8]);
    assert!(refused(&long).contains("a block is longer than"));
}

/// A record with 100,000 nested transactions must be rejected rather than overflow the stack.
#[test]
fn deep_nesting_is_rejected() {
    let mut content = vec![RECORDS, 3, 2, 2, 1, 1, 0];
    for _ in 0..100_000 {
        content.extend([0b010, 1, 3]); // success: one operation, a transaction
    }
    assert!(refused(&file(&[&content])).contains("nested too deeply"));
}

proptest! {
    #[test]
    fn garbage_never_panics(content in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = back(&file(&[&content]));
        let mut content = content;
        content.insert(0, RECORDS);
        let _ = back(&file(&[&content]));
    }

    #[test]
    fn mangled_records_never_panic(at in 0usize..400, byte in any::<u8>()) {
        let bytes = written(&sample());
        let from = MAGIC.len() + 8;
        let origin = u32::from_le_bytes(bytes[8..12].try_into().unwrap()) as usize;
        let length = u32::from_le_bytes(bytes[from + origin..][..4].try_into().unwrap()) as usize;
        let mut content = bytes[from + origin + 8..][..length].to_vec();
        let place = at % content.len();
        content[place] = byte;
        let _ = back(&file(&[&content, &[END, 9]]));
    }
}
