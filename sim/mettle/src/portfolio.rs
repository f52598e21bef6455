//! Divides the seeds of a swarm among kinds of run, and among boots.
//!
//! A full run checks everything, but spends most of its time booting and idling. Each of the others looks for one kind
//! of bug, ends with its faults, and continues from a boot that it shares with its neighbours.

use mettle_plans::planner::{compress_faults, heal_by};
use mettle_scenarios::plan::{Boot, Focus};
use mettle_scenarios::settings::DiskSettings;
use mettle_scenarios::time::SECOND;
use mettle_scenarios::{Plan, Scenario};

use crate::Role;
use crate::long_fault::Style;
use crate::script::Phase;
use crate::system::{Shape, System};

/// The kinds of consecutive seeds, from 0 on. `None` is a full run.
const ROUND: [Option<Focus>; 16] = {
    let (short, long, held) =
        (Some(Focus::Short), Some(Focus::LongFaults), Some(Focus::HeldThreads));
    [
        None, short, held, long, short, short, short, held, short, short, short, long, held, short,
        short, short,
    ]
};
/// The number of consecutive seeds that share a boot.
const SEEDS_PER_BOOT: u64 = 64;

/// A short run is at most this many times shorter than a full one's faults, and lasts at least this long (ns).
const COMPRESSION_MAX: u64 = 4;
const SHORT_NS_MIN: u64 = SECOND;

/// What one seed is spent on.
#[derive(Clone, Copy)]
pub(crate) struct Share {
    pub(crate) focus: Option<Focus>,
    pub(crate) long_faults: Option<Style>,
}

impl Share {
    pub(crate) const SHORT: Share = Share { focus: Some(Focus::Short), long_faults: None };

    pub(crate) fn of(
        seed: u64,
        scenario: &Scenario,
        system: &System,
        holds_threads: bool,
    ) -> Share {
        if !applies(scenario, system) {
            return Share { focus: None, long_faults: Style::of(seed) };
        }
        let (round, place) = (seed / ROUND.len() as u64, seed as usize % ROUND.len());
        let focus = match ROUND[place] {
            Some(Focus::HeldThreads) if !holds_threads => Some(Focus::LongFaults),
            focus => focus,
        };
        let long_faults = match focus {
            None => Style::of(round),
            // Every odd number has a style.
            Some(Focus::LongFaults) => Style::of(2 * (seed / 8 % 4) + 1),
            Some(Focus::Short | Focus::HeldThreads | Focus::Continuation) => None,
        };
        Share { focus, long_faults }
    }

    pub(crate) fn may_hold_threads(self) -> bool {
        matches!(self.focus, None | Some(Focus::HeldThreads))
    }
}

/// A test whose author has placed anything in time runs as written. One without clients may do all its work at the start.
/// The nodes of a single process cannot be copied.
pub(crate) fn applies(scenario: &Scenario, system: &System) -> bool {
    matches!(system.shape, Shape::Cluster { client: Some(_), .. })
        && !system.is_single_process()
        && scenario.swarm.as_ref().is_some_and(|swarm| swarm.faults.most() > 0)
        && scenario.faults.is_empty()
        && !system.roles().iter().any(Role::joins_later)
        && system.scripts_of(Phase::Traffic).next().is_none()
}

/// Returns the first of these seeds that is a full run, unless all are.
pub(crate) fn first_full(
    seeds: impl Iterator<Item = u64>,
    scenario: &Scenario,
    system: &System,
) -> Option<u64> {
    let is_full = |seed: &u64| ROUND[*seed as usize % ROUND.len()].is_none();
    seeds.take(ROUND.len()).find(is_full).filter(|_| applies(scenario, system))
}

/// Returns the seed whose boot a seed shares.
pub(crate) fn boot_seed(seed: u64) -> u64 {
    seed - seed % SEEDS_PER_BOOT
}

/// Gives a plan the boot of another, with the settings that a boot depends on.
pub(crate) fn share_boot(plan: &mut Plan, of: Plan) {
    plan.boot = Some(Boot { seed: of.seed, within_ns: of.converge_ns });
    plan.network = of.network;
    plan.disk = DiskSettings { unsynced: plan.disk.unsynced, ..of.disk };
    plan.traffic.deadline_ns = of.traffic.deadline_ns;
}

/// Moves the faults of a short or held-thread run closer together, and shortens them alike.
pub(crate) fn compress(plan: &mut Plan) {
    let Some(focus @ (Focus::Short | Focus::HeldThreads)) = plan.focus else { return };
    let whole_ns = plan.duration_ns;
    compress_faults(plan, (whole_ns / SHORT_NS_MIN).clamp(1, COMPRESSION_MAX));
    // A race needs requests that are being served, so the traffic goes on without faults.
    if focus == Focus::HeldThreads {
        heal_by(plan, plan.duration_ns);
        plan.duration_ns = whole_ns;
    }
}

/// Returns the name under which a verdict counts a kind of run, and what such a run does not check.
pub(crate) fn describe(focus: Focus) -> (&'static str, &'static str) {
    match focus {
        Focus::Short => (
            "short run",
            "the first start, long faults, held threads and a steady cluster, because the run is a short one",
        ),
        Focus::LongFaults => (
            "long-fault run",
            "the first start, held threads and a steady cluster, because the run is for long faults",
        ),
        Focus::HeldThreads => (
            "held-thread run",
            "the first start, long faults and a steady cluster, because the run is for held threads",
        ),
        Focus::Continuation => (
            "continuation",
            "a steady cluster, because the run continues another with a few more faults",
        ),
    }
}
