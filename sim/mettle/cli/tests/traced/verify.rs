//! `verify`, after a change to the program of a report.

use std::fs;

use crate::project::{IDLE, Project, REPORT};
use crate::support::PTRACE;

/// The rate of a check that always fails, as a report records it and as `verify` shows it.
const RATE: &str = r#"{"check":"final_check","failed":20,"seeds":20}"#;
const RATE_FILE: &str = "failure-rate.json";
const BEFORE: &str = "before       20 of 20 other seeds of this plan failed";

fn set_check(project: &Project, script: &str) {
    fs::write(project.0.join("check.sh"), script).unwrap();
}

/// Returns a project with the report of a final check that fails with every seed.
fn failed(name: &str) -> Project {
    let script = "[[script]]\nphase = 'final'\ncommand = ['sh', 'check.sh']";
    let project = Project::new(name, "faults = []", &[IDLE, script]);
    set_check(&project, "false");
    project.prints("run s.toml", 1, &[]);
    project
}

#[test(needs(PTRACE), slow)]
fn an_unchanged_program_still_fails_and_its_rate_is_recorded() {
    let project = failed("unfixed");
    let parts = ["STILL FAILING: ", BEFORE, "seed 0 fails", "plan.json --seed 0"];
    project.prints(&format!("verify {REPORT}"), 1, &parts);
    assert_eq!(project.report(RATE_FILE).split_whitespace().collect::<String>(), RATE);
}

#[test(needs(PTRACE))]
fn a_failure_is_fixed_once_as_many_seeds_pass_as_its_rate_demands() {
    let project = failed("fixed-check");
    fs::write(project.0.join(REPORT).join(RATE_FILE), RATE).unwrap();
    set_check(&project, "true");
    let parts = [&*format!("FIXED  {REPORT}"), BEFORE, "20 other seeds passed"];
    project.prints(&format!("verify {REPORT}"), 0, &parts);
}

#[test(needs(PTRACE))]
fn one_pass_of_a_changed_program_proves_no_fix() {
    let project = failed("unverified");
    set_check(&project, "true");
    let verify = format!("verify {REPORT}");
    let parts = ["this is not the recorded run", "it now passes", &format!("mettle {verify}\n")];
    project.prints(&format!("replay {REPORT}"), 4, &parts);
    let parts = [&*format!("UNKNOWN  {REPORT}"), "nothing records how often the plan failed"];
    project.prints(&format!("{verify} --max-seconds 0"), 3, &parts);
}
