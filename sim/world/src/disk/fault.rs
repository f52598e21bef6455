//! Disk faults and the counters that record their effects.

use serde::{Deserialize, Serialize};

use super::file::FileClass;
use super::space::Allocation;
use crate::stream::{FaultId, Stream};

/// What happens to dirty pages when a sync fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailedSync {
    /// They are marked clean and stay readable until the machine restarts, as on today's Linux.
    Kept,
    /// They are discarded, so reads immediately see the old content, as on btrfs before Linux 6.6.
    Dropped,
}

/// What a later write saves of the data that a failed sync has left in the page cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writeback {
    /// Every block of 4 KiB that it touches, as on Linux. The failed sync loses only data: a journal keeps the rest.
    Blocks,
    /// Only the sectors that it touches, which have this many bytes; in a dense file, only its own bytes. The failed
    /// sync also loses the file's truncations, holes and modes.
    Sectors(u64),
}

/// A disk fault. Several can be active at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskFault {
    /// Reads fail with EIO.
    ReadError {
        /// The affected files.
        class: FileClass,
        /// Whether every read fails, instead of only the next one.
        sticky: bool,
    },
    /// Writes fail with EIO and change nothing.
    WriteError {
        /// The affected files.
        class: FileClass,
        /// Whether every write fails, instead of only the next one.
        sticky: bool,
    },
    /// A sync fails with EIO, and its dirty pages are never written.
    SyncError {
        /// The affected files.
        class: FileClass,
        /// Whether every sync fails, instead of only the next one.
        sticky: bool,
        /// What happens to the dirty pages.
        cache: FailedSync,
    },
    /// Writes fail with ENOSPC if the total size of all files would exceed a quota.
    Full {
        /// Maximum total size of all files, in bytes.
        quota_bytes: u64,
    },
    /// Operations of this kind fail with ENOSPC while [`DiskFault::Full`] leaves no free block.
    Allocates {
        /// The kind of operation.
        kind: Allocation,
    },
    /// No operation completes until the fault is healed.
    Stall,
    /// All operations are slower.
    Slow {
        /// Latency multiplier.
        factor: u32,
    },
    /// Syncs are slower.
    SlowSync {
        /// Latency multiplier.
        factor: u32,
    },
    /// Syncs have a minimum latency, as on a spinning disk.
    SyncsAtLeast {
        /// Minimum sync latency (ns).
        least_ns: u64,
    },
    /// Syncs report success without making anything durable.
    LyingSync {
        /// The affected files.
        class: FileClass,
    },
    /// Lost write: a write is acknowledged but the old content remains.
    StaleWrite {
        /// The affected files.
        class: FileClass,
        /// Probability per write, in parts per million.
        ppm: u32,
    },
    /// A write lands at the wrong offset of the same file.
    MisdirectedWrite {
        /// The affected files.
        class: FileClass,
        /// Probability per write, in parts per million.
        ppm: u32,
    },
}

/// Counters for the effects of one disk fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskEffect {
    /// Operations that returned an error.
    pub errors: u64,
    /// Operations that the fault slowed down.
    pub slowed: u64,
    /// Total added latency (ns).
    pub slowed_ns: u64,
    /// Completion time of the last slowed operation (ns). May be after the fault is healed.
    #[serde(skip)]
    pub slow_until_ns: u64,
    /// Operations that had to wait for the end of a stall.
    pub stalled: u64,
    /// Syncs that reported success without making anything durable.
    pub syncs_ignored: u64,
    /// Sectors that the fault corrupted or left stale.
    pub sectors_damaged: u64,
    /// Reads of corrupted or stale sectors, plus reads failed by a persistent read error.
    pub damaged_reads: u64,
    /// Disks whose entire contents were replaced or lost.
    pub disks_replaced: u64,
}

impl DiskEffect {
    /// Returns the sum of both sets of counters.
    pub(super) fn plus(self, other: DiskEffect) -> DiskEffect {
        DiskEffect {
            errors: self.errors + other.errors,
            slowed: self.slowed + other.slowed,
            slowed_ns: self.slowed_ns + other.slowed_ns,
            slow_until_ns: self.slow_until_ns.max(other.slow_until_ns),
            stalled: self.stalled + other.stalled,
            syncs_ignored: self.syncs_ignored + other.syncs_ignored,
            sectors_damaged: self.sectors_damaged + other.sectors_damaged,
            damaged_reads: self.damaged_reads + other.damaged_reads,
            disks_replaced: self.disks_replaced + other.disks_replaced,
        }
    }
}

/// An active disk fault.
#[derive(Debug)]
pub(super) struct Injected {
    pub(super) id: FaultId,
    pub(super) fault: DiskFault,
    pub(super) stream: Stream,
    /// Whether a one-shot fault has already fired.
    pub(super) spent: bool,
    /// The task that waits for that.
    pub(super) waker: Option<std::task::Waker>,
    pub(super) shortened: Shortened,
    pub(super) since_ns: u64,
}

/// A write error shortens at most one write, which succeeds. The next one fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shortened {
    Nothing,
    ThisWrite,
    EarlierWrite,
}

/// Where a write lands: at the right offset, nowhere (lost), or at the wrong offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Landing {
    Right,
    Nowhere(FaultId),
    /// Misdirected by this many sectors, modulo the file's length.
    Elsewhere(FaultId, u64),
}
