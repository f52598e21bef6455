//! WAL errors. Each names the affected file, the cause and, where there is one, the remedy.

use std::io;

use crate::consensus::types::Index;
use crate::identity::Identity;
use crate::remedy::{Advice, WRONG_MACHINE};

/// A WAL error. It is fatal for the current process.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    /// An I/O operation failed.
    #[error(
        "WAL: cannot {action} {path}: {source}; the member stops, check the disk and its free space"
    )]
    Io {
        /// The operation that failed, such as `write` or `sync`.
        action: &'static str,
        /// Path of the file or directory.
        path: String,
        /// The error that the operating system returned.
        source: io::Error,
    },
    /// An earlier write or sync failed, so the on-disk state is unknown.
    #[error("WAL: unusable after an earlier write or sync error; restart the member to recover")]
    Poisoned,
    /// Data that had been durable is corrupt, which a torn write cannot explain.
    #[error("WAL: {path} is corrupt at byte {offset}: {damage}")]
    Corrupt {
        /// Path of the corrupt segment.
        path: String,
        /// Byte offset of the corruption within the segment.
        offset: u64,
        /// The kind of corruption.
        damage: Damage,
    },
    /// The WAL belongs to a different member or cluster.
    #[error("WAL: {path} belongs to {found}, but this is {expected}{}", Advice(WRONG_MACHINE))]
    WrongIdentity {
        /// Path of the segment with the mismatching header.
        path: String,
        /// Cluster and member IDs in the segment header.
        found: Identity,
        /// Cluster and member IDs of this member.
        expected: Identity,
    },
    /// A segment has a format version that this binary does not support.
    #[error(
        "WAL: {path} has format version {found}, but this binary supports versions {expected} to {newest}; \
         run the release that wrote it (mettled converts version 1 at startup)"
    )]
    WrongVersion {
        /// Path of the segment with the unsupported version.
        path: String,
        /// Format version in the segment header.
        found: u32,
        /// Oldest format version that this binary supports.
        expected: u32,
        /// Newest format version that this binary supports.
        newest: u32,
    },
}

/// Wraps an I/O error with the failed operation and its path. An empty `path` denotes the data directory.
pub(super) fn io_error(action: &'static str, path: &str, source: io::Error) -> WalError {
    let path = if path.is_empty() { "the data directory" } else { path };
    WalError::Io { action, path: path.to_owned(), source }
}

/// The kind of corruption found in the WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// A segment header is invalid although it is known to have been synced.
    #[error("the segment header is invalid, although data after it had been synced")]
    SegmentHeader,
    /// A segment header is valid, but its segment number differs from the file name.
    #[error("the segment header has segment number {found}, which does not match the file name")]
    SegmentNumber {
        /// Segment number in the header.
        found: u64,
    },
    /// A segment's first sequence number or previous-batch CRC does not match the end of the previous segment.
    #[error(
        "the segment does not continue the previous one: it starts at batch {wants}, \
         and the previous segment ends at batch {ends}"
    )]
    SegmentChain {
        /// Sequence number of the segment's first batch, according to its header.
        wants: u64,
        /// Sequence number of the last batch in the previous segment.
        ends: u64,
    },
    /// A segment file is missing between two others.
    #[error("the segment is missing")]
    SegmentMissing,
    /// A batch is invalid, and a later batch proves that it had been durable.
    #[error("batch {sequence} is invalid, although batch {witness} records it as synced")]
    Batch {
        /// Sequence number of the invalid batch.
        sequence: u64,
        /// Sequence number of a later batch whose `durable_to` covers the invalid one.
        witness: u64,
    },
    /// A batch is invalid in a segment other than the last. Such segments are always fully synced.
    #[error(
        "batch {sequence} is invalid, although it was synced before the next segment was created"
    )]
    BatchBeforeSegment {
        /// Sequence number of the invalid batch.
        sequence: u64,
    },
    /// The last batch is invalid, and no missing sector explains that.
    #[error("the last batch, {sequence}, is invalid, although all of it was written")]
    LastBatch {
        /// Sequence number of the invalid batch.
        sequence: u64,
    },
    /// A lost write: reading back data that was just written and synced returned different bytes.
    #[error(
        "the disk lost a write: data with CRC {written:#010x} was written and synced, \
         but reading it back returned CRC {read:#010x}"
    )]
    NotKept {
        /// CRC32C of the bytes written.
        written: u32,
        /// CRC32C of the bytes read back.
        read: u32,
    },
    /// A batch has a valid checksum, but its body cannot be decoded.
    #[error("batch {sequence} has a valid checksum but cannot be decoded")]
    Body {
        /// Sequence number of the undecodable batch.
        sequence: u64,
    },
    /// The recovered log entries are not consecutive.
    #[error("gap in the log: expected entry {wants}, found entry {found}")]
    Gap {
        /// The index that should come next.
        wants: Index,
        /// The index that was found instead.
        found: Index,
    },
    /// The commit index is beyond the end of the log.
    #[error("commit index {commit} exceeds the last log index {last}")]
    Commit {
        /// The hard state's commit index.
        commit: Index,
        /// The last index of the log.
        last: Index,
    },
}
