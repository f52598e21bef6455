//! Settings reductions: turn off background traffic, and reset settings to their defaults.

use std::ops::Range;

use mettle_scenarios::Plan;
use mettle_scenarios::settings::DiskSettings;

use super::super::search::{Part, Smallest};
use crate::planner;

/// Kinds of background traffic, such as compactions and watchers. Removing one turns it off.
pub(in super::super) struct BackgroundTraffic;

/// Each function turns off one kind of background traffic.
const BACKGROUND_TRAFFIC: [fn(&mut Plan); 8] = [
    |plan| (plan.traffic.calls.questions, plan.traffic.calls.wrong_questions) = (0, 0),
    |plan| plan.traffic.progress_every_ns = 0,
    |plan| plan.traffic.compact_every_ns = 0,
    |plan| plan.traffic.watchers = 0,
    |plan| plan.traffic.evidence = false,
    |plan| {
        plan.traffic.cache_clients = 0;
        if let Some(tape) = &mut plan.tape {
            tape.steps.retain(|step| !step.is_cache());
        }
    },
    |plan| plan.traffic.calls.proxy_permille = 0,
    |plan| {
        plan.traffic.access = false;
        if let Some(tape) = &mut plan.tape {
            tape.steps.retain(|step| !step.is_access());
        }
    },
];

/// Settings that differ from the defaults. Removing one resets it.
pub(in super::super) struct Settings {
    /// A plan with every setting at its default.
    pub(in super::super) defaults: Plan,
}

/// Each function copies one setting or group of settings from the second plan to the first.
const SETTINGS: [fn(&mut Plan, &Plan); 26] = [
    |plan, defaults| plan.cluster.clone_from(&defaults.cluster),
    |plan, defaults| plan.limits.clone_from(&defaults.limits),
    |plan, defaults| plan.network.clone_from(&defaults.network),
    // The default `writeback` of a plan is harsher than Linux, and could bring in a failure of its own.
    |plan, defaults| {
        plan.disk = DiskSettings { writeback: plan.disk.writeback, ..defaults.disk.clone() };
    },
    |plan, defaults| plan.disk.unsynced = defaults.disk.unsynced,
    |plan, defaults| plan.unrestricted = defaults.unrestricted,
    |plan, defaults| plan.traffic.key_space.clone_from(&defaults.traffic.key_space),
    |plan, defaults| plan.traffic.values.clone_from(&defaults.traffic.values),
    |plan, defaults| plan.traffic.watch.clone_from(&defaults.traffic.watch),
    |plan, defaults| plan.traffic.weights.clone_from(&defaults.traffic.weights),
    |plan, defaults| plan.traffic.deadline_ns = defaults.traffic.deadline_ns,
    |plan, defaults| plan.traffic.compact_ahead = defaults.traffic.compact_ahead,
    |plan, defaults| plan.traffic.calls.hurried_permille = defaults.traffic.calls.hurried_permille,
    |plan, defaults| {
        plan.traffic.calls.abandoned_permille = defaults.traffic.calls.abandoned_permille;
    },
    |plan, defaults| plan.traffic.calls.readers_permille = defaults.traffic.calls.readers_permille,
    |plan, defaults| plan.traffic.calls.json_permille = defaults.traffic.calls.json_permille,
    |plan, defaults| plan.traffic.calls.gzip_permille = defaults.traffic.calls.gzip_permille,
    |plan, defaults| plan.traffic.calls.racing_permille = defaults.traffic.calls.racing_permille,
    |plan, defaults| plan.traffic.calls.holders_permille = defaults.traffic.calls.holders_permille,
    |plan, defaults| plan.traffic.longest_ttl_s = defaults.traffic.longest_ttl_s,
    |plan, defaults| plan.traffic.watch_for_ns = defaults.traffic.watch_for_ns,
    |plan, defaults| plan.limits.thresholds_permille = defaults.limits.thresholds_permille,
    // With a recorded workload, resetting the following settings would change when its operations start.
    |plan, defaults| {
        if plan.tape.is_none() {
            plan.traffic.depth = defaults.traffic.depth;
        }
    },
    |plan, defaults| {
        if plan.tape.is_none() {
            plan.traffic.rate = defaults.traffic.rate;
        }
    },
    |plan, defaults| {
        if plan.tape.is_none() {
            plan.traffic.pace_ns = defaults.traffic.pace_ns;
        }
    },
    |plan, defaults| {
        if plan.tape.is_none() {
            plan.traffic.together_ns = defaults.traffic.together_ns;
        }
    },
];

/// Returns the plan of an empty scenario, in which every setting has its default.
pub fn defaults(seed: u64) -> Plan {
    let text = "title = 'defaults'\nwhy = 'No setting is changed.'\n[cluster]\n";
    let scenario = mettle_scenarios::parse("defaults", "defaults", text, &[]);
    planner::plan(&scenario.expect("every setting has a default"), seed, &[], &[])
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
    // The faults of the proxy or a cache client go with their process.
    let orphans = plan
        .faults
        .iter()
        .filter(|it| !it.target.groups().iter().all(|group| plan.has_target(*group)));
    let ids: Vec<u32> = orphans.map(|fault| fault.id).collect();
    if ids.is_empty() { plan } else { super::faults::without(&plan, &ids) }
}

impl BackgroundTraffic {
    fn left(plan: &Plan) -> Vec<impl Fn(&mut Plan)> {
        effective(plan, BACKGROUND_TRAFFIC.iter())
    }
}

impl Part for BackgroundTraffic {
    fn count(&self, from: &Smallest) -> usize {
        BackgroundTraffic::left(&from.plan).len()
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        Some(changed(&from.plan, &BackgroundTraffic::left(&from.plan)[places]))
    }
}

impl Settings {
    fn non_default<'u>(&'u self, plan: &Plan) -> Vec<impl Fn(&mut Plan) + use<'u>> {
        effective(plan, SETTINGS.iter().map(|set| |plan: &mut Plan| set(plan, &self.defaults)))
    }
}

impl Part for Settings {
    fn count(&self, from: &Smallest) -> usize {
        self.non_default(&from.plan).len()
    }

    fn without(&self, from: &Smallest, places: Range<usize>) -> Option<Plan> {
        Some(changed(&from.plan, &self.non_default(&from.plan)[places]))
    }
}
