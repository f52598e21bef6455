//! Tests that files from earlier builds still load, and that plans have the same value ranges as scenarios.

use serde_json::{Value, json};

use crate::{Plan, parse};

/// Applies `edit` to a plan that build 4ad87ed3 wrote, parses it, and returns the warnings or the error.
fn plan(edit: impl FnOnce(&mut Value)) -> Result<Vec<String>, String> {
    let mut plan: Value = serde_json::from_str(include_str!("plan-1-4ad87ed3.json")).unwrap();
    edit(&mut plan);
    let read = Plan::parse_with_warnings("p.json", &plan.to_string(), &["wal synced"]);
    read.map(|(_, warnings)| warnings).map_err(|error| error.to_string())
}

fn warnings(body: &str) -> Vec<String> {
    let scenario = parse("x.toml", "x", &format!("title = 't'\nwhy = 'w'\n{body}"), &[]).unwrap();
    scenario.warnings.into_iter().map(|it| format!("{}: {}", it.line, it.problem)).collect()
}

#[test]
fn a_retired_key_gets_one_warning() {
    let found = warnings("catches = 'R2'\n[cluster]\n[limits]\njournal = [0, 1]");
    let [catches, journal] = &found[..] else { panic!("{found:?}") };
    assert!(catches.starts_with("3: `catches` is retired") && journal.starts_with("6: `journal`"));
    let found = plan(|plan| plan["limits"]["journal"] = json!(0)).unwrap();
    assert_eq!(
        found,
        ["p.json: `journal` is retired and ignored: the journal backend was removed"]
    );
    assert_eq!(plan(|plan| plan["build"] = json!({ "commit": "abc" })), Ok(Vec::new()));
    assert!(
        plan(|plan| plan["limits"]["jornal"] = json!(0)).unwrap_err().contains("unknown field")
    );
}

#[test]
fn ineffective_settings_load_with_a_warning() {
    for body in [
        "seeds = [1, 1, 2]\n[cluster]",
        "[cluster]\nelection = '40s'",
        "[cluster]\n[[fault]]\nkind = 'kill'\nfor = '2m'",
        "[cluster]\n[[fault]]\nkind = 'kill'\nevery = '2m'",
        "[cluster]\n[[fault]]\nkind = 'partition'\ntarget = 'all'",
        "[cluster]\n[[fault]]\nkind = 'crash_at'\nprobe = 'damaged journal written anew'",
    ] {
        assert_eq!(warnings(body).len(), 1, "{body}");
    }
}

#[test]
fn a_plan_has_the_limits_of_a_scenario() {
    for (pointer, value) in [
        ("/duration_ns", u64::MAX),
        ("/traffic/clients", 201),
        ("/traffic/keys", 0),
        ("/traffic/values/most", 1 << 40),
        ("/traffic/deadline_ns", 0),
        ("/cluster/election_ms", u64::MAX),
        ("/cluster/retention_s", 3_601),
        ("/network/latency/base_ns", u64::MAX),
        ("/limits/inbox_events", 0),
    ] {
        let refused = plan(|plan| *plan.pointer_mut(pointer).unwrap() = json!(value)).unwrap_err();
        let key = pointer.rsplit('/').next().unwrap();
        assert!(refused.contains(&format!("`{key}` is ")), "{refused}");
    }
}

#[test]
fn an_error_in_a_long_line_shows_a_part_of_it() {
    let text = format!("title = 't'\nwhy = 'w'\ncluster = {{ {} = 1 }}", "x".repeat(900_000));
    let refused = parse("x.toml", "x", &text, &[]).unwrap_err().to_string();
    assert!(refused.len() < 2_000 && refused.contains("unknown key `xxx"), "{}", refused.len());
}
