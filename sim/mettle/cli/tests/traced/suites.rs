//! An existing test suite as the workload, and waivers of single calls.

use crate::project::{Project, shell};
use crate::support::PTRACE;

/// It greets each connection. After as many as its argument says, it no longer does.
const SERVER: &str = r#"
    #include <netinet/in.h>
    #include <stdlib.h>
    #include <unistd.h>
    int main(int count, char **arguments) {
        struct sockaddr_in address = { .sin_family = AF_INET, .sin_port = htons(7000) };
        int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
        setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
        bind(listener, (struct sockaddr *)&address, sizeof address);
        listen(listener, 9);
        for (int left = atoi(arguments[1]);; left--) {
            int peer = accept(listener, 0, 0);
            if (left > 0) write(peer, "hello\n", 6);
            close(peer);
        }
    }"#;

const KILL: &str = "[[fault]]\nkind = 'kill'\ntarget = 'm1'\nat = '300ms'\nfor = '300ms'";

fn project(name: &str, keys: &str, fault: &str) -> Project {
    let role = "[[role]]\ncommand = ['./program', '{greetings}']\nready.port = 7000";
    let suite = "[[script]]\nphase = 'suite'\nname = 'tests'\ncommand = ['bash', '-c', 'read line < /dev/tcp/m1/{port}']";
    let keys = format!("variables = {{ greetings = '1000', port = '7000' }}\n{keys}");
    let project = Project::new(name, &keys, &[role, suite, fault]);
    project.compile(SERVER);
    project
}

#[test(needs(PTRACE))]
fn a_fault_excuses_a_suite_that_passes_before_and_after_it() {
    let project = project("suite", "", KILL);
    project.prints(
        "run s.toml",
        0,
        &["2 runs passed before and after the faults", "failed with a fault as the excuse"],
    );
    let verdict: serde_json::Value = serde_json::from_str(&project.report("verdict.json")).unwrap();
    assert!(
        ["suite passed", "suite excused"]
            .iter()
            .all(|name| verdict["seen"][name].as_u64() > Some(0)),
        "{verdict}"
    );
    project.prints("run s.toml --set port=1", 4, &["the suite \"tests\" before the faults failed"]);
    project.prints("run s.toml --set greetings=2", 1, &["the suite \"tests\""]);
}

#[test(needs(PTRACE))]
fn nothing_excuses_a_suite_without_a_fault() {
    project("steady-suite", "faults = []", "").prints(
        "run s.toml --set greetings=3",
        1,
        &["the suite \"tests\" failed", "no fault was injected"],
    );
}

#[test(needs(PTRACE))]
fn a_waiver_covers_only_its_own_call() {
    let run =
        |name, keys: &str, code, parts: &[&str]| {
            let role = shell("[[role]]", "ulimit -v 100000; kill -STOP $$; exec sleep 1000");
            Project::new(name, &format!("faults = []\n{keys}"), &[&role, crate::holds::SCRIPT])
                .prints("run s.toml", code, parts);
        };
    run(
        "one-waiver",
        "allow_calls = ['kill']",
        4,
        &["m1: prlimit64", "`allow_calls = [\"prlimit64\"]`"],
    );
    run("two-waivers", "allow_calls = ['kill', 'prlimit64']", 0, &["failed with ENOSYS"]);
    run("unknown-call", "allow_calls = ['kil']", 4, &["`kil` is no system call"]);
}
