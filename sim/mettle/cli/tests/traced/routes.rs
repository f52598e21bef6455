//! Which program carries out a command of `mettle`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use crate::holds::SCRIPT;
use crate::project::{IDLE, PASS, Project, REPORT, run};
use crate::support::{PTRACE, assert_has};

/// The exit code of a stand-in, which no real program has.
const STOOD_IN: Option<i32> = Some(7);

/// Returns a project with a scenario, and with `mettle` alone in `own/`, because it first looks beside itself.
fn installed_alone(name: &str) -> Project {
    let project = Project::new(name, "", &[IDLE]);
    fs::write(project.0.join("scenario.toml"), "title = 't'\nwhy = 'w'\n").unwrap();
    for directory in ["own", "path"] {
        fs::create_dir(project.0.join(directory)).unwrap();
    }
    fs::hard_link(env!("CARGO_BIN_EXE_mettle"), project.0.join("own/mettle")).unwrap();
    project
}

/// Writes a script that prints its path and its arguments.
fn stand_in(project: &Project, path: &str) {
    let file = project.0.join(path);
    fs::write(&file, format!("#!/bin/sh\nprintf '%s|' {path} \"$@\"\nexit 7\n")).unwrap();
    fs::set_permissions(file, Permissions::from_mode(0o755)).unwrap();
}

/// Runs `own/mettle`, with only `path/` on the `PATH`.
fn output(project: &Project, arguments: &str) -> (Option<i32>, String) {
    let mut mettle = Command::new(project.0.join("own/mettle"));
    mettle.args(arguments.split(' ')).current_dir(&project.0).env("PATH", project.0.join("path"));
    let output = mettle.output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn scenarios_and_histories_reach_their_programs_with_their_arguments() {
    let project = installed_alone("routes");
    stand_in(&project, "path/mettle-sim");
    stand_in(&project, "path/mettle-check");
    fs::create_dir(project.0.join("report")).unwrap();
    for arguments in [
        "run scenario.toml --seed 3",
        "sweep faults/standard --server etcd",
        "replay report --node m2",
        "list",
    ] {
        let expected = format!("path/mettle-sim|{}|", arguments.replace(' ', "|"));
        assert_eq!(output(&project, arguments), (STOOD_IN, expected));
    }
    let expected = "path/mettle-check|history.edn|--model|set|".to_owned();
    assert_eq!(output(&project, "check history.edn --model set"), (STOOD_IN, expected));

    stand_in(&project, "own/mettle-sim");
    assert_eq!(output(&project, "list"), (STOOD_IN, "own/mettle-sim|list|".to_owned()));
}

#[test]
fn a_missing_program_is_named_with_the_command_that_installs_it() {
    let project = installed_alone("uninstalled");
    for (arguments, program) in
        [("run scenario.toml", "mettle-sim"), ("check history.edn", "mettle-check")]
    {
        let (code, text) = output(&project, arguments);
        assert!(code == Some(4) && text.starts_with("error: "), "{code:?}: {text}");
        let missing = format!("needs {program}, which is not installed");
        assert_has(&text, &[&missing, &format!("cargo install --locked --git $REPO {program}")]);
    }
    // A mistyped name is no reason to install anything.
    let (code, text) = output(&project, "run absent.toml");
    assert!(code == Some(4) && text.contains("absent.toml") && !text.contains("install"), "{text}");
}

#[test(needs(PTRACE))]
fn a_saved_plan_needs_its_system_file_and_the_plan_of_a_report_does_not() {
    let project = run("saved-plan", &[IDLE, SCRIPT], 0, &[]);
    project.prints(&format!("save {REPORT} saved.json --max-seconds 0"), 0, &["wrote saved.json"]);
    project.prints("run saved.json", 4, &["mettle run FILE_OR_REPORT --plan saved.json"]);
    project.prints("run s.toml --plan saved.json", 0, &[PASS, "s/plan-seed-0"]);
    project.prints(&format!("run {REPORT}/plan.json --seed 5"), 0, &["s/plan-seed-5"]);
}
