//! The rows of the disk's faults: words, sentences, keys and usual times.

use super::{DiskFault, FailedSync, FileClass};
use crate::error::LoadError;
use crate::fault::Hinders;
use crate::fault::kind::{Kind, Lasts};
use crate::number::{Number, Spread};
use crate::reader::Keys;
use crate::time::{Draw, SECOND};

/// How long a disk is usually ill.
const USUALLY: Lasts = Lasts::Usually(Draw::between(2 * SECOND, 10 * SECOND));

const ON_DISK: Kind = Kind { only_simulated: Some("the disk is the machine's own"), ..Kind::USUAL };

/// A disk that returns errors.
const ERRORS: Kind =
    Kind { effect: "an operation returned the error", lasts: Lasts::UntilNext, ..ON_DISK };

/// A disk that holds something else than was written.
const DAMAGE: Kind =
    Kind { effect: "a damaged sector was read", damages: true, lasts: USUALLY, ..ON_DISK };

/// A disk that takes its time.
const SLOW: Kind = Kind { effect: "an operation took longer", lasts: USUALLY, ..ON_DISK };

fn sticky(keys: &mut Keys<'_>) -> Result<bool, LoadError> {
    keys.flag("sticky", false)
}

fn factor(keys: &mut Keys<'_>, usual: u64) -> Result<Number, LoadError> {
    keys.choice("factor", 2..=10_000, usual, Spread::Wide)
}

/// A share of the writes: not nothing.
fn permille(keys: &mut Keys<'_>) -> Result<Number, LoadError> {
    keys.choice("permille", 1..=1000, 20, Spread::Even)
}

pub(super) static READ_ERROR: Kind = Kind {
    word: "read_error",
    about: "Reading, opening and listing fail with EIO. With `sticky` it damages copies.",
    read: |keys| {
        let files = FileClass::read(keys, FileClass::Any)?;
        Ok(DiskFault::ReadError { files, sticky: sticky(keys)? }.into())
    },
    ..ERRORS
};

pub(super) static WRITE_ERROR: Kind = Kind {
    word: "write_error",
    about: "Writing, creating, renaming and removing fail with EIO and change nothing.",
    read: |keys| {
        let files = FileClass::read(keys, FileClass::Wal)?;
        Ok(DiskFault::WriteError { files, sticky: sticky(keys)? }.into())
    },
    ..ERRORS
};

pub(super) static SYNC_ERROR: Kind = Kind {
    word: "sync_error",
    about: "fdatasync fails with EIO, and the pages count as clean from then on.",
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
    about: "Writes that would grow the files by more than `room` bytes fail with ENOSPC.",
    read: |keys| {
        let room_bytes = keys.choice("room", 0..=1 << 30, 16 << 10, Spread::Wide)?;
        Ok(DiskFault::DiskFull { room_bytes }.into())
    },
    lasts: USUALLY,
    ..ERRORS
};

pub(super) static BIT_ROT: Kind = Kind {
    word: "bit_rot",
    about: "Bits flip at rest, one in each of so many sectors.",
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
    about: "Writes land at another offset of the same file.",
    read: |keys| {
        let files = FileClass::read(keys, FileClass::Any)?;
        Ok(DiskFault::MisdirectedWrite { files, permille: permille(keys)? }.into())
    },
    ..DAMAGE
};

pub(super) static STALE_SECTOR: Kind = Kind {
    word: "stale_sector",
    about: "Acknowledged writes do not happen; the old content stays.",
    read: |keys| {
        let files = FileClass::read(keys, FileClass::Any)?;
        Ok(DiskFault::StaleSector { files, permille: permille(keys)? }.into())
    },
    ..DAMAGE
};

pub(super) static LYING_SYNC: Kind = Kind {
    word: "lying_sync",
    about: "fdatasync says yes and does nothing.",
    effect: "a sync did nothing",
    read: |keys| Ok(DiskFault::LyingSync { files: FileClass::read(keys, FileClass::Any)? }.into()),
    ..DAMAGE
};

pub(super) static SLOW_DISK: Kind = Kind {
    word: "slow_disk",
    about: "Every operation takes so many times as long.",
    read: |keys| Ok(DiskFault::SlowDisk { factor: factor(keys, 20)? }.into()),
    hinders: Hinders::GroupSlowed,
    ..SLOW
};

pub(super) static SLOW_SYNC: Kind = Kind {
    word: "slow_sync",
    about: "Every sync takes so many times as long.",
    read: |keys| Ok(DiskFault::SlowSync { factor: factor(keys, 50)? }.into()),
    hinders: Hinders::GroupSlowed,
    ..SLOW
};

pub(super) static STALLED_DISK: Kind = Kind {
    word: "stalled_disk",
    about: "No operation completes.",
    effect: "an operation waited for the end of the stall",
    lasts: Lasts::Usually(Draw::between(SECOND / 2, 8 * SECOND)),
    read: |_| Ok(DiskFault::StalledDisk.into()),
    ..SLOW
};
