//! Tests the scenarios and plans in the repository. They may name the server's probes and the harness's actions.

use std::collections::BTreeSet;
use std::path::Path;

use mettle_scenarios::catalog::below;
use mettle_scenarios::plan::SAVED_BYTES_MAX;
use mettle_scenarios::planted::Bug;
use mettle_scenarios::{Plan, Scenario, load};
use mettle_server::probe::NAMES;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap()
}

fn shipped() -> Vec<Scenario> {
    let files = below(&root().join("scenarios")).unwrap();
    files.iter().map(|file| load(file, NAMES).unwrap_or_else(|error| panic!("{error}"))).collect()
}

#[test]
fn every_shipped_scenario_loads() {
    let names: Vec<String> = shipped().into_iter().map(|scenario| scenario.name).collect();
    assert!(names.len() >= 12, "{names:?}");
    assert_eq!(shipped().into_iter().flat_map(|it| it.warnings).collect::<Vec<_>>(), []);
    for name in ["faults/standard", "faults/leader-partition", "smoke/basic-3"] {
        assert!(names.iter().any(|found| found == name), "{name} is missing");
    }
}

#[test]
fn planted_bugs_and_their_scenarios_match() {
    let shipped: BTreeSet<String> = shipped().into_iter().map(|one| one.name).collect();
    let hunted = Bug::all().filter(|bug| !bug.is_regression());
    let catching: BTreeSet<&str> = hunted.map(Bug::scenario).collect();
    for scenario in &catching {
        assert!(shipped.contains(*scenario), "planted.toml names the missing scenario {scenario}");
    }
    let names: BTreeSet<&str> = Bug::with_retired().map(Bug::name).collect();
    assert_eq!(names.len(), Bug::with_retired().count(), "bug ids must be unique");
    for scenario in shipped.iter().filter(|name| name.starts_with("planted/")) {
        assert!(catching.contains(&scenario[..]), "no bug in planted.toml uses {scenario}");
    }
}

#[test]
fn fault_scenarios_require_at_least_200_operations() {
    for scenario in shipped() {
        let small = scenario.floor.ok_operations.is_some_and(|floor| floor < 200);
        assert!(!small || !scenario.name.starts_with("faults/"), "{}", scenario.name);
    }
}

#[test]
fn saved_plans_are_small_and_follow_the_defaults() {
    let remedy = "remedy: cargo sim planted --saved --renew";
    for bug in Bug::with_retired() {
        for path in bug.saved_plans() {
            let (name, text) = (path.display(), std::fs::read_to_string(root().join(&path)));
            let text = text.unwrap_or_else(|error| panic!("{name}: {error}\n{remedy} {bug}"));
            let plan = Plan::parse(&name.to_string(), &text, NAMES).unwrap();
            assert!(text.len() <= SAVED_BYTES_MAX, "{name} is too large\n{remedy} {bug}");
            assert!(plan.print_saved() == text, "{name} is not in saved form\n{remedy} {bug}");
            assert_eq!(plan.limits.redb == 1, bug.needs_redb(), "{name} has the wrong backend");
        }
    }
}
