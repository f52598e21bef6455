//! Failed syncs for every system but `mettled`: as on today's Linux, unless the scenario asks for worse.
//!
//! Linux marks the pages of a failed write-back clean, and keeps them. The next write to such a block saves all of it.
//! So a program that trusts a failed sync loses data only if the power fails first, which is rare unless it is aimed.

use mettle_scenarios::fault::{
    DiskFault, FailedSync, Fault, FileClass, Group, ProcessFault, Start, Target, Trigger,
};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::{Keep, Unsynced, Writeback};
use mettle_scenarios::swarm::Swarm;
use mettle_scenarios::time::SECOND;
use mettle_scenarios::{Plan, Scenario};

use super::{IDS_PER_RULE, IDS_PER_STEP, is_written};
use crate::stream::Streams;

/// An aimed power loss lets this many syncs pass: none for a program that ignores the error, one for a program that
/// retries, and more for one that then syncs other files.
const SYNCS_BEFORE_LOSS: [u64; 6] = [0, 0, 1, 1, 1, 2];

/// One in this many seeds has a series of single errors.
const SERIES_ONE_IN: u64 = 10;
const SERIES_LENGTH: u32 = 4;
/// The series has the ids of a rule that no scenario reaches.
const SERIES_RULE: u32 = IDS_PER_STEP / IDS_PER_RULE - 1;

/// Gives a plan the disk of today's Linux, except where its scenario opts out.
pub fn as_on_linux(plan: &mut Plan, scenario: &Scenario) {
    plan.disk.writeback.get_or_insert(Writeback::Block);
    if scenario.swarm.as_ref().is_some_and(|swarm| swarm.dropped_cache) {
        return;
    }
    for planned in plan.faults.iter_mut().filter(|planned| !is_written(scenario, planned)) {
        if let Fault::Disk(DiskFault::SyncError { cache, .. }) = &mut planned.fault {
            *cache = FailedSync::Kept;
        }
    }
}

/// Adds a series of single failed syncs to some seeds of a swarm that aims faults, for [`aim_power_losses`] to follow.
/// Among many kinds of fault, too few seeds would draw one.
pub fn add_series(plan: &mut Plan, scenario: &Scenario) {
    let mut stream = Streams::new(plan.seed).open("plan failed syncs", 0, 0);
    let is_wanted =
        |swarm: &Swarm| swarm.aimed > 0 && swarm.draws("sync_error") && swarm.draws("power_loss");
    if !scenario.swarm.as_ref().is_some_and(is_wanted) || stream.below(SERIES_ONE_IN) != 0 {
        return;
    }
    let period_ns = plan.duration_ns / u64::from(SERIES_LENGTH);
    let error =
        DiskFault::SyncError { files: FileClass::Any, sticky: false, cache: FailedSync::Kept };
    plan.faults.extend((0..SERIES_LENGTH).map(|number| PlannedFault {
        id: SERIES_RULE * IDS_PER_RULE + number,
        fault: error.clone().into(),
        target: Target::Group(if stream.below(2) == 0 { Group::Any } else { Group::All }),
        at_ns: u64::from(number) * period_ns + stream.between(0, period_ns / 2),
        duration_ns: period_ns / 4,
        name: None,
        start: None,
    }));
    plan.faults.sort_by_key(|planned| (planned.at_ns, planned.id));
}

/// Lets a power loss follow three in four of a swarm's failed syncs, if the swarm has that kind of fault. It interrupts
/// one of the next syncs, which could save the block. `sync_started` is the probe of a sync that does not fail.
pub fn aim_power_losses(plan: &mut Plan, scenario: &Scenario, sync_started: &str) {
    if !scenario.swarm.as_ref().is_some_and(|swarm| swarm.draws("power_loss")) {
        return;
    }
    let is_drawn = |planned: &&PlannedFault| fails_syncs(planned) && !is_written(scenario, planned);
    let errors: Vec<PlannedFault> = plan.faults.iter().filter(is_drawn).cloned().collect();
    let unsynced = Unsynced { keep: Keep::None, torn_permille: 0, ..plan.disk.unsynced };
    for error in errors {
        let mut stream = Streams::new(plan.seed).open("plan aimed power loss", error.id.into(), 0);
        if stream.below(4) == 0 {
            continue;
        }
        let mut id = error.id;
        while plan.faults.iter().any(|planned| planned.id == id) {
            id += IDS_PER_STEP;
        }
        let start = Start {
            follows: Some(error.id),
            after: Some(Trigger::Probe(sync_started.to_owned())),
            skip: SYNCS_BEFORE_LOSS[stream.below(SYNCS_BEFORE_LOSS.len() as u64) as usize],
            // The earlier replies leave meanwhile.
            delay_ns: plan.disk.sync.base_ns / 2,
            until_ns: plan.duration_ns,
        };
        plan.faults.push(PlannedFault {
            id,
            fault: ProcessFault::PowerLoss { unsynced }.into(),
            target: Target::Group(Group::Struck),
            at_ns: error.at_ns,
            duration_ns: stream.between(SECOND / 10, SECOND),
            name: None,
            start: Some(start),
        });
    }
    plan.faults.sort_by_key(|planned| (planned.at_ns, planned.id));
}

/// Names what the failed syncs of a run have done that today's Linux does not. `had_effect` gets a fault's id.
pub fn unlike_linux(plan: &Plan, had_effect: impl Fn(u32) -> bool) -> Option<String> {
    let failed = || plan.faults.iter().filter(|it| fails_syncs(it) && had_effect(it.id));
    let drops = |planned: &PlannedFault| {
        matches!(
            planned.fault,
            Fault::Disk(DiskFault::SyncError { cache: FailedSync::Dropped, .. })
        )
    };
    let is_partial = plan.disk.writeback != Some(Writeback::Block) && failed().next().is_some();
    let settings = match (failed().any(drops), is_partial) {
        (false, false) => return None,
        (true, false) => r#"`cache = "dropped"`"#,
        (false, true) => r#"`writeback = "sector"`"#,
        (true, true) => r#"`cache = "dropped"` and `writeback = "sector"`"#,
    };
    Some(format!("unlike today's Linux, a sync failed with {settings}"))
}

fn fails_syncs(planned: &PlannedFault) -> bool {
    matches!(&planned.fault, Fault::Disk(fault) if fault.fails_syncs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::planner::{rule_of, without_quiet_period};

    const SWARM: &str = "[swarm]\nonly = ['sync_error', 'power_loss']\nleft_out_permille = 0\n";

    fn scenario(tables: &str) -> Scenario {
        let text = format!("title = 't'\nwhy = 'w'\n[cluster]\n{tables}");
        mettle_scenarios::parse("test", "test", &text, &[]).unwrap()
    }

    fn plans(tables: &str) -> Vec<Plan> {
        let scenario = scenario(tables);
        let plan = |seed| {
            let mut plan = without_quiet_period(&scenario, seed, &[], &[]);
            as_on_linux(&mut plan, &scenario);
            add_series(&mut plan, &scenario);
            aim_power_losses(&mut plan, &scenario, "sync started");
            plan
        };
        (0..40).map(plan).collect()
    }

    fn notes(tables: &str) -> String {
        plans(tables).iter().filter_map(|plan| unlike_linux(plan, |_| true)).collect()
    }

    #[test]
    fn only_a_scenario_that_asks_gets_a_disk_unlike_linux() {
        let named = |tables: &str| ["dropped", "sector"].map(|it| notes(tables).contains(it));
        assert_eq!(named(SWARM), [false, false]);
        assert_eq!(named(&format!("{SWARM}faults = 0\naimed = 1")), [false, false]);
        assert_eq!(named(&format!("{SWARM}dropped_cache = true")), [true, false]);
        assert_eq!(named(&format!("{SWARM}[disk]\nwriteback = 'sector'")), [false, true]);
        let written = "[[fault]]\nkind = 'sync_error'\ncache = 'dropped'";
        assert_eq!(named(&format!("{SWARM}{written}")), [true, false]);
        assert_eq!(unlike_linux(&plans(written)[0], |_| false), None);
    }

    #[test]
    fn a_plan_without_the_setting_keeps_the_partial_writeback() {
        let scenario = scenario("[[fault]]\nkind = 'no_space'\nalso = 'syncs'");
        let text = without_quiet_period(&scenario, 0, &[], &[]).print();
        assert!(!text.contains("writeback"));
        let stored = Plan::parse("plan.json", &text, &[]).unwrap();
        assert!(unlike_linux(&stored, |_| true).unwrap().contains("sector"));
    }

    #[test]
    fn power_losses_are_aimed_only_if_the_swarm_has_them() {
        let aimed = |plans: &[Plan]| {
            let faults = plans.iter().flat_map(|plan| &plan.faults);
            faults
                .filter(|it| it.trigger().and_then(Trigger::probe) == Some("sync started"))
                .count()
        };
        let with = plans(&format!("{SWARM}faults = 0\naimed = 1"));
        let has_series = |plan: &&Plan| plan.faults.iter().any(|it| rule_of(it.id) == SERIES_RULE);
        assert!(aimed(&with) > 5 && (1..10).contains(&with.iter().filter(has_series).count()));
        for plan in with {
            for text in [plan.print(), plan.print_saved()] {
                assert_eq!(Plan::parse("plan.json", &text, &["sync started"]).unwrap(), plan);
            }
        }
        assert_eq!(aimed(&plans("[swarm]\nonly = ['sync_error']\naimed = 1")), 0);
        let written = "[swarm]\nonly = ['power_loss']\n[[fault]]\nkind = 'sync_error'";
        assert_eq!(aimed(&plans(written)), 0);
    }
}
