//! What a new user starts from: `mettle init`, and the script of the GitHub Action.

use std::path::Path;
use std::process::Command;

use crate::holds::SCRIPT;
use crate::project::{IDLE, Project};
use crate::support::{PTRACE, assert_has};

#[test(needs(PTRACE), slow)]
fn the_generated_files_pass_and_catch_a_server_that_does_not_sync() {
    let project = Project::new("init", "", &[]);
    project.prints("init --language cobol", 4, &["python, go, java, node, rust"]);
    project.prints("init --model set", 0, &["wrote system.toml, client.py, server.py"]);
    project.prints("init", 4, &["system.toml exists already"]);
    project.prints("run system.toml --faults power_loss", 0, &[]);
    let broken =
        "sweep system.toml --faults power_loss --set sync=no --seeds 0..10 --shrink-seconds 0";
    project.prints(broken, 1, &["lost"]);
}

#[test(needs(PTRACE))]
fn the_action_keeps_the_verdict_the_reports_and_the_night_of_a_failure() {
    let project = Project::new("action", "faults = []", &[IDLE, &SCRIPT.replace("true", "false")]);
    let programs = Path::new(env!("CARGO_BIN_EXE_mettle")).parent().unwrap();
    let mut script = Command::new(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../../.github/actions/sweep/sweep.sh"
    ));
    script
        .current_dir(&project.0)
        .env("PATH", format!("{}:/usr/bin:/bin", programs.display()))
        .envs([
            ("SYSTEM_FILE", "s.toml"),
            ("HOURS", "1"),
            ("ARGUMENTS", "--max-failures 1\n--shrink-seconds 0"),
            ("RESULTS", "results"),
            ("GITHUB_RUN_ID", "7"),
            ("GITHUB_STEP_SUMMARY", "summary.md"),
        ]);
    let output = script.output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let read = |file| std::fs::read_to_string(project.0.join(file)).unwrap();
    assert_has(&read("summary.md"), &["    ", "results/reports/seed-"]);
    assert_has(&read("results/junit.xml"), &["<failure"]);
    assert_has(&read("results/index.html"), &["reports/seed-"]);
}
