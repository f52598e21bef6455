//! The services of a Compose project, which run as they would in Docker.

use std::fs;

use crate::images::{execute, shell_image};
use crate::project::{Project, REPORT};
use crate::support::{PTRACE, assert_has};

const CHECK: &str = "[[script]]\nphase = 'final'\ncommand = ['true']";
const KILL: &str = "[[fault]]\nkind = 'kill'\ntarget = 'db'\nat = '300ms'\nfor = '100ms'";

/// Each service is a name, its further keys, and a shell script.
fn project(name: &str, keys: &str, services: &[(&str, &str, &str)], tables: &[&str]) -> Project {
    let project =
        Project::new(name, &format!("compose = '.'\n{keys}"), &[tables, &[CHECK]].concat());
    shell_image(&project, "images/sh.tar");
    let service = |(name, keys, script): &(&str, &str, &str)| {
        let command = serde_json::json!(["sh", "-c", script.replace('$', "$$")]);
        format!("  {name}: {{ image: sh, command: {command}, {keys} }}\n")
    };
    let services: Vec<String> = services.iter().map(service).collect();
    let text = format!("volumes: {{ shared: }}\nservices:\n{}", services.concat());
    fs::write(project.0.join("compose.yaml"), text).unwrap();
    project
}

fn lines_with(project: &Project, text: &str) -> Vec<String> {
    let log = project.report("log.txt");
    log.lines().filter_map(|line| Some(line.split_once(text)?.1.trim().to_owned())).collect()
}

#[test(needs(PTRACE))]
fn a_container_keeps_its_changes_to_the_image() {
    let script = "echo SEES pid $$ on $(uname -n): $(ls /doomed /moved /tmp/note /run/note /edited 2>/dev/null) $(cat /edited)
        rm -rf /doomed; mv /movable /moved 2>/dev/null; echo more >> /edited; echo > /tmp/note; echo > /run/note
        sync; exec sleep 1000";
    let loss = KILL.replace("kill", "power_loss");
    let project = project("layer", "", &[("db", "hostname: alpha, tmpfs: /run", script)], &[&loss]);
    execute(
        &project,
        "cd images/sh.tar; mkdir -p doomed/deep; echo first | tee doomed/deep/file movable > edited",
    );
    project.prints("run s.toml", 0, &[]);
    let expected = [
        "pid 1 on alpha: /edited /doomed: deep first",
        "pid 1 on alpha: /edited /moved /tmp/note first more",
    ];
    assert_eq!(lines_with(&project, "SEES"), expected);
}

#[test(needs(PTRACE))]
fn a_power_loss_takes_only_what_a_container_has_not_synced() {
    let script = "echo SEES $(cat /edited); sleep 30.2; echo more >> /edited; exec sleep 1000";
    let loss = format!("{}\nkeep = 'none'", KILL.replace("kill", "power_loss"));
    let project = project("unsynced-layer", "", &[("db", "", script)], &[&loss]);
    execute(&project, "echo first > images/sh.tar/edited");
    project.prints("run s.toml", 0, &[]);
    assert_eq!(lines_with(&project, "SEES"), ["first", "first"]);
}

#[test(needs(PTRACE))]
fn a_job_prepares_the_volume_of_replicas_that_can_be_wiped() {
    let keys = "volumes: ['shared:/srv'], depends_on: { format: { condition: service_completed_successfully } }";
    let script = "echo SEES $(cat /srv/superblock) $(ls /srv); echo > /srv/log; exec sleep 1000";
    let services = [
        ("db1", keys, script),
        ("db2", keys, script),
        ("db3", keys, script),
        ("format", "volumes: ['shared:/out']", "sleep 1; echo formatted > /out/superblock"),
    ];
    let project = project("job", "", &services, &[&KILL.replace("kill", "wipe")]);
    project.prints("run s.toml", 0, &[]);
    assert_eq!(lines_with(&project, "SEES"), ["formatted superblock"; 4]);
}

#[test(needs(PTRACE))]
fn a_restart_policy_expects_only_an_early_exit() {
    let early = "[ -e /tried ] || { echo > /tried; exit 1; }; exec sleep 1000";
    let run = |name, keys, script| {
        project(name, "faults = []\nrecover_within = '100ms'", &[("db", keys, script)], &[])
    };
    run("early-exit", "restart: always", early).prints("run s.toml", 0, &["exit_restart_policy"]);
    run("early-exit-without-policy", "", early).prints("run s.toml", 4, &["db exited"]);
    let late = "[ -e /tried ] || { echo > /tried; sleep 30.5; exit 1; }; exec sleep 1000";
    run("late-exit", "restart: always", late).prints("run s.toml", 1, &["db exited"]);
    run("only-jobs", "", "true").prints("run s.toml", 4, &["every service has exited"]);
}

#[test(needs(PTRACE))]
fn a_secret_stays_out_of_the_system_file_and_the_report() {
    let keys = "env_file: db.env, environment: ['PASSWORD=${PASSWORD}'], secrets: [key]";
    let script = "[ $PASSWORD$TOKEN$(cat /run/secrets/key) = $EXPECTED ] && echo SEES all; sleep 30.2; kill -SEGV $$";
    let project =
        project("secrets", "faults = []", &[("db", &format!("{keys}, init: true"), script)], &[]);
    execute(
        &project,
        "echo 'secrets: { key: { file: key } }' >> compose.yaml; echo canary3 > key; echo PASSWORD=canary1 > .env
        printf 'TOKEN=canary2\nEXPECTED=canary1canary2canary3' > db.env",
    );
    project.prints("init", 0, &["wrote system.toml"]);
    project.prints("run s.toml", 1, &["SIGSEGV"]);
    assert_eq!(lines_with(&project, "SEES"), ["all"]);
    execute(
        &project,
        "! grep -r canary system.toml target && ! grep /key target/simulations/s/seed-0/executables.json",
    );
    execute(&project, "rm .env; sed -i s/canary2/other/ db.env");
    let changes = ["the variable PASSWORD is missing", "the variable TOKEN of db.env has changed"];
    project.prints(&format!("replay {REPORT}"), 4, &changes);
}

#[test(needs(PTRACE))]
fn a_key_that_is_not_simulated_is_an_error() {
    let idle = "exec sleep 1000";
    project("device", "", &[("db", "devices: ['/dev/sda']", idle)], &[]).prints(
        "run s.toml",
        4,
        &["in the service db: `devices` is not simulated"],
    );
    let shared = "volumes: ['shared:/srv']";
    project("shared", "", &[("db", shared, idle), ("backup", shared, idle)], &[]).prints(
        "run s.toml",
        4,
        &["the volume shared_shared"],
    );
    project("no-service", "services.bd.ready.port = 1", &[("db", "", idle)], &[]).prints(
        "run s.toml",
        4,
        &["no service or group is called `bd`"],
    );
}

#[test(needs(PTRACE))]
fn an_action_on_a_group_has_the_variables_of_each_service() {
    let idle = "exec sleep 1000";
    let action = "[[action]]\nname = 'greet'\nrun = 'on'\nrole = 'db'\ncommand = ['sh', '-c', 'echo SEES $OWN on {name}']
        [[fault]]\nkind = 'greet'\ntarget = 'db2'\nat = '100ms'";
    let services =
        [("db1", "environment: [OWN=one]", idle), ("db2", "environment: ['OWN={name}']", idle)];
    let project = project("group-action", "", &services, &[action]);
    project.prints("run s.toml", 0, &[]);
    assert_eq!(lines_with(&project, "SEES"), ["{name} on m2"]);
}

#[test(needs(PTRACE))]
fn test_commands_run_as_antithesis_runs_them() {
    let script = r#"sleep 0.5; echo > /up; echo '{"antithesis_setup":{}}' >> $ANTITHESIS_OUTPUT_DIR/sdk.jsonl; exec sleep 1000"#;
    let keys = "healthcheck: { test: 'true', interval: 10ms }";
    let project = project("test-commands", "faults = []", &[("db", keys, script)], &[]);
    execute(
        &project,
        r#"mkdir -p images/sh.tar/opt/antithesis/test/v1/main; cd images/sh.tar/opt/antithesis/test/v1/main
        add() { printf '#!/bin/sh\n%s\necho RAN %s\n' "$2" $1 > $1; chmod +x $1; }
        for name in first_a first_b; do add $name '[ -e /up ] || exit 1'; done
        for name in singleton_driver_a finally_a eventually_a helper_a; do add $name; done
        add parallel_driver_a '[ -e /alone ] && exit 1; sleep 0.1; [ -e /alone ] && exit 1'
        add serial_driver_a 'echo > /alone; sleep 0.1; rm /alone'"#,
    );
    let mut all = std::collections::BTreeSet::new();
    for seed in 0..6 {
        project.prints(&format!("run s.toml --seed {seed}"), 0, &[]);
        let log =
            fs::read_to_string(project.0.join(format!("target/simulations/s/seed-{seed}/log.txt")))
                .unwrap();
        let count = |prefix: &str| log.matches(&format!("RAN {prefix}")).count();
        assert_eq!(
            [count("first"), count("finally") + count("eventually"), count("helper")],
            [1, 1, 0],
            "{log}"
        );
        assert!(
            matches!((count("singleton"), count("parallel") + count("serial")), (1, 0) | (0, 2..)),
            "{log}"
        );
        all.extend(log.lines().filter_map(|line| Some(line.split_once("RAN ")?.1.to_owned())));
    }
    assert_has(
        &format!("{all:?}"),
        &["first_a", "first_b", "singleton", "parallel", "serial", "finally", "eventually"],
    );
}
