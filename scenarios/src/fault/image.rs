//! Faults that replace a disk's content: wipe, swap, rollback and loss of files.
//!
//! A running member is killed first. It restarts on the modified disk after the fault's duration.

use crate::kinds::{ANY_RUNNING, Need};
use serde::{Deserialize, Serialize};

use super::disk::FileClass;
use super::kind::{Family, Kind, Lasts, ProcessState, Targets};
use super::{Fault, Group};
use crate::settings::{Random, Value};
use crate::time::{Draw, SECOND};

/// A fault that replaces or deletes the content of a disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum ImageFault<T = u64> {
    /// Deletes the data directory.
    Wipe,
    /// Swaps the disks of two members. If the target is one member, the other is chosen at random.
    Swap,
    /// Reverts the disk to its content `age_ns` before the member was killed.
    Rollback {
        /// The age of the restored disk image.
        age_ns: T,
    },
    /// Deletes one class of files.
    Lose {
        /// The files to delete.
        files: FileClass,
    },
}

pub(super) static FAMILY: Family = Family {
    name: "disk",
    kinds: &[&WIPE, &SWAP, &ROLLBACK, &LOSE],
    parse: |json| serde_json::from_value(json).map(Fault::Image),
};

/// Defaults for these faults. They can target any machine that is not permanently down, and count as data damage.
const DEFAULTS: Kind = Kind {
    effect: "the member restarted on the modified disk",
    targets: Targets { strikes_stopped: true, ..ANY_RUNNING },
    damages: true,
    process_state: ProcessState::Down,
    lasts: Lasts::Range(Draw::between(SECOND / 2, 5 * SECOND)),
    only_simulated: Some("real processes use the host's disk"),
    ..Kind::DEFAULTS
};

static WIPE: Kind = Kind {
    word: "wipe",
    about: "Deletes a member's data directory. The member restarts empty.",
    read: |_| Ok(ImageFault::Wipe.into()),
    ..DEFAULTS
};

static SWAP: Kind = Kind {
    word: "swap",
    about: "Swaps the disks of two members.",
    targets: Targets { needs_members: 2, ..DEFAULTS.targets },
    usual_target: Group::Any,
    read: |_| Ok(ImageFault::Swap.into()),
    ..DEFAULTS
};

static ROLLBACK: Kind = Kind {
    word: "rollback",
    about: "Reverts a member's disk to the content that was durable `age` earlier.",
    needs: &[Need::Witness],
    read: |keys| {
        let age_ns = keys.draw_above_zero("age", Draw::between(SECOND, 8 * SECOND))?;
        Ok(ImageFault::Rollback { age_ns }.into())
    },
    ..DEFAULTS
};

static LOSE: Kind = Kind {
    word: "lose",
    about: "Deletes one class of `files` from a member's disk.",
    read: |keys| Ok(ImageFault::Lose { files: FileClass::read(keys, FileClass::Wal)? }.into()),
    ..DEFAULTS
};

impl<T> ImageFault<T> {
    pub(super) fn kind(&self) -> &'static Kind {
        match self {
            ImageFault::Wipe => &WIPE,
            ImageFault::Swap => &SWAP,
            ImageFault::Rollback { .. } => &ROLLBACK,
            ImageFault::Lose { .. } => &LOSE,
        }
    }
}

impl ImageFault<Draw> {
    pub(super) fn draw(&self, random: &mut impl Random) -> ImageFault {
        match self {
            ImageFault::Wipe => ImageFault::Wipe,
            ImageFault::Swap => ImageFault::Swap,
            ImageFault::Rollback { age_ns } => ImageFault::Rollback { age_ns: age_ns.draw(random) },
            ImageFault::Lose { files } => ImageFault::Lose { files: *files },
        }
    }
}

impl<T: Value> From<ImageFault<T>> for Fault<T> {
    fn from(fault: ImageFault<T>) -> Fault<T> {
        Fault::Image(fault)
    }
}
