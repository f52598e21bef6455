//! Selects a plan's directed tests: fixed test sequences that run after the random workload.

use mettle_scenarios::Plan;
use mettle_scenarios::directed::{DirectedTest, Need, Selection};
use mettle_scenarios::fault::{DiskFault, Fault, FileClass};
use mettle_scenarios::settings::ServiceSettings;

use crate::stream::Streams;

/// Returns the directed tests of a plan, in the order in which they run.
pub fn directed_tests(plan: &Plan) -> Vec<DirectedTest> {
    let selection = match &plan.directed_tests {
        Some(tests) => Selection::Named(tests.clone()),
        // The builds that wrote no list ran no test in such a plan.
        None if plan.has_maintenance() || plan.traffic.access => Selection::None,
        // A tighter limit was chosen for the plan's own faults. A test that stops the leader cannot meet it.
        None if plan.service.recovery < ServiceSettings::default().recovery => Selection::None,
        None if plan.service.trials => Selection::All,
        None => Selection::Basic,
    };
    let mut tests = draw(plan, &selection, Streams::new(plan.seed));
    // A plan without a list must keep its meaning when tests are added.
    tests.retain(|test| plan.directed_tests.is_some() || test.is_implied_by_old_plans());
    tests
}

pub(super) fn draw(plan: &Plan, selection: &Selection, streams: Streams) -> Vec<DirectedTest> {
    let is_drawn = |test: DirectedTest| {
        let mut stream = streams.open(test.stream(), 0, 0);
        can_run(plan, test) && test.is_drawn(plan.voters(), &mut stream)
    };
    let is_selected = |test: &DirectedTest| match selection {
        Selection::None => false,
        Selection::Basic => test.is_basic() && is_drawn(*test),
        Selection::All => is_drawn(*test),
        Selection::Named(tests) => tests.contains(test),
    };
    DirectedTest::ALL.iter().copied().filter(is_selected).collect()
}

/// Sometimes adds the test that sends every administrative call, more often if the members differ in their roles.
pub(super) fn add_admin_calls(plan: &Plan, tests: &mut Vec<DirectedTest>, streams: Streams) {
    let test = DirectedTest::InvalidMemberChanges;
    let one_in = if plan.arbiter().is_some() || plan.voters() < plan.members { 4 } else { 16 };
    if streams.open("plan admin calls", 0, 0).below(one_in) == 0
        && can_run(plan, test)
        && let Err(at) = tests.binary_search_by_key(&test.id(), |it| it.id())
    {
        tests.insert(at, test);
    }
}

/// Returns whether the plan meets all preconditions of the test.
pub fn can_run(plan: &Plan, test: DirectedTest) -> bool {
    unmet_need(plan, test).is_none()
}

/// Returns the first precondition of the test that the plan does not meet.
pub fn unmet_need(plan: &Plan, test: DirectedTest) -> Option<Need> {
    test.needs().iter().copied().find(|need| !meets(plan, *need))
}

/// Returns whether the plan meets a precondition.
pub fn meets(plan: &Plan, need: Need) -> bool {
    let has = |is_it: fn(&Fault) -> bool| plan.faults.iter().any(|planned| is_it(&planned.fault));
    match need {
        Need::ThreeMembers => plan.voters() >= 3,
        Need::Leases => plan.traffic.weights.lease > 0,
        // Operator faults do not count, because a replaced member gets a new disk.
        Need::IntactDisks => !has(|fault| fault.damages() && !matches!(fault, Fault::Operator(_))),
        Need::WalBitRot => has(|fault| {
            matches!(
                fault,
                Fault::Disk(DiskFault::BitRot { files: FileClass::Wal | FileClass::Any, .. })
            )
        }),
        Need::DiskFull => has(|fault| matches!(fault, Fault::Disk(DiskFault::DiskFull { .. }))),
        Need::ShortLog => plan.cluster.snapshot_count + plan.cluster.catch_up_entries <= 392,
        Need::SmallResponses => plan.limits.response_bytes <= 12 << 10,
        Need::SmallOutbox => plan.limits.outbox_bytes < 34 << 10,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(keys: &str, seed: u64) -> Plan {
        let text = format!("title = 't'\nwhy = 'w'\n{keys}\n[cluster]\n");
        crate::planner::plan(
            &mettle_scenarios::parse("x", "x", &text, &[]).unwrap(),
            seed,
            &[],
            &[],
        )
    }

    #[test]
    fn a_plan_lists_only_what_its_scenario_asks_for() {
        let drawn = |keys| {
            (0..200).flat_map(|seed| plan(keys, seed).directed_tests.unwrap()).collect::<Vec<_>>()
        };
        assert_eq!(drawn(""), []);
        assert!(drawn("directed_tests = 'basic'").iter().all(|test| test.is_basic()));
        let all = drawn("directed_tests = 'all'");
        assert!(all.contains(&DirectedTest::DeposedLeader));
        assert!(!all.contains(&DirectedTest::SuspendedLeader), "this test needs a lease workload");
    }

    #[test]
    fn an_older_plan_draws_its_tests_from_its_seed() {
        let mut later = 0;
        for seed in 0..50 {
            let new = plan("[service]\ntrials = true", seed);
            let old = Plan { directed_tests: None, ..new.clone() };
            let mut listed = new.directed_tests.unwrap();
            later += listed.extract_if(.., |test| !test.is_implied_by_old_plans()).count();
            assert_eq!(directed_tests(&old), listed);
        }
        assert!(later > 0);
    }
}
