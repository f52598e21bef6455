//! The ways to lose power: which moment each waits for, what it leaves on a disk, and what counts as its effect.

use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::{Keep, TornFiles, Unsynced};

use crate::disk::{self, DiskHandle, PowerLoss, PowerLossEffect};
use crate::member::Member;
use crate::run_context::RunContext;
use crate::sabotage::sabotaged;

/// A way to lose power.
pub(super) struct Loss {
    /// Whether a member's disk has something to lose in this way now.
    pub(super) is_ripe: fn(&DiskHandle, Member) -> bool,
    /// What the disk keeps.
    pub(super) policy: PowerLoss,
    /// How much was lost in this way.
    pub(super) counts: fn(PowerLossEffect) -> u64,
}

impl Loss {
    /// Whatever the keys of the fault allow.
    pub(super) fn any(unsynced: Unsynced) -> Loss {
        Loss {
            is_ripe: DiskHandle::has_unsynced,
            policy: policy(unsynced),
            counts: |it| it.sectors_lost + it.sectors_torn + it.sectors_garbage + it.names_lost,
        }
    }

    /// Whole sectors are lost.
    pub(super) fn of_sectors(run: &RunContext, planned: &PlannedFault) -> Loss {
        let keep = drawn(run, planned, [Keep::None, Keep::Prefix, Keep::Subset]);
        Loss { counts: |it| it.sectors_lost, ..Loss::any(Unsynced { keep, ..WHOLE }) }
    }

    /// Sectors of any file are torn.
    pub(super) fn torn(run: &RunContext, planned: &PlannedFault) -> Loss {
        let unsynced = Unsynced {
            keep: Keep::Prefix,
            torn_permille: 600,
            sector_bytes: drawn(run, planned, [512, 4096]),
            torn_files: TornFiles::Any,
        };
        Loss { counts: |it| it.sectors_torn + it.sectors_garbage, ..Loss::any(unsynced) }
    }

    /// Changes of directories are undone.
    pub(super) fn of_names() -> Loss {
        Loss {
            is_ripe: DiskHandle::has_unsynced_names,
            counts: |it| it.names_lost,
            ..Loss::any(WHOLE)
        }
    }
}

/// Nothing that was not synced stays, and no sector is torn.
const WHOLE: Unsynced =
    Unsynced { keep: Keep::None, torn_permille: 0, sector_bytes: 512, torn_files: TornFiles::Wal };

fn drawn<T: Copy, const N: usize>(run: &RunContext, planned: &PlannedFault, among: [T; N]) -> T {
    let mut stream = run.environment.streams.open("way to lose power", planned.id.into(), 0);
    among[stream.below(N as u64) as usize]
}

fn policy(unsynced: Unsynced) -> PowerLoss {
    PowerLoss {
        keep: match unsynced.keep {
            Keep::None => disk::Keep::Nothing,
            Keep::All => disk::Keep::Everything,
            _ if sabotaged!("a power loss keeps nothing") => disk::Keep::Nothing,
            Keep::Prefix => disk::Keep::Prefix,
            Keep::Subset => disk::Keep::Subset,
        },
        // Half of the torn sectors hold old bytes beside the new ones, half garbage.
        tear_ppm: unsynced.torn_permille * 500,
        garbage_ppm: unsynced.torn_permille * 500,
        damage: match unsynced.torn_files {
            TornFiles::Wal => disk::FileClass::Wal,
            TornFiles::Any => disk::FileClass::Any,
        },
        region: unsynced.sector_bytes.into(),
        // redb trusts the sector of its header to be written as a whole, as devices promise.
        spares_header: true,
    }
}
