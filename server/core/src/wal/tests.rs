//! Shared helpers for the WAL tests, which build small logs on an in-memory disk.

mod assertions;
mod corruption;
mod io_errors;
mod memory_disk;
mod model;
mod read_back;
#[cfg(not(madsim))]
mod real_disk;
mod recycled;
mod scanned;
mod segments;
mod sweeps;
mod versions;

use std::future::Future;
use std::sync::Arc;

use bytes::Bytes;
use expect_test::expect;
use futures_util::FutureExt;

use self::memory_disk::MemoryDisk;
use super::layout::{SEGMENT_HEADER_LEN, Stamp, decode_batch, next_page};
use super::*;
use crate::consensus::types::{
    AppendBatch, AppendToken, Entry, HardState, Membership, Payload, SnapshotMark,
};
use crate::identity::{BootId, Identity};
use crate::platform::{Disk as _, Open};

const IDENTITY: Identity = Identity { cluster_id: 0xc1, member_id: 0x3e };
const LIFE: BootId = BootId { incarnation: 0xf00d, boot: 1 };
const FIRST: &str = "wal/0000000000000001.wal";
const SECOND: &str = "wal/0000000000000002.wal";

/// Returns the output of a future that completes immediately, as all operations on the in-memory disk do.
fn now<T>(future: impl Future<Output = T>) -> T {
    future.now_or_never().expect("in-memory disk operations complete immediately")
}

fn open_sized(disk: &MemoryDisk, segment_bytes: u64) -> Result<(Wal, Recovered), WalError> {
    open_with_spares(disk, segment_bytes, 0)
}

fn open_with_spares(
    disk: &MemoryDisk,
    segment_bytes: u64,
    spare_segments: usize,
) -> Result<(Wal, Recovered), WalError> {
    let options = Options { segment_bytes, spare_segments, ..Options::default() };
    now(Wal::open(Arc::new(disk.clone()), "wal", IDENTITY, options))
}

fn open(disk: &MemoryDisk) -> Result<(Wal, Recovered), WalError> {
    open_sized(disk, 128 << 10)
}

fn entry(index: u64, term: u64, text: &str) -> Entry {
    Entry { term, index, payload: Payload::Command(Bytes::copy_from_slice(text.as_bytes())) }
}

fn batch(hard_state: Option<HardState>, entries: Vec<Entry>) -> AppendBatch {
    AppendBatch { token: AppendToken(0), hard_state, entries, snapshot: None }
}

fn mark(index: u64, term: u64) -> SnapshotMark {
    let membership = Membership { voters: vec![1, 2, 3], ..Membership::default() };
    SnapshotMark { index, term, membership }
}

fn hard(term: u64, vote: u64, commit: u64) -> HardState {
    HardState { term, vote, commit }
}

/// Builds a WAL with four separately synced appends. Returns its disk and the expected contents after each batch.
fn small_log() -> (MemoryDisk, Vec<Recovered>) {
    let disk = MemoryDisk::default();
    let (mut wal, fresh) = open(&disk).unwrap();
    now(wal.begin_life(LIFE)).unwrap();
    let mut states = vec![fresh.clone(), Recovered { life: LIFE, ..fresh }];
    let appends = [
        batch(Some(hard(1, 2, 0)), vec![entry(1, 1, "a"), entry(2, 1, "bb")]),
        batch(None, vec![entry(2, 2, "c"), entry(3, 2, "d")]),
        batch(Some(hard(2, 0, 3)), vec![]),
        batch(None, vec![entry(4, 2, "eee")]),
    ];
    for (at, append) in appends.iter().enumerate() {
        now(wal.append(append)).unwrap();
        if at < 3 {
            now(wal.sync()).unwrap();
        }
        let mut state = states.last().unwrap().clone();
        if let Some(first) = append.entries.first() {
            state.entries.retain(|entry| entry.index < first.index);
            state.entries.extend(append.entries.iter().cloned());
        }
        state.hard_state = append.hard_state.unwrap_or(state.hard_state);
        states.push(state);
    }
    now(wal.sync()).unwrap();
    (disk, states)
}

/// Returns the end offset and the `durable_to` field of each batch in a segment.
fn batches(bytes: &[u8]) -> Vec<(usize, u64)> {
    let mut at = SEGMENT_HEADER_LEN;
    let mut ends = Vec::new();
    while at < bytes.len() {
        match decode_batch(&bytes[at..], Stamp::plain(IDENTITY)) {
            Some(batch) => {
                at += batch.len();
                ends.push((at, batch.header.durable_to));
            }
            None => at = next_page(at as u64) as usize,
        }
    }
    ends
}

/// Compacts the log up to `mark`, removes the obsolete segments, and returns their number.
fn cut(wal: &mut Wal, mark: &SnapshotMark) -> usize {
    now(wal.cut(mark)).unwrap();
    now(wal.sync()).unwrap();
    std::iter::from_fn(|| now(wal.remove_oldest(true)).unwrap().then_some(())).count()
}

/// Builds a WAL with 40 entries spread over several segments.
fn long_log() -> MemoryDisk {
    let disk = MemoryDisk::default();
    let (mut wal, _) = open_sized(&disk, 20_000).unwrap();
    for index in 1..=40 {
        let append = batch(Some(hard(1, 1, index)), vec![entry(index, 1, "some value of a key")]);
        now(wal.append(&append)).unwrap();
        now(wal.sync()).unwrap();
    }
    disk
}
