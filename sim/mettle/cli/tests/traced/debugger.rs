//! Looking inside a replay: `--at`, core files and a real gdb.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use crate::holds::{LOST_UPDATE, ROLE, SCRIPT};
use crate::project::{Project, REPORT};
use crate::support::{PTRACE, assert_has};

const METTLE: &str = env!("CARGO_BIN_EXE_mettle");

/// It listens, leaves a file unsynced, and follows a null pointer in a thread after 300 ms.
const CRASH: &str = r#"
    #include <fcntl.h>
    #include <netinet/in.h>
    #include <pthread.h>
    #include <stdio.h>
    #include <unistd.h>
    int *volatile missing;
    int rounds;
    void *work(void *unused) {
        for (rounds = 0; rounds < 30; rounds++) usleep(10000);
        return (void *)(long)*missing;
    }
    int main(void) {
        struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7000)};
        int server = socket(AF_INET, SOCK_STREAM, 0);
        if (bind(server, (void *)&address, sizeof address) || listen(server, 1)) return 1;
        dprintf(1, "up\n");
        pthread_t thread;
        pthread_create(&thread, 0, work, 0);
        usleep(70000);
        dprintf(open("notes", O_CREAT | O_WRONLY, 0644), "draft");
        pthread_join(thread, 0);
    }"#;

fn crashed(name: &str) -> Project {
    let project = Project::new(name, "faults = []", &[ROLE, SCRIPT]);
    project.compile(CRASH);
    let parts =
        ["the stack of program on m1", "work at ", "program.c:11", "open the core file with: gdb "];
    project.prints("run s.toml --no-holds", 1, &parts);
    project
}

fn gdb(project: &Project, files: &[&str], commands: &[&str]) -> String {
    let mut gdb = Command::new("gdb");
    gdb.args(["-batch", "-nx", "-iex", "set debuginfod enabled off"]).args(files);
    gdb.args(commands.iter().flat_map(|command| ["-ex", command]));
    let output = gdb.current_dir(&project.0).output().unwrap();
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// Runs gdb on a replay, and returns its output and the replay's standard error.
fn debug(project: &Project, replay: &str, commands: &[&str]) -> (String, String) {
    let mut mettle =
        project.command(replay).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let mut notices = BufReader::new(mettle.stderr.take().unwrap()).lines().map(Result::unwrap);
    let attach = notices
        .find_map(|line| Some(line.strip_prefix("attach with: gdb -ex ")?.to_owned()))
        .unwrap();
    let session = gdb(project, &[], &[&[attach.trim_matches('\'')], commands].concat());
    let rest = notices.collect::<Vec<_>>().join("\n");
    mettle.wait().unwrap();
    (session, rest)
}

#[test(needs(PTRACE), slow)]
fn a_replay_stops_at_any_time_and_describes_each_node() {
    let project = crashed("still");
    let parts = [
        "at 0.100000 s",
        "process 2: /app/program",
        "in clock_nanosleep since",
        "program.c:10",
        "tcp 0.0.0.0:7000 listens",
        "notes: 5 B, and its name",
        "last output:\n    up",
        "the same as recorded",
    ];
    project.prints(&format!("replay {REPORT} --at 0.1"), 1, &parts);
    project.prints(
        &format!("replay {REPORT} --before-violation"),
        1,
        &["runnable\n      work at "],
    );
    project.prints(&format!("export {REPORT} disks --at 100ms"), 0, &["disks/m1"]);
    assert_eq!(std::fs::read(project.0.join("disks/m1/notes")).unwrap(), b"draft");
    for (options, error) in [
        ("--at 99s", "the run ends at 0.3"),
        ("--at soon", "expected a simulated time"),
        ("--gdb m1", "--at <TIME>|--before-violation"),
        ("--at 0.1 --gdb m2", "no node m2, only m1"),
        ("--at 0.1 --gdb m1:other", "there are m1:2 (program)"),
        ("--at 0.1 --core m1:9", "no process m1:9"),
    ] {
        project.prints(&format!("replay {REPORT} {options}"), 4, &[error]);
    }
}

#[test(needs(PTRACE, GDB))]
fn gdb_opens_the_core_file_of_a_crash_and_of_any_time() {
    let project = crashed("core");
    let commands = ["print rounds", "backtrace", "info threads"];
    let of_crash = gdb(&project, &["program", &format!("{REPORT}/core")], &commands);
    assert_has(&of_crash, &["SIGSEGV", "$1 = 30", "program.c:11", "LWP 2"]);
    project.prints(&format!("replay {REPORT} --at 105ms --core m1"), 1, &["seed-0/core-m1"]);
    assert_has(
        &gdb(&project, &["program", &format!("{REPORT}/core-m1")], &commands),
        &["$1 = 10", "nanosleep"],
    );
}

#[test(needs(PTRACE, GDB))]
fn gdb_starts_a_replay_on_its_standard_streams_and_stops_at_the_crash() {
    let project = crashed("stdio");
    let connect = format!("target remote | {METTLE} replay {REPORT} --at 0.2 --gdb m1 --stdio");
    let session = gdb(
        &project,
        &[],
        &["set remotetimeout 600", &connect, "continue", "print rounds", "continue"],
    );
    assert_has(&session, &["received signal SIGSEGV", "$1 = 30", "terminated with signal SIGSEGV"]);
}

/// The run depends on holds, which step threads and set breakpoints of their own.
#[test(needs(PTRACE, GDB), slow)]
fn breakpoints_watchpoints_and_steps_leave_the_event_hash_of_a_race_unchanged() {
    let project = Project::new("race", "faults = []", &[ROLE, SCRIPT]);
    project.compile(LOST_UPDATE);
    project.prints("sweep s.toml --seeds 0..40 --shrink-seconds 0", 1, &["total == 200"]);
    let entries = std::fs::read_dir(project.0.join("target/simulations/s")).unwrap();
    let mut reports = entries.map(|entry| entry.unwrap().path());
    let report = reports.find(|path| path.join("verdict.json").exists()).unwrap();
    let report = report.strip_prefix(&project.0).unwrap().display();
    let commands = [
        "break deposit",
        "continue",
        "continue",
        "info threads",
        "info sharedlibrary",
        "delete",
        "next",
        "next",
        "stepi 400",
        "set variable total = 7",
        "set variable $rax = 7",
        "watch total",
        "continue",
        "monitor time",
        "ignore $bpnum 1000",
        "break pthread_mutex_lock",
        "ignore $bpnum 1000",
        "continue",
        "info breakpoints",
        "continue",
    ];
    let (session, replay) = debug(&project, &format!("replay {report} --at 0 --gdb m1"), &commands);
    let parts = [
        "Thread 2 hit Breakpoint 1, deposit",
        "libc.so.6",
        "Cannot access memory",
        "Could not write register",
        "Hardware watchpoint 2: total",
        "New value = ",
        "received signal SIGABRT",
        "already hit 3",
    ];
    assert_has(&session, &parts);
    assert_has(&replay, &["the same as recorded"]);
}

#[test(needs(PTRACE), slow)]
fn a_harmless_edit_changes_no_run_and_another_is_named() {
    let project = Project::new("edits", "faults = ['kill', 'pause']", &[ROLE, SCRIPT]);
    project.compile(CRASH);
    project.prints("run s.toml", 1, &[]);
    let hash = |verdict: String| {
        serde_json::from_str::<serde_json::Value>(&verdict).unwrap()["trace_hash"].clone()
    };
    let before = hash(project.report("verdict.json"));
    let edit = |old, new| {
        let path = project.0.join("s.toml");
        std::fs::write(&path, std::fs::read_to_string(&path).unwrap().replace(old, new)).unwrap();
    };
    edit("title = 't'\nwhy = 'w'", "# A comment.\ntitle = 'Another'\nwhy = 'Other'");
    project.prints(&format!("replay {REPORT}"), 1, &["the same as recorded"]);
    project.prints("run s.toml", 1, &[]);
    assert_eq!(hash(project.report("verdict.json")), before);
    edit("['./program']", "['./program', 'argument']");
    project.prints(&format!("why {REPORT}"), 4, &["`role` has changed in the system file"]);
}

/// A thread overdraws the balance long before the main thread asserts that it is not.
const OVERDRAFT: &str = r#"
    #include <assert.h>
    #include <pthread.h>
    #include <unistd.h>
    long balance = 100;
    void withdraw(long amount) {
        balance -= amount;
    }
    void *spend(void *unused) {
        for (long round = 1; round <= 5; round++) usleep(10000), withdraw(round == 5 ? 500 : round);
        return 0;
    }
    int main(void) {
        pthread_t thread;
        pthread_create(&thread, 0, spend, 0);
        write(1, "up\n", 3), usleep(300000);
        assert(balance >= 0);
    }"#;

#[test(needs(PTRACE, GDB), slow)]
fn gdb_goes_back_from_a_failed_assertion_to_the_write_that_caused_it() {
    let project = Project::new("reverse", "faults = []", &[ROLE, SCRIPT]);
    project.compile(OVERDRAFT);
    project.prints("run s.toml --no-holds", 1, &["balance >= 0"]);
    let commands = [
        "continue",
        "watch balance",
        "reverse-continue",
        "print amount",
        "delete",
        "break withdraw",
        "reverse-continue",
        "reverse-continue",
        "print balance",
        "delete",
        "reverse-finish",
        "set $before = $pc",
        "reverse-step",
        "print $pc == $before",
        "reverse-next",
        "reverse-continue",
        "detach",
    ];
    let (session, rest) = debug(&project, &format!("replay {REPORT} --at 0.2 --gdb m1"), &commands);
    let parts = [
        "received signal SIGABRT",
        "Old value = -410\nNew value = 90",
        "$1 = 500",
        "amount@entry=4)",
        "$2 = 97",
        "spend (unused=",
        "$3 = 0",
        "No more reverse-execution history",
    ];
    assert_has(&session, &parts);
    assert_has(&rest, &["the same as recorded"]);
}
