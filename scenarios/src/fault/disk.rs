//! Faults of the disk: errors, lies, damage and slowness of single operations.

mod rows;

use serde::{Deserialize, Serialize};

use super::Fault;
use super::kind::{Family, Kind};
use crate::error::LoadError;
use crate::reader::Keys;
use crate::settings::{Keyed, Value};
use crate::time::Draw;

/// A fault of the disk.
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
    /// Reads of these files, opening them and listing their directory fail with EIO.
    ReadError {
        /// Which files.
        files: FileClass,
        /// Every time for the duration; otherwise only the first time.
        sticky: bool,
    },
    /// Writes to these files, creating, renaming and removing them fail with EIO.
    WriteError {
        /// Which files.
        files: FileClass,
        /// Every time for the duration; otherwise only the first time.
        sticky: bool,
    },
    /// fdatasync of these files fails with EIO; the pages then count as clean and what they held
    /// is lost with the page cache.
    SyncError {
        /// Which files.
        files: FileClass,
        /// Every sync for the duration; otherwise only the first one.
        sticky: bool,
        /// What reads see of the bytes that were not written.
        #[serde(default, skip_serializing_if = "FailedSync::is_usual")]
        cache: FailedSync,
    },
    /// ENOSPC once the files have grown by so much.
    DiskFull {
        /// What is left when the fault begins.
        room_bytes: T::Number,
    },
    /// Bits flip at rest, one in each of so many sectors.
    BitRot {
        /// Which files.
        files: FileClass,
        /// In how many sectors.
        sectors: T::Number,
    },
    /// Sectors fail every read with EIO until they are overwritten or their file is removed.
    BadSector {
        /// Which files.
        files: FileClass,
        /// How many sectors.
        sectors: T::Number,
    },
    /// Writes land at another offset of the same file.
    MisdirectedWrite {
        /// Which files.
        files: FileClass,
        /// Of a thousand writes.
        permille: T::Count,
    },
    /// Acknowledged writes do not happen; the old content stays.
    StaleSector {
        /// Which files.
        files: FileClass,
        /// Of a thousand writes.
        permille: T::Count,
    },
    /// Syncs say yes and do nothing.
    LyingSync {
        /// Which files.
        files: FileClass,
    },
    /// Every operation takes so many times as long.
    SlowDisk {
        /// The factor.
        factor: T::Count,
    },
    /// Every sync takes so many times as long.
    SlowSync {
        /// The factor.
        factor: T::Count,
    },
    /// No operation completes.
    StalledDisk,
}

/// Files of a member, by what they hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileClass {
    /// The write-ahead log: everything below `wal/`.
    Wal,
    /// The state machine: everything else.
    State,
    /// Every file.
    Any,
}

impl FileClass {
    /// Reads `files`.
    pub(super) fn read(keys: &mut Keys<'_>, usual: FileClass) -> Result<FileClass, LoadError> {
        let words = [("wal", FileClass::Wal), ("state", FileClass::State), ("any", FileClass::Any)];
        keys.word("files", &words, usual)
    }
}

/// What reads see of bytes that a failed sync did not write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailedSync {
    /// The new bytes, until the machine restarts, as with ext4 and xfs.
    #[default]
    Kept,
    /// The old bytes at once, as with btrfs.
    Dropped,
}

impl FailedSync {
    #[expect(clippy::trivially_copy_pass_by_ref, reason = "serde hands out a reference")]
    fn is_usual(&self) -> bool {
        *self == FailedSync::Kept
    }
}

/// The family.
pub(super) static FAMILY: Family = Family {
    name: "disk",
    kinds: &[
        &rows::READ_ERROR,
        &rows::WRITE_ERROR,
        &rows::SYNC_ERROR,
        &rows::DISK_FULL,
        &rows::BIT_ROT,
        &rows::BAD_SECTOR,
        &rows::MISDIRECTED_WRITE,
        &rows::STALE_SECTOR,
        &rows::LYING_SYNC,
        &rows::SLOW_DISK,
        &rows::SLOW_SYNC,
        &rows::STALLED_DISK,
    ],
    parse: |json| serde_json::from_value(json).map(Fault::Disk),
};

impl<T: Value> DiskFault<T> {
    pub(super) fn kind(&self) -> &'static Kind {
        match self {
            DiskFault::ReadError { .. } => &rows::READ_ERROR,
            DiskFault::WriteError { .. } => &rows::WRITE_ERROR,
            DiskFault::SyncError { .. } => &rows::SYNC_ERROR,
            DiskFault::DiskFull { .. } => &rows::DISK_FULL,
            DiskFault::BitRot { .. } => &rows::BIT_ROT,
            DiskFault::BadSector { .. } => &rows::BAD_SECTOR,
            DiskFault::MisdirectedWrite { .. } => &rows::MISDIRECTED_WRITE,
            DiskFault::StaleSector { .. } => &rows::STALE_SECTOR,
            DiskFault::LyingSync { .. } => &rows::LYING_SYNC,
            DiskFault::SlowDisk { .. } => &rows::SLOW_DISK,
            DiskFault::SlowSync { .. } => &rows::SLOW_SYNC,
            DiskFault::StalledDisk => &rows::STALLED_DISK,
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
