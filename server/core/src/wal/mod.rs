//! The write-ahead log (WAL), which durably stores a member's Raft log entries and hard state.
//!
//! See `docs/design/storage.md` and `docs/design/recovery.md`.
//!
//! # Layout
//! The WAL is a directory of segment files `<16 hex digits>.wal`, numbered consecutively from 1. A segment starts with
//! a header {magic, format version, cluster ID, member ID, segment number, first index, first sequence number, previous
//! batch's CRC, own CRC}, followed by batches. A batch has a header {magic, body length, segment number, sequence
//! number, `durable_to`, previous batch's CRC, own CRC} and a body: a postcard record of hard state, snapshot metadata,
//! incarnation and entries. A batch's CRC covers its header and body and is salted with the cluster and member IDs, so
//! each batch can be verified on its own. All header fields are little-endian.
//!
//! # Writing
//! [`Wal::append`] adds a batch to a buffer. [`Wal::sync`] writes the buffer and calls `fdatasync`, so several appends
//! share one sync. Before a process first appends, [`Wal::begin_life`] records the incarnation, which identifies the
//! disk, and the boot count.
//!
//! Every write starts on a new page and is zero-padded to a page boundary, so a sector with acknowledged batches is
//! never rewritten. A small write that extends the file also preallocates many pages of zeros, so that the following
//! syncs need not update the file length. A sync that includes a new term or vote is read back from the disk and
//! verified before it returns.
//!
//! A full segment is synced before the next one is created. Each segment's first batch repeats the hard state, snapshot
//! metadata and incarnation, so old segments can be deleted without losing them. [`Wal::roll_ahead`] starts the next
//! segment early, to keep that work off the append path.
//!
//! # Compaction
//! [`Wal::cut`] appends a batch that moves the start of the log forward, and takes effect with the next sync. After
//! that, each [`Sweep`] removes the oldest obsolete segment, concurrently with appends.
//!
//! # Recycling
//! An obsolete segment may be kept as a *spare*, `<16 hex digits>.wal.spare`, and overwritten by a new segment. Such a
//! *recycled* segment has format version 3, and its batches use a magic number that the stale bytes cannot predict. Any
//! remaining stale bytes are zeroed before the next segment starts, so only the last segment can contain them. Startup
//! deletes all spares. Before a downgrade, [`Wal::stop_recycling`] disables recycling and removes recycled segments.
//!
//! # Recovery
//! A batch's `durable_to` is the last sequence number known to be synced when the batch was written. At the first
//! invalid batch, recovery scans ahead. If a later valid batch has a `durable_to` that covers the invalid one, then the
//! invalid batch was once durable: the disk has corrupted it, and recovery fails. Otherwise it is a torn write from a
//! crash, and the tail is truncated. Corruption after the last recorded `durable_to` is indistinguishable from a torn
//! write. [`Wal::seal`] narrows that window when the log becomes idle.
//!
//! Data that recovery reads may exist only in the page cache. The process may have been killed before its `fdatasync`,
//! or that call may have failed, which marks the pages clean so that a retry reports success without writing them.
//! Recovery therefore replaces the last segment with a synced copy of its valid prefix before it returns. It does not
//! rewrite the file in place, because a power loss could then tear sectors that hold acknowledged batches.
//!
//! # Invariants
//! - A segment exists only if the previous segment is fully durable.
//! - After a failed write or sync the on-disk state is unknown, so the WAL is poisoned and rejects further operations.
//! - Recovery either fails or returns a prefix of the appended batches that includes everything `sync` acknowledged.

mod durable_log;
mod error;
mod layout;
mod log;
mod record;
mod recover;
mod rot;
pub mod salvage;
mod scan;
mod segment;
#[cfg(test)]
mod tests;

pub use error::{Damage, WalError};
pub use log::{Options, Sweep, SweepResult, Wal};
pub use recover::Recovered;
pub use scan::{Scan, damage_in};
pub use segment::{is_recycled, own_paths, owner, segment_paths};

/// Name of the WAL directory inside a member's data directory.
pub const DIR: &str = "wal";
