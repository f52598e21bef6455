//! Tests that a plan survives the round trip through its generated scenario.

use mettle_scenarios::fault;
use mettle_scenarios::settings::Floor;
use mettle_scenarios::tape::{Tape, Watch};
use mettle_scenarios::time::SECOND;
use mettle_server::probe::NAMES;
use serde_json::json;

use super::*;
use crate::planner;

const HEAD: &str = "title = 't'\nwhy = 'w'\n[cluster]\n";

fn bucket() -> Bucket {
    Bucket { checker: "x".to_owned(), clause: "it \"broke\"".to_owned() }
}

/// Parses a scenario and returns its plan for a fixed seed.
fn plan(text: &str) -> Result<Plan, String> {
    let scenario = mettle_scenarios::parse("x", "x", text, NAMES);
    scenario.map(|scenario| planner::plan(&scenario, 7, &[])).map_err(|error| error.to_string())
}

/// Converts a plan to a scenario and back. The minimum activity is copied, because the scenario does not preserve it.
fn again(first: &Plan) -> Result<Plan, String> {
    let (_, scenario) =
        to_scenario(first, &bucket(), "x", NAMES).map_err(|error| error.to_string())?;
    Ok(Plan { floor: first.floor.clone(), ..planner::plan(&scenario, first.seed, &[]) })
}

#[test]
fn a_short_run_without_operations_keeps_its_times() {
    let mut short = plan(&format!("{HEAD}[[fault]]\nkind = 'kill'\nat = '700ms'\n")).unwrap();
    short.tape = Some(Tape::default());
    short.duration_ns = 812_345_678;
    short.faults[0].at_ns = 700_000_017;
    short.faults[0].duration_ns = 3 * SECOND;
    let again = again(&short).unwrap();
    short.faults[0].duration_ns = short.duration_ns;
    assert_eq!(again, short);
}

#[test]
fn traffic_is_extended_if_the_parser_requires_it() {
    let text = format!("{HEAD}[[fault]]\nkind = 'kill'\nat = '7s'\n");
    let short = Plan { duration_ns: 2 * SECOND, ..plan(&text).unwrap() };
    assert_eq!(again(&short).unwrap().duration_ns, 8 * SECOND);
}

#[test]
fn a_fault_that_one_member_cannot_have_is_not_readable() {
    let three = plan(&format!("{HEAD}[[fault]]\nkind = 'kill'\ntarget = 'follower'\n")).unwrap();
    assert!(is_readable(&three, &bucket(), NAMES));
    assert!(!is_readable(&Plan { members: 1, ..three }, &bucket(), NAMES));
}

#[test]
fn recorded_workload_and_fault_steps_round_trip() {
    let text = format!(
        "{HEAD}retention = 3\n[traffic]\ndepth = 2\n[service]\ntrials = false\n\
         [[fault]]\nkind = 'pause'\n[[fault]]\nkind = 'partition'\nname = 'cut'\nat = '2s..3s'\n\
         [[fault.then]]\nkind = 'kill'\ntarget = 'struck'\ndelay = '1ms..9ms'\n\
         [[fault.then]]\nkind = 'pause'\nafter = 'leader_elected'\n"
    );
    let mut taped = Plan { floor: Floor::default(), ..plan(&text).unwrap() };
    // Remove the first rule, so that the remaining faults have non-default ids.
    taped.faults.retain(|planned| planner::rule_of(planned.id) == 2);
    let txn = json!({
        "compare": [{ "key": "k", "target": "MOD", "mod_revision": { "last_seen": -1 } }],
        "success": [{ "request_put": { "key": "\u{0}\u{7f}\"", "value": { "long": ["a", ".", 99] } } }],
    });
    let mut tape = json!({
        "steps": [
            { "name": "2l1.3", "member": 3, "at_ns": 1_000_000_007, "deadline_ns": 5_000_001,
              "hurried": true, "abandoned_ns": 77, "aim": "first_page", "op": "txn", "request": txn },
            { "name": "1.9", "member": 1, "at_ns": 2 * SECOND, "deadline_ns": 2 * SECOND,
              "op": "lease_leases", "request": {} },
        ],
        "watches": [{ "watcher": 1, "ordinal": 1, "member": 2, "at_ns": 595,
                      "watch": { "request": { "key": "k" }, "start": { "future": 25 } } }],
    });
    taped.tape = Some(serde_json::from_value(tape.clone()).unwrap());
    assert_eq!(again(&taped).unwrap(), taped);

    // Null fields and operations after the end of the traffic are omitted.
    tape["watches"][0]["watch"]["stops_reading"] = serde_json::Value::Null;
    tape["steps"][1]["at_ns"] = taped.duration_ns.into();
    let late = Plan { tape: Some(serde_json::from_value(tape).unwrap()), ..taped.clone() };
    taped.tape.as_mut().unwrap().steps.truncate(1);
    assert_eq!(again(&late).unwrap(), taped);
}

#[test]
fn watches_keep_their_order_and_one_after_the_traffic_stays() {
    let with_watches = |times_ns: [u64; 3]| {
        let watch = |(ordinal, at_ns): (u64, u64)| Watch {
            watcher: 0,
            ordinal,
            member: 1,
            at_ns,
            watch: json!({ "request": { "key": format!("k{ordinal}") } }),
        };
        let tape = Tape { watches: (1..=3).zip(times_ns).map(watch).collect(), ..Tape::default() };
        Plan { duration_ns: 5 * SECOND, tape: Some(tape), ..plan(HEAD).unwrap() }
    };
    let shrunk = with_watches([2 * SECOND, SECOND, 9 * SECOND]);
    let expected = with_watches([2 * SECOND, 2 * SECOND, 5 * SECOND]);
    assert_eq!(again(&shrunk).unwrap().tape, expected.tape);
}

#[test]
fn settings_and_every_fault_kind_round_trip() {
    let mut unsaid = Vec::new();
    for word in fault::words() {
        let more = match word {
            "crash_at" => "probe = 'log truncated'\n",
            // With a random duration, the fault might end before its first flap.
            "flap" => "for = '6s'\n",
            _ => "",
        };
        let text = format!(
            "title = 't'\nwhy = 'w'\n[cluster]\nmembers = 5\nheartbeat = '70ms'\n\
             [limits]\ninbox_events = 9\n[network]\nbase = '3ms'\nsegment_bytes = 99\n\
             [disk]\nsync = '9ms'\nkeep = 'none'\nper_mib = '1ms'\n[traffic]\nduration = '9s'\n\
             values = {{ most = '700B' }}\nweights = {{ put = 3, get = 1 }}\nwatchers = 0\n\
             [service]\nlatency = '3s'\n[[fault]]\nkind = '{word}'\nat = '2s'\n{more}"
        );
        match plan(&text).and_then(|drawn| Ok((again(&drawn)?, drawn))) {
            Ok((again, drawn)) if again == drawn => {}
            Ok((again, drawn)) => unsaid.push(format!("{:?}\n{:?}", again.faults, drawn.faults)),
            Err(error) => unsaid.push(format!("{word}: {error}")),
        }
    }
    assert!(unsaid.is_empty(), "{}", unsaid.join("\n"));
}
