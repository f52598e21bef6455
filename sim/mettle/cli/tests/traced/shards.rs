//! The scripts that spread a sweep over machines: those of the GitHub Action, and of the Kubernetes Job.

use std::path::Path;
use std::process::Command;

use crate::holds::SCRIPT;
use crate::project::{IDLE, Project};
use crate::support::{PTRACE, assert_has};

const ACTION: &str = ".github/actions/sweep/sweep.sh";
const POD: &str = "deploy/sweep/pod.sh";
const ARGUMENTS: &str = "--seeds 0..4 --shrink-seconds 0";

/// Runs a script of the repository for a sweep of two shards, and checks its exit code.
#[track_caller]
fn run(project: &Project, script: &str, arguments: &[&str], variables: &[(&str, &str)], code: i32) {
    let programs = Path::new(env!("CARGO_BIN_EXE_mettle")).parent().unwrap();
    let output = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").join(script))
        .args(arguments)
        .current_dir(&project.0)
        .env("PATH", format!("{}:/usr/bin:/bin", programs.display()))
        .envs([
            ("SYSTEM_FILE", "s.toml"),
            ("HOURS", "1"),
            ("ARGUMENTS", ARGUMENTS),
            ("SHARDS", "2"),
            ("RESULTS", "results"),
            ("JOB_ID", "job"),
            ("GITHUB_RUN_ID", "7"),
            ("GITHUB_STEP_SUMMARY", "summary.md"),
        ])
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(code), "{output:?}");
}

fn page(project: &Project) -> String {
    std::fs::read_to_string(project.0.join("results/index.html")).unwrap()
}

#[test(needs(PTRACE), slow)]
fn a_matrix_passes_only_if_every_shard_has() {
    let project = Project::new("matrix", "faults = []", &[IDLE, SCRIPT]);
    run(&project, ACTION, &["merge"], &[], 4);
    run(&project, ACTION, &[], &[("SHARD", "1")], 0);
    run(&project, ACTION, &["merge"], &[], 3);

    // This shard fails after its last run, so its checkpoint is complete.
    let unwritable = format!("{ARGUMENTS} --lcov /dev/null/lines");
    run(&project, ACTION, &[], &[("SHARD", "2"), ("ARGUMENTS", &unwritable)], 4);
    run(&project, ACTION, &["merge"], &[], 3);
    assert_has(&page(&project), &["<title>unfinished"]);

    run(&project, ACTION, &[], &[("SHARD", "2")], 0);
    run(&project, ACTION, &["merge"], &[], 0);
    assert_has(&page(&project), &["<title>pass", "in 4 runs"]);
}

#[test(needs(PTRACE), slow)]
fn the_pods_of_a_job_merge_their_failures_into_one_page() {
    let project = Project::new("job", "faults = []", &[IDLE, &SCRIPT.replace("true", "false")]);
    for index in ["1", "0"] {
        run(&project, POD, &[], &[("JOB_COMPLETION_INDEX", index)], 1);
    }
    assert_has(&page(&project), &["1 new failure", "in 4 runs", "href=\"job/shard-1/seed-"]);
}

#[test(needs(PTRACE))]
fn the_last_pod_fails_if_the_merge_is_refused() {
    let project = Project::new("refused-job", "faults = []", &[IDLE, SCRIPT]);
    run(&project, POD, &[], &[("JOB_COMPLETION_INDEX", "0")], 0);
    assert_has(&page(&project), &["<title>unfinished"]);
    run(&project, POD, &[], &[("JOB_COMPLETION_INDEX", "1"), ("ARGUMENTS", "--seeds 0..2")], 4);
    assert!(!project.0.join("results/index.html").exists());
}
