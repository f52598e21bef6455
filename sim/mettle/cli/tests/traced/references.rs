//! The commands that make no run: `plan`, `faults` and `schema`.

use serde_json::Value;

use crate::holds::SCRIPT;
use crate::project::{IDLE, Project};

#[test]
fn a_plan_is_listed_without_a_run() {
    let kill = "[[fault]]\nkind = 'kill'\ntarget = 'm1'\nat = '700ms'\nfor = '100ms'";
    let project = Project::new("plan", "", &[IDLE, "nodes = 2", SCRIPT, kill]);
    project.prints("plan s.toml", 0, &["s  seed 0  2 nodes", "0.700 s  kill of m1 for 100ms"]);
    let plan = project.json("plan s.toml --seed 3 --json", 0);
    let is_kill = |planned: &Value| planned["fault"]["kind"] == "kill";
    assert!(plan["seed"] == 3 && plan["faults"].as_array().unwrap().iter().any(is_kill), "{plan}");
    assert!(!project.0.join("target").exists());
}

#[test]
fn faults_are_listed_by_kind_and_by_family() {
    let project = Project::new("faults", "", &[]);
    project.prints("faults", 0, &["`power_loss`", "`partition`"]);
    project.prints("faults kill", 0, &["[[fault]]\nkind = \"kill\"\n", "has an effect if"]);
    project.prints("faults clock", 0, &["kind = \"clock_step\"", "kind = \"clock_drift\""]);
    project.prints("faults kil", 4, &["error: ", "did you mean `kill`?"]);
}

#[test]
fn the_default_schema_is_that_of_a_system_file() {
    let project = Project::new("schema", "", &[]);
    let [default, system, scenario] =
        ["schema", "schema system", "schema scenario"].map(|words| project.json(words, 0));
    let has = |schema: &Value, key| schema["properties"].get(key).is_some();
    assert_eq!(default, system);
    assert!(has(&system, "role") && has(&system, "fault"));
    assert!(!has(&scenario, "role") && has(&scenario, "fault"));
}
