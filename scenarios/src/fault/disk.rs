//! Disk faults: I/O errors, lost writes, corruption and slow operations.

mod kinds;

use serde::{Deserialize, Serialize};

use super::Fault;
use super::kind::{Family, Kind};
use crate::error::LoadError;
use crate::reader::Keys;
use crate::settings::{Keyed, Value};
use crate::time::Draw;

/// A disk fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    tag = "kind",
    rename_all = "snake_case",
    deny_unknown_fields,
    bound(
        serialize = "T::Number: Serialize, T::Count: Serialize",
        deserialize = "T::Number: Deserialize<'de>, T::Count: Deserialize<'de>"
    )
)]
pub enum DiskFault<T: Value = u64> {
    /// Reading or opening the files, or listing their directory, fails with EIO.
    ReadError {
        /// The affected files.
        files: FileClass,
        /// Whether every operation fails while the fault lasts, instead of only the first.
        sticky: bool,
    },
    /// Writing, creating, renaming or removing the files fails with EIO.
    WriteError {
        /// The affected files.
        files: FileClass,
        /// Whether every operation fails while the fault lasts, instead of only the first.
        sticky: bool,
    },
    /// fdatasync fails with EIO. The dirty pages are marked clean, so their data is lost with the page cache.
    SyncError {
        /// The affected files.
        files: FileClass,
        /// Whether every sync fails while the fault lasts, instead of only the first.
        sticky: bool,
        /// Whether later reads return the data that the failed sync did not write.
        #[serde(default, skip_serializing_if = "FailedSync::is_default")]
        cache: FailedSync,
    },
    /// Writes fail with ENOSPC once the remaining free space is used up.
    DiskFull {
        /// The free space when the fault starts.
        room_bytes: T::Number,
    },
    /// The disk has no free block, and also needs one for operations that grow no file.
    NoSpace {
        /// The operations that fail in addition to those that grow a file.
        also: Allocation,
    },
    /// Flips one bit in each of several stored sectors.
    BitRot {
        /// The affected files.
        files: FileClass,
        /// The number of corrupted sectors.
        sectors: T::Number,
    },
    /// Sectors fail every read with EIO until they are overwritten or their file is removed.
    BadSector {
        /// The affected files.
        files: FileClass,
        /// The number of unreadable sectors.
        sectors: T::Number,
    },
    /// Writes land at the wrong offset in the same file.
    MisdirectedWrite {
        /// The affected files.
        files: FileClass,
        /// Chance in 1000 that a write is misdirected.
        permille: T::Count,
    },
    /// The disk acknowledges writes but drops them, so sectors keep their old content.
    StaleSector {
        /// The affected files.
        files: FileClass,
        /// Chance in 1000 that a write is dropped.
        permille: T::Count,
    },
    /// fdatasync reports success without making anything durable.
    LyingSync {
        /// The affected files.
        files: FileClass,
    },
    /// Every disk operation is slower.
    SlowDisk {
        /// The latency multiplier.
        factor: T::Count,
    },
    /// Every fsync is slower.
    SlowSync {
        /// The latency multiplier.
        factor: T::Count,
    },
    /// Every disk operation hangs until the fault ends.
    StalledDisk,
}

/// Operations that need a free block on some file systems, although they grow no file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Allocation {
    /// Writes into blocks of zeros, as in a sparse file.
    Holes,
    /// All writes, as with copy-on-write.
    Overwrites,
    /// Syncs, as with delayed allocation.
    Syncs,
    /// Renames, and the creation of files.
    Renames,
}

/// A class of a member's files that a fault can affect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileClass {
    /// The write-ahead log: everything under `wal/`.
    Wal,
    /// The state machine: everything else.
    State,
    /// Every file.
    Any,
}

impl FileClass {
    /// Reads the key `files`.
    pub(super) fn read(keys: &mut Keys<'_>, default: FileClass) -> Result<FileClass, LoadError> {
        let words = [("wal", FileClass::Wal), ("state", FileClass::State), ("any", FileClass::Any)];
        keys.word("files", &words, default)
    }
}

/// What a read returns for data that a failed fsync did not write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailedSync {
    /// The new data, until the machine reboots, as on today's Linux.
    #[default]
    Kept,
    /// The old data, immediately, as on btrfs before Linux 6.6.
    Dropped,
}

impl FailedSync {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_default(&self) -> bool {
        *self == FailedSync::Kept
    }
}

pub(super) static FAMILY: Family = Family {
    name: "disk",
    kinds: &[
        &kinds::READ_ERROR,
        &kinds::WRITE_ERROR,
        &kinds::SYNC_ERROR,
        &kinds::DISK_FULL,
        &kinds::NO_SPACE,
        &kinds::BIT_ROT,
        &kinds::BAD_SECTOR,
        &kinds::MISDIRECTED_WRITE,
        &kinds::STALE_SECTOR,
        &kinds::LYING_SYNC,
        &kinds::SLOW_DISK,
        &kinds::SLOW_SYNC,
        &kinds::STALLED_DISK,
    ],
    parse: |json| serde_json::from_value(json).map(Fault::Disk),
};

impl<T: Value> DiskFault<T> {
    /// Returns whether the fault can make a sync fail.
    pub fn fails_syncs(&self) -> bool {
        matches!(self, DiskFault::SyncError { .. } | DiskFault::NoSpace { also: Allocation::Syncs })
    }

    pub(super) fn kind(&self) -> &'static Kind {
        match self {
            DiskFault::ReadError { .. } => &kinds::READ_ERROR,
            DiskFault::WriteError { .. } => &kinds::WRITE_ERROR,
            DiskFault::SyncError { .. } => &kinds::SYNC_ERROR,
            DiskFault::DiskFull { .. } => &kinds::DISK_FULL,
            DiskFault::NoSpace { .. } => &kinds::NO_SPACE,
            DiskFault::BitRot { .. } => &kinds::BIT_ROT,
            DiskFault::BadSector { .. } => &kinds::BAD_SECTOR,
            DiskFault::MisdirectedWrite { .. } => &kinds::MISDIRECTED_WRITE,
            DiskFault::StaleSector { .. } => &kinds::STALE_SECTOR,
            DiskFault::LyingSync { .. } => &kinds::LYING_SYNC,
            DiskFault::SlowDisk { .. } => &kinds::SLOW_DISK,
            DiskFault::SlowSync { .. } => &kinds::SLOW_SYNC,
            DiskFault::StalledDisk => &kinds::STALLED_DISK,
        }
    }
}

impl DiskFault<Draw> {
    pub(super) fn draw(&self, keyed: &mut impl Keyed) -> DiskFault {
        match *self {
            DiskFault::ReadError { files, sticky } => DiskFault::ReadError { files, sticky },
            DiskFault::WriteError { files, sticky } => DiskFault::WriteError { files, sticky },
            DiskFault::SyncError { files, sticky, cache } => {
                DiskFault::SyncError { files, sticky, cache }
            }
            DiskFault::DiskFull { ref room_bytes } => {
                DiskFault::DiskFull { room_bytes: room_bytes.draw("room", keyed) }
            }
            DiskFault::NoSpace { also } => DiskFault::NoSpace { also },
            DiskFault::BitRot { files, ref sectors } => {
                DiskFault::BitRot { files, sectors: sectors.draw("sectors", keyed) }
            }
            DiskFault::BadSector { files, ref sectors } => {
                DiskFault::BadSector { files, sectors: sectors.draw("sectors", keyed) }
            }
            DiskFault::MisdirectedWrite { files, ref permille } => {
                let permille = permille.draw_count("permille", keyed);
                DiskFault::MisdirectedWrite { files, permille }
            }
            DiskFault::StaleSector { files, ref permille } => {
                let permille = permille.draw_count("permille", keyed);
                DiskFault::StaleSector { files, permille }
            }
            DiskFault::LyingSync { files } => DiskFault::LyingSync { files },
            DiskFault::SlowDisk { ref factor } => {
                DiskFault::SlowDisk { factor: factor.draw_count("factor", keyed) }
            }
            DiskFault::SlowSync { ref factor } => {
                DiskFault::SlowSync { factor: factor.draw_count("factor", keyed) }
            }
            DiskFault::StalledDisk => DiskFault::StalledDisk,
        }
    }
}

impl<T: Value> From<DiskFault<T>> for Fault<T> {
    fn from(fault: DiskFault<T>) -> Fault<T> {
        Fault::Disk(fault)
    }
}
