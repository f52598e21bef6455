//! Runs that continue from a snapshot, and the portfolio that shares them.

use std::process::Stdio;
use std::time::Duration;

use crate::project::Project;
use crate::support::PTRACE;

/// A register and its client. The server keeps its state in each kind of memory that `fork` alone would not copy.
const PROGRAM: &str = r#"
    #include <assert.h>
    #include <fcntl.h>
    #include <netinet/in.h>
    #include <stdio.h>
    #include <stdlib.h>
    #include <string.h>
    #include <sys/mman.h>
    #include <unistd.h>
    struct sockaddr_in address = {.sin_family = AF_INET};
    char line[256];
    long *map(int flags, int file) { return mmap(0, 8192, PROT_READ | PROT_WRITE, flags, file, 0); }
    int client(void) {
        FILE *server = 0;
        for (long id; fgets(line, sizeof line, stdin); fflush(stdout)) {
            if (sscanf(line, "{\"id\":%ld", &id) && strstr(line, "connect")) {
                server = fdopen(socket(AF_INET, SOCK_STREAM, 0), "r");
                address.sin_addr.s_addr = htonl(0x0a000001);
                int failed = connect(fileno(server), (void *)&address, sizeof address);
                printf("{\"id\":%ld,\"%s\":null}\n", id, failed ? "fail" : "ok");
            } else if (dprintf(fileno(server), "%s", line), fgets(line, sizeof line, server)) {
                printf("{\"id\":%ld,\"ok\":%s}\n", id, strtok(line, "\n"));
            }
        }
        return 0;
    }
    int main(int count, char **words) {
        address.sin_port = htons(7000);
        if (count > 1) return client();
        int file = open("count", O_CREAT | O_RDWR, 0644), server = socket(AF_INET, SOCK_STREAM, 0);
        assert(!ftruncate(file, 8192));
        long *value = map(MAP_SHARED | MAP_ANONYMOUS, -1), *calls = map(MAP_SHARED, file);
        long *view = map(MAP_PRIVATE, file), *wiped = map(MAP_PRIVATE | MAP_ANONYMOUS, -1);
        view[512] = *wiped = 7;
        madvise(wiped, 8192, MADV_WIPEONFORK);
        assert(!bind(server, (void *)&address, sizeof address) && !listen(server, 9));
        dprintf(1, "up\n");
        int peer;
        do peer = accept(server, 0, 0), assert(*wiped == 7); while (fork());
        for (FILE *input = fdopen(peer, "r"); fgets(line, sizeof line, input);) {
            long seen = __sync_add_and_fetch(calls, 1), old = 0, new = *value;
            assert(!*wiped && view[512] == 7 && *view >= seen);
            char *cas = strstr(line, "\"cas\":["), *write = strstr(line, "\"write\":");
            // Zero stands for no value.
            if (cas) old = atol(cas + 7) + 1, new = atol(strchr(cas, ',') + 1) + 1;
            if (write) *value = atol(write + 8) + 1;
            // The padding shows the count in the run's events.
            if (cas) dprintf(peer, "%s\n", __sync_bool_compare_and_swap(value, old, new) ? "true" : "false");
            else dprintf(peer, write || !new ? "%*snull\n" : "%*s%ld\n", (int)seen % 64, "", new - 1);
        }
    }"#;

const TABLES: [&str; 2] = [
    "[[role]]\ncommand = ['./program']\nready.line = 'up'",
    "[clients]\ncount = 2\nmodel = 'register'\ncommand = ['./program', 'client']",
];

fn register(name: &str) -> Project {
    let project =
        Project::new(name, "faults = ['pause', 'slow_link']\nrecover_within = '1s'", &TABLES);
    project.compile(PROGRAM);
    project
}

#[test(needs(PTRACE))]
fn a_run_from_a_snapshot_is_the_run_from_the_start() {
    let parts = [
        "1 full run, 3 short runs, 1 long-fault run, 1 held-thread run",
        "5 runs continued from a snapshot",
        "6 runs, with an identical result",
    ];
    let project = register("snapshots");
    project.prints("sweep s.toml --seeds 0..6 --twice --no-feedback", 0, &parts);
    project.prints("run s.toml --seed 1", 0, &["which only a full run checks"]);
    let plan = std::fs::read_to_string(project.0.join("target/simulations/s/seed-1/plan.json"));
    assert!(plan.unwrap().contains(r#""focus": "short""#));
}

#[test(needs(PTRACE))]
fn a_system_that_is_too_large_to_copy_boots_for_each_run() {
    let project = register("too-large");
    project.compile(&PROGRAM.replace(
        "madvise(",
        "mmap(0, 3L << 30, 0, MAP_SHARED | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0), madvise(",
    ));
    let parts = ["2 runs passed", "each run had to boot", "the limit is 2048 MiB"];
    project.prints("sweep s.toml --seeds 4..6 --no-feedback", 0, &parts);
}

/// Counts the processes that have a variable in their environment, or run a program.
fn processes(variable: &str, program: &std::path::Path) -> usize {
    let all = std::fs::read_dir("/proc").unwrap().map(|entry| entry.unwrap().path());
    let has = |path: &std::path::Path, file, text: &str| {
        std::fs::read(path.join(file))
            .is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(text))
    };
    all.filter(|it| has(it, "environ", variable) || has(it, "maps", &program.to_string_lossy()))
        .count()
}

#[test(needs(PTRACE))]
fn a_killed_sweep_leaves_no_process() {
    let project = register("killed");
    let variable = format!("KILLED_SWEEP_{}", std::process::id());
    let mut sweep = project.command("sweep s.toml --seeds 1..10000 --jobs 1");
    let mut sweep =
        sweep.env(&variable, "1").stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let reaches = |is_wanted: fn(usize) -> bool| {
        (0..3000).any(|_| {
            std::thread::sleep(Duration::from_millis(20));
            is_wanted(processes(&variable, &project.0.join("program")))
        })
    };
    // The sweep, and a snapshot and its copy, each with a server and three clients.
    let has_copied = reaches(|count| count >= 11);
    sweep.kill().and_then(|()| sweep.wait()).unwrap();
    assert!(has_copied && reaches(|count| count == 0));
}

#[test(needs(PTRACE))]
fn a_replay_stops_at_an_operation_and_runs_a_command_on_its_node() {
    let project = register("exec");
    project.prints("run s.toml --seed 1", 0, &[]);
    let replay = |at: &str, script: &str| {
        let mut replay = project.command("replay target/simulations/s/seed-1 --at");
        let output = replay.args([at, "--exec", script]).output().unwrap();
        (
            output.status.code(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    };
    let calls = |at| {
        replay(at, "od -An -N8 -td8 count")
            .1
            .split_whitespace()
            .next()
            .unwrap()
            .parse::<u64>()
            .unwrap()
    };
    assert!(calls("#0") <= 2 && (5..=8).contains(&calls("#6")));
    let (code, text) = replay("#0", "echo wrong >&2; exit 3");
    assert!(
        code == Some(4) && text.contains("exited with code 3") && text.contains("wrong"),
        "{text}"
    );
    assert!(replay("#99999", "true").1.contains("has no operation #99999"));
}

#[test(needs(PTRACE))]
fn a_fault_explains_the_exit_of_a_process_that_began_before_the_plan_was_known() {
    let script = "[[script]]\nphase = 'final'\ncommand = ['true']";
    let fault = "[[fault]]\nkind = 'sync_error'\nat = '500ms'";
    let project = Project::new("first-process", "faults = []", &[TABLES[0], script, fault]);
    project.compile(
        r#"
        #include <fcntl.h>
        #include <stdio.h>
        #include <unistd.h>
        int main(void) {
            int file = open("log", O_CREAT | O_WRONLY, 0644);
            dprintf(1, "up\n");
            do usleep(100000); while (write(file, "x", 1) == 1 && !fsync(file));
            perror("fatal");
            return 1;
        }"#,
    );
    project.prints("run s.toml", 0, &["exit_eio ×1"]);
}
