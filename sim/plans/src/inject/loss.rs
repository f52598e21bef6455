//! The kinds of power loss. Each defines when to cut the power, what the disk keeps, and what counts as an effect.

use mettle_scenarios::fault::ProcessFault;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::{Keep, TornFiles, Unsynced};

use super::Run;
use crate::disk::{self, DiskHandle, PowerLoss, PowerLossEffect};
use crate::member::Member;
use mettle_world::sabotaged;

/// Maximum time that a power loss waits for the disk to have unsynced data (ns).
pub(crate) const WAIT_MAX_NS: u64 = 200_000_000;
/// Polling interval during that wait, well below the duration of an fsync (ns).
pub const POLL_NS: u64 = 200_000;

/// One kind of power loss.
pub struct Loss {
    /// Returns whether a member's disk currently has unsynced data that this kind can lose.
    pub has_data_to_lose: fn(&DiskHandle, Member) -> bool,
    /// What happens to the unsynced data.
    pub policy: PowerLoss,
    /// Returns how many items this kind of power loss destroyed. The fault had an effect if there are any.
    pub counts: fn(PowerLossEffect) -> u64,
}

impl Loss {
    /// Returns the power loss with which a fault begins, if it is one.
    pub fn of(run: &impl Run, planned: &PlannedFault, fault: &ProcessFault) -> Option<Loss> {
        match *fault {
            ProcessFault::PowerLoss { unsynced } | ProcessFault::PowerLossMany { unsynced } => {
                Some(Loss::any(unsynced))
            }
            ProcessFault::LostUnsynced => Some(Loss::of_sectors(run, planned)),
            ProcessFault::TornWrite => Some(Loss::torn(run, planned)),
            ProcessFault::LostRename => Some(Loss::of_names()),
            _ => None,
        }
    }

    /// Waits briefly until a member of `group` has data to lose, but not beyond `until_ns`.
    pub async fn await_data<F: Future<Output = ()>>(
        &self,
        run: &impl Run,
        disks: &DiskHandle,
        group: &[Member],
        until_ns: u64,
        sleep_until: impl Fn(u64) -> F,
    ) {
        let until_ns = until_ns.min(run.now_ns() + WAIT_MAX_NS);
        let has_data = || group.iter().any(|member| (self.has_data_to_lose)(disks, *member));
        while !has_data() && run.now_ns() < until_ns {
            sleep_until(run.now_ns() + POLL_NS).await;
        }
    }

    /// Returns a power loss with the settings from the scenario.
    pub fn any(unsynced: Unsynced) -> Loss {
        Loss {
            has_data_to_lose: DiskHandle::has_unsynced,
            policy: policy(unsynced),
            counts: |it| it.sectors_lost + it.sectors_torn + it.sectors_garbage + it.names_lost,
        }
    }

    /// Returns a power loss that drops entire unsynced sectors and tears none.
    fn of_sectors(run: &impl Run, planned: &PlannedFault) -> Loss {
        let keep = drawn(run, planned, [Keep::None, Keep::Prefix, Keep::Subset]);
        Loss { counts: |it| it.sectors_lost, ..Loss::any(Unsynced { keep, ..NO_TEARING }) }
    }

    /// Returns a power loss that tears unsynced sectors of any file.
    fn torn(run: &impl Run, planned: &PlannedFault) -> Loss {
        let unsynced = Unsynced {
            keep: Keep::Prefix,
            torn_permille: 600,
            sector_bytes: drawn(run, planned, [512, 4096]),
            torn_files: TornFiles::Any,
        };
        Loss { counts: |it| it.sectors_torn + it.sectors_garbage, ..Loss::any(unsynced) }
    }

    /// Returns a power loss that undoes unsynced directory changes.
    fn of_names() -> Loss {
        Loss {
            has_data_to_lose: DiskHandle::has_unsynced_names,
            counts: |it| it.names_lost,
            ..Loss::any(NO_TEARING)
        }
    }
}

/// Settings that drop all unsynced data and tear no sector.
const NO_TEARING: Unsynced =
    Unsynced { keep: Keep::None, torn_permille: 0, sector_bytes: 512, torn_files: TornFiles::Wal };

fn drawn<T: Copy, const N: usize>(run: &impl Run, planned: &PlannedFault, among: [T; N]) -> T {
    let mut stream = run.streams().open("way to lose power", planned.id.into(), 0);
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
        // Half of the torn sectors mix old and new bytes, and the other half contain garbage.
        tear_ppm: unsynced.torn_permille * 500,
        garbage_ppm: unsynced.torn_permille * 500,
        damage: match unsynced.torn_files {
            TornFiles::Wal => disk::FileClass::Wal,
            TornFiles::Any => disk::FileClass::Any,
        },
        region: unsynced.sector_bytes.into(),
        // redb assumes that its header sector is written atomically, as real devices guarantee.
        spares_header: true,
    }
}
