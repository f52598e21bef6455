//! The definitions of the disk fault kinds: names, descriptions, parameters and default durations.

use super::{Allocation, DiskFault, FailedSync, FileClass};
use crate::error::LoadError;
use crate::fault::FaultImpact;
use crate::fault::kind::{Kind, Lasts};
use crate::number::{Number, Spread};
use crate::reader::Keys;
use crate::time::{Draw, SECOND};

/// The default duration of a disk fault.
const DEFAULT_DURATION: Lasts = Lasts::Range(Draw::between(2 * SECOND, 10 * SECOND));

const ON_DISK: Kind =
    Kind { only_simulated: Some("real processes use the host's disk"), ..Kind::DEFAULTS };

/// Defaults for faults that return I/O errors.
const ERRORS: Kind =
    Kind { effect: "an operation returned the error", lasts: Lasts::UntilNext, ..ON_DISK };

/// Defaults for faults that corrupt stored data.
const DAMAGE: Kind =
    Kind { effect: "a corrupt sector was read", damages: true, lasts: DEFAULT_DURATION, ..ON_DISK };

/// Defaults for faults that slow the disk down.
const SLOW: Kind = Kind { effect: "an operation was delayed", lasts: DEFAULT_DURATION, ..ON_DISK };

fn sticky(keys: &mut Keys<'_>) -> Result<bool, LoadError> {
    keys.flag("sticky", false)
}

fn factor(keys: &mut Keys<'_>, default: u64) -> Result<Number, LoadError> {
    keys.choice("factor", 2..=10_000, default, Spread::Wide)
}

/// Reads the chance in 1000 that a write is affected. It must not be zero.
fn permille(keys: &mut Keys<'_>) -> Result<Number, LoadError> {
    keys.choice("permille", 1..=1000, 20, Spread::Even)
}

pub(super) static READ_ERROR: Kind = Kind {
    word: "read_error",
    about: "The next read, open or directory listing fails with EIO. With `sticky`, all of them fail, which counts \
            against the fault budget.",
    read: |keys| {
        let files = FileClass::read(keys, FileClass::Any)?;
        Ok(DiskFault::ReadError { files, sticky: sticky(keys)? }.into())
    },
    ..ERRORS
};

pub(super) static WRITE_ERROR: Kind = Kind {
    word: "write_error",
    is_abrupt: true,
    about: "The next write, create, rename or remove fails with EIO and changes nothing. With `sticky`, all do.",
    read: |keys| {
        let files = FileClass::read(keys, FileClass::Wal)?;
        Ok(DiskFault::WriteError { files, sticky: sticky(keys)? }.into())
    },
    ..ERRORS
};

pub(super) static SYNC_ERROR: Kind = Kind {
    word: "sync_error",
    is_abrupt: true,
    about: "The next fdatasync fails with EIO, and the dirty pages are marked clean. With `sticky`, every one fails. \
            The pages stay readable, as on Linux, unless `cache` is `dropped`.",
    read: |keys| {
        let words = [("kept", FailedSync::Kept), ("dropped", FailedSync::Dropped)];
        Ok(DiskFault::SyncError {
            files: FileClass::read(keys, FileClass::Wal)?,
            sticky: sticky(keys)?,
            cache: keys.word("cache", &words, FailedSync::Kept)?,
        }
        .into())
    },
    ..ERRORS
};

pub(super) static DISK_FULL: Kind = Kind {
    word: "disk_full",
    is_abrupt: true,
    about: "Writes that would grow the files by more than `room` bytes fail with ENOSPC.",
    read: |keys| {
        let room_bytes = keys.choice("room", 0..=1 << 30, 16 << 10, Spread::Wide)?;
        Ok(DiskFault::DiskFull { room_bytes }.into())
    },
    lasts: DEFAULT_DURATION,
    ..ERRORS
};

pub(super) static NO_SPACE: Kind = Kind {
    word: "no_space",
    is_abrupt: false,
    about: "Like `disk_full` without any room. Until space is freed, ENOSPC `also` hits writes into `holes`, all \
            `overwrites`, `syncs`, or `renames` and new files.",
    read: |keys| {
        let words = [
            ("holes", Allocation::Holes),
            ("overwrites", Allocation::Overwrites),
            ("syncs", Allocation::Syncs),
            ("renames", Allocation::Renames),
        ];
        Ok(DiskFault::NoSpace { also: keys.word("also", &words, Allocation::Overwrites)? }.into())
    },
    ..DISK_FULL
};

pub(super) static BIT_ROT: Kind = Kind {
    word: "bit_rot",
    about: "Flips one bit in each of `sectors` stored sectors.",
    read: |keys| {
        let files = FileClass::read(keys, FileClass::Any)?;
        let sectors = keys.choice("sectors", 1..=10_000, 4, Spread::Wide)?;
        Ok(DiskFault::BitRot { files, sectors }.into())
    },
    lasts: Lasts::Instant,
    ..DAMAGE
};

pub(super) static BAD_SECTOR: Kind = Kind {
    word: "bad_sector",
    about: "Sectors fail every read with EIO until they are overwritten or their file is removed.",
    read: |keys| {
        let files = FileClass::read(keys, FileClass::Any)?;
        let sectors = keys.choice("sectors", 1..=10_000, 4, Spread::Wide)?;
        Ok(DiskFault::BadSector { files, sectors }.into())
    },
    lasts: Lasts::Instant,
    ..DAMAGE
};

pub(super) static MISDIRECTED_WRITE: Kind = Kind {
    word: "misdirected_write",
    about: "Some writes land at the wrong offset in the same file.",
    read: |keys| {
        let files = FileClass::read(keys, FileClass::Any)?;
        Ok(DiskFault::MisdirectedWrite { files, permille: permille(keys)? }.into())
    },
    ..DAMAGE
};

pub(super) static STALE_SECTOR: Kind = Kind {
    word: "stale_sector",
    about: "The disk acknowledges some writes but drops them, so the sectors keep their old content.",
    read: |keys| {
        let files = FileClass::read(keys, FileClass::Any)?;
        Ok(DiskFault::StaleSector { files, permille: permille(keys)? }.into())
    },
    ..DAMAGE
};

pub(super) static LYING_SYNC: Kind = Kind {
    word: "lying_sync",
    about: "fdatasync reports success without making anything durable.",
    effect: "a sync was skipped",
    read: |keys| Ok(DiskFault::LyingSync { files: FileClass::read(keys, FileClass::Any)? }.into()),
    ..DAMAGE
};

pub(super) static SLOW_DISK: Kind = Kind {
    word: "slow_disk",
    about: "Every disk operation takes `factor` times as long.",
    read: |keys| Ok(DiskFault::SlowDisk { factor: factor(keys, 20)? }.into()),
    hinders: FaultImpact::GroupSlowed,
    ..SLOW
};

pub(super) static SLOW_SYNC: Kind = Kind {
    word: "slow_sync",
    about: "Every fsync takes `factor` times as long.",
    read: |keys| Ok(DiskFault::SlowSync { factor: factor(keys, 50)? }.into()),
    hinders: FaultImpact::GroupSlowed,
    ..SLOW
};

pub(super) static STALLED_DISK: Kind = Kind {
    word: "stalled_disk",
    is_abrupt: true,
    about: "Every disk operation hangs until the fault ends.",
    effect: "an operation hung",
    lasts: Lasts::Range(Draw::between(SECOND / 2, 8 * SECOND)),
    read: |_| Ok(DiskFault::StalledDisk.into()),
    ..SLOW
};
