//! A signal or a closed pipe ends a command in good order.

use std::fs;
use std::process::{Command, Stdio};

use crate::holds::SCRIPT;
use crate::project::{IDLE, Project};
use crate::support::{PTRACE, assert_has, eventually};

/// A sweep that nothing interrupts passes, after a minute.
const SWEEP: &str = "sweep s.toml --seeds 0..1000000 --max-seconds 60 --jobs 1";
const STOPPED: &str = "by Ctrl-C or SIGTERM";

fn page(project: &Project) -> String {
    fs::read_to_string(project.0.join("target/simulations/s/sweep.html")).unwrap()
}

#[test(needs(PTRACE))]
fn sigterm_ends_a_sweep_with_its_summary_and_its_page() {
    let project = Project::new("sigterm", "faults = []", &[IDLE, SCRIPT]);
    let mut sweep = project.command(&format!("{SWEEP} --checkpoint kept"));
    let sweep = sweep.stdout(Stdio::piped()).spawn().unwrap();
    // The first line of a checkpoint is its header.
    let has_run = eventually(|| {
        fs::read_to_string(project.0.join("kept")).is_ok_and(|kept| kept.lines().count() > 1)
    });

    Command::new("sh").args(["-c", &format!("kill -TERM {}", sweep.id())]).status().unwrap();

    let output = sweep.wait_with_output().unwrap();
    assert!(has_run && output.status.code() == Some(3), "{output:?}");
    let parts = ["UNKNOWN  s: ", " passed  (seeds 0", STOPPED, "target/simulations/s/sweep.html"];
    assert_has(&String::from_utf8(output.stdout).unwrap(), &parts);
    assert_has(&page(&project), &["the sweep was stopped after", STOPPED]);
}

/// Runs `mettle` without a reader of its standard output, and returns its exit code and its standard error.
fn unread(project: &Project, arguments: &str) -> (Option<i32>, String) {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let output = project.command(arguments).stdout(writer).output().unwrap();
    (output.status.code(), String::from_utf8(output.stderr).unwrap())
}

#[test(needs(PTRACE))]
fn a_closed_pipe_ends_a_sweep() {
    let project = Project::new("unread-sweep", "faults = []", &[IDLE, SCRIPT]);
    let (code, errors) = unread(&project, SWEEP);
    // It is 4 if the sweep has ended before its first run.
    assert!(matches!(code, Some(3 | 4)) && errors.is_empty(), "{code:?}: {errors}");
    assert_has(&page(&project), &["the sweep was stopped after"]);
}

#[test(needs(PTRACE))]
fn a_closed_pipe_leaves_the_exit_code_and_the_report_of_a_run() {
    let failing = SCRIPT.replace("true", "false");
    let project = Project::new("unread-run", "faults = []", &[IDLE, &failing]);
    assert_eq!(unread(&project, "run s.toml"), (Some(1), String::new()));
    assert_has(&project.report("verdict.json"), &["\"broken\""]);
    let (code, errors) = unread(&project, "run s.toml --json");
    assert!(code == Some(1) && !errors.contains("panicked"), "{code:?}: {errors}");
}
