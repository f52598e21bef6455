//! Settings reductions: turn off background traffic, and reset settings to their defaults.

use std::ops::Range;

use mettle_scenarios::Plan;
use mettle_server::probe::NAMES;

use super::super::search::{Part, Smallest};
use crate::planner;

/// Kinds of background traffic, such as compactions and watchers. Removing one turns it off.
pub(in super::super) struct Habits;

/// Each function turns off one kind of background traffic.
const HABITS: [fn(&mut Plan); 5] = [
    |plan| (plan.traffic.calls.questions, plan.traffic.calls.wrong_questions) = (0, 0),
    |plan| plan.traffic.progress_every_ns = 0,
    |plan| plan.traffic.compact_every_ns = 0,
    |plan| plan.traffic.watchers = 0,
    |plan| plan.traffic.evidence = false,
];

/// Settings that differ from the defaults. Removing one resets it.
pub(in super::super) struct Settings {
    /// A plan with every setting at its default.
    pub(in super::super) usual: Plan,
}

/// Each function copies one setting or group of settings from the second plan to the first.
const SETTINGS: [fn(&mut Plan, &Plan); 19] = [
    |plan, usual| plan.cluster.clone_from(&usual.cluster),
    |plan, usual| plan.limits.clone_from(&usual.limits),
    |plan, usual| plan.network.clone_from(&usual.network),
    |plan, usual| plan.disk.clone_from(&usual.disk),
    |plan, usual| plan.disk.unsynced = usual.disk.unsynced,
    |plan, usual| plan.unrestricted = usual.unrestricted,
    |plan, usual| plan.traffic.key_space.clone_from(&usual.traffic.key_space),
    |plan, usual| plan.traffic.values.clone_from(&usual.traffic.values),
    |plan, usual| plan.traffic.watch.clone_from(&usual.traffic.watch),
    |plan, usual| plan.traffic.weights.clone_from(&usual.traffic.weights),
    |plan, usual| plan.traffic.deadline_ns = usual.traffic.deadline_ns,
    |plan, usual| plan.traffic.compact_ahead = usual.traffic.compact_ahead,
    |plan, usual| plan.traffic.calls.hurried_permille = usual.traffic.calls.hurried_permille,
    |plan, usual| plan.traffic.calls.abandoned_permille = usual.traffic.calls.abandoned_permille,
    |plan, usual| plan.traffic.calls.readers_permille = usual.traffic.calls.readers_permille,
    // With a recorded workload, resetting the following settings would change when its operations start.
    |plan, usual| {
        if plan.tape.is_none() {
            plan.traffic.depth = usual.traffic.depth;
        }
    },
    |plan, usual| {
        if plan.tape.is_none() {
            plan.traffic.rate = usual.traffic.rate;
        }
    },
    |plan, usual| {
        if plan.tape.is_none() {
            plan.traffic.pace_ns = usual.traffic.pace_ns;
        }
    },
    |plan, usual| {
        if plan.tape.is_none() {
            plan.traffic.together_ns = usual.traffic.together_ns;
        }
    },
];

/// Returns the plan of an empty scenario, in which every setting has its default.
pub(in super::super) fn usual(seed: u64) -> Plan {
    let text = "title = 'usual'\nwhy = 'nothing is said'\n[cluster]\n";
    let scenario = mettle_scenarios::parse("usual", "usual", text, NAMES);
    planner::plan(&scenario.expect("every setting has a default"), seed, &[])
}

/// Returns the changes that would modify `plan`.
fn effective<C: Fn(&mut Plan)>(plan: &Plan, changes: impl Iterator<Item = C>) -> Vec<C> {
    let is_effective = |change: &C| {
        let mut changed = plan.clone();
        change(&mut changed);
        changed != *plan
    };
    changes.filter(is_effective).collect()
}

fn changed(plan: &Plan, changes: &[impl Fn(&mut Plan)]) -> Plan {
    let mut plan = plan.clone();
    for change in changes {
        change(&mut plan);
    }
    plan
}

impl Habits {
    fn left(plan: &Plan) -> Vec<impl Fn(&mut Plan)> {
        effective(plan, HABITS.iter())
    }
}

impl Part for Habits {
    fn count(&self, from: &Smallest) -> usize {
        Habits::left(&from.plan).len()
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        Some(changed(&from.plan, &Habits::left(&from.plan)[places]))
    }
}

impl Settings {
    fn unusual<'u>(&'u self, plan: &Plan) -> Vec<impl Fn(&mut Plan) + use<'u>> {
        effective(plan, SETTINGS.iter().map(|set| |plan: &mut Plan| set(plan, &self.usual)))
    }
}

impl Part for Settings {
    fn count(&self, from: &Smallest) -> usize {
        self.unusual(&from.plan).len()
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        Some(changed(&from.plan, &self.unusual(&from.plan)[places]))
    }
}
