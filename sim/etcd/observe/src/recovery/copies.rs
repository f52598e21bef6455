//! Follows the members' storage events, and chooses the moments at which their files are copied.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use mettle_checker::display::time;
use mettle_platform::hook::StorageEvent;
use mettle_scenarios::checks::{self, Cases};
use mettle_world::disk::{FileClass, Keep, PowerLoss};
use mettle_world::environment::Environment;
use mettle_world::member::Member;
use mettle_world::stream::Stream;

use super::budget::Budget;
use super::expected_log::{Batch, ExpectedLog};
use super::expected_state::ExpectedState;
use super::memory_disk::MemoryDisk;
use super::restart::{Extent, Restart};
use super::server::{Owner, Recovery};
use crate::violation::MaybeViolation;
use crate::wal::STATE_FILE;

/// The probes between the steps of work on the WAL, or on the state file's name.
pub const PROBES: [&str; 12] = [
    "scrub found a damaged wal segment",
    "disk full, ballast released",
    "disk has space again",
    "log truncated for a downgrade",
    "snapshot in place",
    "snapshot written, not yet in place",
    "state defragmented",
    "wal buffer written out early",
    "wal segment recycled",
    "wal segment rolled",
    "wal segments removed",
    "wal written, not yet synced",
];

/// The disks to copy, and the server that opens the copies.
pub(crate) struct Source {
    pub(crate) environment: Environment,
    pub(crate) recovery: Arc<dyn Recovery>,
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Source").finish_non_exhaustive()
    }
}

/// An occasion for a copy.
#[derive(Clone, Copy)]
pub(crate) struct Moment {
    name: &'static str,
    extent: Extent,
    /// Whether the power may also fail later, during the I/O that is already issued.
    looks_ahead: bool,
}

impl Moment {
    pub(crate) fn at_probe(name: &'static str) -> Option<Moment> {
        PROBES.contains(&name).then_some(Moment {
            name,
            extent: Extent::StateAndWal,
            looks_ahead: false,
        })
    }
}

/// What one process has reported.
#[derive(Default)]
struct Process {
    /// Set once it has recovered. Until then, its files may be incomplete.
    opened: Option<Owner>,
    log: ExpectedLog,
    state: ExpectedState,
}

#[derive(Default)]
pub(crate) struct Copies {
    processes: BTreeMap<Member, Process>,
    budget: Budget,
    /// The number of copies by what became of them, and by the name of the moment.
    pub(crate) counts: BTreeMap<(&'static str, &'static str), u64>,
    pub(crate) cases: Cases,
    /// The first violation. It ends the check, because such a bug repeats.
    pub(crate) violation: MaybeViolation,
}

impl Copies {
    pub(crate) fn begin_process(&mut self, member: Member) {
        self.processes.remove(&member);
    }

    /// Updates what a member's files must hold. Returns the occasion for a copy that the event gives.
    pub(crate) fn follow(&mut self, member: Member, event: &StorageEvent<'_>) -> Option<Moment> {
        let Process { opened, log, state } = self.processes.entry(member).or_default();
        let moment = |name, extent, looks_ahead| Some(Moment { name, extent, looks_ahead });
        match *event {
            StorageEvent::Opened { owner: (cluster_id, member_id), is_keyless } => {
                *opened = Some(Owner { cluster_id, member_id, is_keyless });
            }
            StorageEvent::Submitted { token, hard_state, snapshot, entries } => {
                log.pending.push_back(Batch {
                    token,
                    hard_state,
                    snapshot,
                    entries: entries.to_vec(),
                });
            }
            StorageEvent::State(index, parts) => {
                if let Err(reason) = state.reported(index, parts.to_vec()) {
                    let reason = format!("after a power loss, {member} {reason}");
                    self.violation = Some((checks::COPY_STATE, reason));
                }
            }
            StorageEvent::Persisted(token) => {
                return moment(log.persisted(token), Extent::StateAndWal, false);
            }
            StorageEvent::Flushed(index) if index > state.flushed => {
                state.flushed = index;
                return moment("flush completed", Extent::State, false);
            }
            StorageEvent::Step(name) => return moment(name, Extent::State, true),
            _ => {}
        }
        None
    }

    /// Opens a copy of a member's files, if the budget allows.
    pub(crate) fn open(
        &mut self,
        source: &Source,
        member: Member,
        moment: Moment,
        is_damaged: bool,
    ) {
        let (world, recovery) = (&source.environment, &*source.recovery);
        let Some(Process { opened: Some(owner), log, state }) = self.processes.get_mut(&member)
        else {
            return;
        };
        let Moment { name, extent, looks_ahead } = moment;
        let mut count = |result| *self.counts.entry((result, name)).or_default() += 1;
        let extent = match extent {
            Extent::StateAndWal if is_damaged => return count("skipped for damage"),
            _ if is_damaged => Extent::DamagedState,
            _ => extent,
        };
        let wanted = |path: &str| {
            path == STATE_FILE
                || extent == Extent::StateAndWal
                    && path.starts_with("wal/")
                    && !path.contains(".spare")
        };
        let (volume, events) = (world.disk.volume(member), world.trace.events());
        let volume = volume.lock().expect("disk mutex poisoned");
        if !self.budget.admits(name, volume.bytes_of(wanted), events) {
            return count("skipped for cost");
        }
        count("opened");
        let (mut stream, now_ns) =
            (world.streams.open("power-loss copy", member.into(), events), world.now_ns());
        let at_ns =
            if looks_ahead { volume.draw_pending_moment(now_ns, &mut stream) } else { now_ns };
        let files = volume.preview_power_loss(at_ns, draw_policy(&mut stream), wanted);
        drop(volume);
        let (disk, cases) = (Arc::new(MemoryDisk::new(files)), &mut self.cases);
        let restart = Restart { disk, recovery, owner: *owner, log, state, cases };
        self.violation = restart.check(extent).err().map(|(check, reason)| {
            let copy =
                format!("a copy of its disk as a power loss at {} would leave it", time(at_ns));
            (check, format!("{member} was started in a trial from {copy} ({name}): it {reason}"))
        });
    }
}

fn draw_policy(stream: &mut Stream) -> PowerLoss {
    let keeps = [Keep::Nothing, Keep::Everything, Keep::Prefix, Keep::Subset, Keep::Subset];
    let torn_ppm = [0, 0, 200_000][stream.below(3) as usize];
    PowerLoss {
        keep: keeps[stream.below(keeps.len() as u64) as usize],
        tear_ppm: torn_ppm,
        garbage_ppm: torn_ppm,
        damage: FileClass::Any,
        region: [512, 4096][stream.below(2) as usize],
        spares_header: true,
    }
}
