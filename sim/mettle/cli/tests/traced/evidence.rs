//! What a sweep must have tested before it passes, and the mistakes in a setup that leave it without a verdict.

use crate::project::{IDLE, Project, run, shell};
use crate::support::{PANIC, PTRACE};

const PASSES: &str = "[[script]]\nphase = 'final'\ncommand = ['true']\n";

#[test(needs(PTRACE), slow)]
fn an_action_a_leader_test_and_a_written_fault_must_work_in_some_run() {
    let kill = "[[fault]]\nkind = 'kill'\nat = '500ms'\nfor = '100ms'";
    let sweep = |name, table: &str, code, part| {
        let role = shell("[[role]]", "echo up; exec sleep 99");
        let project = Project::new(name, "", &[&role, table, PASSES, kill]);
        project.prints("sweep s.toml --seeds 0..3", code, &[part]);
    };
    let action = |script| shell("[[action]]\nname = 'failover'", script);
    sweep("action-works", &action("true"), 0, "3 runs passed");
    sweep("action-fails", &action("false"), 3, "the action `failover` worked in no run");
    sweep("leader-found", "leader.line = 'up'", 0, "3 runs passed");
    sweep("leader-typo", "leader.line = 'UP'", 3, "the `leader` test of the role `node` worked");
    let idle = "[[fault]]\nkind = 'sync_error'\nat = '100ms'";
    sweep("fault-idle", idle, 3, "step 1 of [[fault]] 1 (`sync_error`) worked in no run");
}

#[test(needs(PTRACE))]
fn the_summary_counts_the_changes_of_leader() {
    let role = shell(
        "[[role]]\nnodes = 2\nleader.line = 'leads'",
        "sleep 0.{id}; echo leads; exec sleep 99",
    );
    let project = Project::new("changes", "faults = []", &[&role, PASSES]);
    let (_, text) = project.output("run s.toml");
    assert!(text.contains("1 change of leader") && !text.contains("not tested"), "{text}");
}

/// The follower checks the age of the leader's last heartbeat, and its takeover crashes.
#[test(needs(PTRACE))]
fn a_fault_outlasts_a_lease() {
    let role = "[[role]]\nnodes = 2\ncommand = ['./program', '{id}']\nleader.line = 'leading'";
    let project =
        Project::new("lease", "faults = ['pause']\nrecover_within = '40s'", &[role, PASSES]);
    project.compile(
        r#"
        #include <arpa/inet.h>
        #include <poll.h>
        #include <stdio.h>
        #include <stdlib.h>
        #include <unistd.h>
        int main(int count, char **words) {
            int fd = socket(AF_INET, SOCK_DGRAM, 0);
            struct sockaddr_in follower = {AF_INET, htons(7000), {htonl(0x0a000002)}};
            if (*words[1] == '1') {
                dprintf(1, "leading\n");
                for (;; sleep(1)) sendto(fd, "x", 1, 0, (void *)&follower, sizeof follower);
            }
            bind(fd, (void *)&follower, sizeof follower);
            for (char beat; poll(&(struct pollfd){fd, POLLIN}, 1, 30000);) recv(fd, &beat, 1, 0);
            abort();
        }"#,
    );
    project.prints(
        "sweep s.toml --seeds 0..2 --shrink-seconds 0",
        1,
        &[&format!("{PANIC}  s  seed 1  ")],
    );
}

#[test(needs(PTRACE))]
fn a_partition_that_blocks_only_new_connections_has_an_effect() {
    let cut = "[[fault]]\nkind = 'partition'\nat = '100ms'\nfor = '700ms'";
    let dials = "while sleep 0.2; do bash -c ': </dev/tcp/m1/1' 2>/dev/null; done";
    for (name, script, code) in [("dialling", dials, 0), ("silent", "exec sleep 99", 3)] {
        let nodes = shell("[[role]]\nnodes = 2", script);
        let project = Project::new(name, "", &[&nodes, PASSES, cut]);
        project.prints("sweep s.toml --seeds 0 --no-coverage", code, &[]);
    }
}

#[test(needs(PTRACE))]
fn a_long_partition_leaves_the_leader_its_proxy() {
    let servers = shell(
        "[[role]]\nname = 'db'\nnodes = 2\nleader.line = 'm1 leads'",
        "echo {name} leads; exec sleep 99",
    );
    let proxy = shell("[[role]]\nname = 'proxy'", "exec sleep 99");
    for (role, sides) in [("proxy", "m1 | m2"), ("db", "m1 | m2 m3")] {
        let answer =
            r#"while IFS=':,' read _ id _; do sleep 1; echo "{\"id\":$id,\"ok\":null}"; done"#;
        let client = shell(&format!("[clients]\ncount = 1\nrole = '{role}'"), answer);
        let project = Project::new(role, "faults = ['partition']", &[&servers, &proxy, &client]);
        project.output("run s.toml --seed 3 --report-dir out");
        let trace = std::fs::read_to_string(project.0.join("out/trace.txt")).unwrap();
        assert!(trace.contains(&format!("2900000000 partition begins: {sides}\n")), "{trace}");
    }
}

#[test(needs(PTRACE))]
fn a_client_that_cannot_start_is_a_mistake_in_the_setup() {
    let client = |script| shell("[clients]\ncount = 1", script);
    let parts = ["the client cannot start", "no module named redis"];
    run("unstarted", &[IDLE, &client("echo no module named redis >&2; exit 1")], 4, &parts);
    let later = client(
        r#"for id in 1 2; do read line; echo "{\"id\":$id,\"ok\":null}"; done; read line; exit 1"#,
    );
    run("client-exits", &[IDLE, &later], 1, &["a client exited"]);
}

#[test(needs(PTRACE))]
fn a_system_that_starts_with_another_seed_has_a_bug_and_no_mistake() {
    let role =
        shell("[[role]]", "[ $(od -An -N1 -tu1 /dev/urandom) -lt 200 ] && exec sleep 99; exit 1");
    let project = Project::new("seldom", "faults = []", &[&role, PASSES]);
    let codes = (0..20).map(|seed| project.output(&format!("run s.toml --seed {seed}")).0);
    assert!(codes.into_iter().any(|code| code == Some(1)));
}
