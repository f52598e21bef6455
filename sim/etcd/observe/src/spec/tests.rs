//! Declares an action outside `mettle-scenarios`, and follows it through scenarios, plans, swarms and pages.

use std::collections::BTreeSet;

use mettle_plans::planner;
use mettle_scenarios::kinds::{Declaration, Declared, Family, Need, Parameter};
use mettle_scenarios::time::{MILLISECOND, SECOND};
use mettle_scenarios::{Plan, fault, needs};
use serde_json::{Value, json};

use super::*;

const PAUSES: Parameter = Parameter::number("pauses", 1..=50, 4);
const GAP: Parameter = Parameter::time("gap", MILLISECOND..=SECOND);
const SUSPENDS: Parameter = Parameter::flag("suspends", false);
const ORDER: Parameter = Parameter::choice("order", &["together", "in_turn"]);

static STUTTER: Declaration = Declaration {
    name: "stutter",
    family: Family::Process,
    about: "Pauses the members repeatedly.",
    effect: "a member was paused",
    parameters: &[PAUSES, GAP, SUSPENDS, ORDER],
    duration_ns: Some(SECOND..=2 * SECOND),
    needs: &[Need::ThreeVoters],
    ..Declaration::DEFAULTS
};

mettle_scenarios::kinds::submit!(Declared(&STUTTER));

fn plan(text: &str, seed: u64) -> Result<Plan, String> {
    let text = format!("title = 't'\nwhy = 'w'\n[cluster]\n{text}");
    let scenario = mettle_scenarios::parse("x", "x", &text, &[]).map_err(|it| it.to_string())?;
    Ok(planner::plan(&scenario, seed, &[], &[]))
}

fn stutter(keys: &str, seed: u64) -> Result<Plan, String> {
    plan(&format!("[[fault]]\nkind = 'stutter'\n{keys}"), seed)
}

fn arguments(plan: &Plan) -> Vec<fault::NamedAction<u64>> {
    let stutters = plan.faults.iter().filter(|planned| planned.fault.word() == STUTTER.name);
    stutters.map(|planned| planned.arguments().clone()).collect()
}

#[test]
fn a_scenario_sets_the_parameters() {
    let plan = stutter("pauses = 7\ngap = '20ms'\nsuspends = true\norder = 'in_turn'", 1).unwrap();
    let it = &arguments(&plan)[0];
    assert_eq!((it.number(&PAUSES), it.number(&GAP)), (7, 20 * MILLISECOND));
    assert_eq!((it.flag(&SUSPENDS), it.choice(&ORDER)), (true, "in_turn"));
    assert_eq!(
        serde_json::to_string(&plan.faults[0].fault).unwrap(),
        r#"{"kind":"stutter","pauses":7,"gap_ns":20000000,"suspends":true,"order":"in_turn"}"#
    );
    assert_eq!(needs::of(plan.faults[0].fault.kind()), [Need::ThreeVoters]);
}

#[test]
fn each_seed_draws_from_a_range_or_a_list() {
    let drawn = |keys: &str, parameter: &Parameter| -> BTreeSet<u64> {
        (0..40).map(|seed| arguments(&stutter(keys, seed).unwrap())[0].number(parameter)).collect()
    };
    assert_eq!(drawn("", &PAUSES), [4].into());
    assert_eq!(drawn("pauses = '2..4'", &PAUSES), [2, 3, 4].into());
    assert_eq!(drawn("pauses = [1, 50]", &PAUSES), [1, 50].into());
    assert_eq!(drawn("pauses = [9]", &PAUSES), [9].into());
    assert_eq!(drawn("gap = '5ns..6ns'", &GAP), [5, 6].into());
}

#[test]
fn the_reader_rejects_invalid_parameters() {
    for (keys, expected) in [
        ("pauses = 51", "`pauses` is"),
        ("pauses = '0..9'", "write a range within 1..50"),
        ("pause = 3", "unknown key `pause`"),
        ("gap = '0s'", "`gap` is zero"),
        ("suspends = 1", "must be true or false"),
        ("order = 'random'", "in_turn"),
    ] {
        let error = stutter(keys, 1).unwrap_err();
        assert!(error.contains(expected), "{keys}: {error}");
    }
}

#[test]
fn both_plan_formats_store_the_parameters() {
    let plan = stutter("pauses = 7\norder = 'in_turn'", 1).unwrap();
    for text in [plan.print(), plan.print_saved()] {
        assert_eq!(Plan::parse("p", &text, &[]).as_ref(), Ok(&plan));
    }
}

#[test]
fn a_stored_plan_may_lack_a_parameter_but_not_have_an_invalid_one() {
    let parse = |fault: Value| {
        let mut stored = json!(stutter("", 1).unwrap());
        stored["faults"][0]["fault"] = fault;
        Plan::parse("p", &stored.to_string(), &[]).map_err(|error| error.to_string())
    };
    let it = &arguments(&parse(json!({ "kind": "stutter" })).unwrap())[0];
    assert_eq!((it.number(&PAUSES), it.number(&GAP)), (4, MILLISECOND));
    assert_eq!((it.flag(&SUSPENDS), it.choice(&ORDER)), (false, "together"));
    for (key, value, expected) in [
        ("pauses", json!(51), "`pauses` is 51, but must be from 1 to 50"),
        ("pauses", json!("many"), "invalid type"),
        ("gap_ns", json!(0), "`gap_ns` is zero"),
        ("order", json!("random"), "unknown variant `random`"),
        ("speed", json!(1), "unknown field `speed`"),
    ] {
        let error = parse(json!({ "kind": "stutter", key: value })).unwrap_err();
        assert!(error.contains(expected), "{key}: {error}");
    }
}

#[test]
fn a_swarm_draws_the_action_and_varies_its_parameters() {
    let swarm = "[swarm]\nfaults = 8\nshort_permille = 500";
    let drawn: Vec<_> = (0..100).flat_map(|it| arguments(&plan(swarm, it).unwrap())).collect();
    let pauses: BTreeSet<u64> = drawn.iter().map(|it| it.number(&PAUSES)).collect();
    assert!(pauses.len() > 1 && pauses.is_subset(&[1, 4, 20, 50].into()), "{pauses:?}");
    assert_eq!(drawn.iter().map(|it| it.choice(&ORDER)).collect::<BTreeSet<_>>().len(), 2);
}

#[test]
fn the_reference_page_and_the_schema_list_the_action() {
    let page = fault::page();
    let row = "| `stutter` | Pauses the members repeatedly. | `pauses = 4`, `gap = 1ms..1s`, ";
    let places = ["## process", row, "## disk"].map(|it| page.find(it).expect(it));
    assert!(places.is_sorted());
    let schema: Value = serde_json::from_str(&mettle_scenarios::schema()).unwrap();
    assert_eq!(schema["definitions"]["fault:stutter"]["properties"]["pauses"]["maximum"], 50);
}

#[test]
fn edge_cases_bring_a_salt_and_lowered_limits() {
    let spec = |edge_cases: bool| {
        let text = format!(
            "[limits]\nthresholds_permille = 1000\n[disk]\nper_event = '7ns'\n\
             [traffic]\nweights = {{ odd = 3, edge_cases = {edge_cases} }}"
        );
        RunSpec::from(&plan(&text, 1).unwrap())
    };
    let (with, without) = (spec(true), spec(false));
    assert_eq!(
        (with.traffic.weights.edge_cases, with.salt, with.traffic.weights.odd),
        (true, 7, 3)
    );
    assert!((8..=40).contains(&with.lowered("max-txn-ops").unwrap()));
    assert_eq!(
        (without.traffic.weights.edge_cases, without.salt, without.lowered_limits.len()),
        (false, 0, 0)
    );
}

#[test]
fn the_calls_of_an_action_fit_among_the_waiting_reads() {
    let limit = limits::LIMITS.iter().find(|(name, _)| *name == "bound-waiting-reads");
    let Some((_, limits::Drawn::Within(range))) = limit else { panic!("the limit has no range") };
    let least = |text: &str| range(&plan(text, 1).unwrap()).unwrap().0;
    for (kind, calls) in [("write_burst", 256), ("overload", 256), ("request_burst", 96)] {
        let fault = format!("[[fault]]\nkind = '{kind}'\nat = '1s'");
        assert_eq!(least(&fault), least("") + calls, "{kind}");
    }
}
