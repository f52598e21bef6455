//! What whole programs need: their SDKs, process ids that repeat, and loops that end.

use crate::project::{PASS, Project, run, shell};
use crate::support::{PTRACE, assert_has};

const ROLE: &str = "[[role]]\ncommand = ['./program']\nready.line = 'up'\n";
const SCRIPT: &str = "[[script]]\nphase = 'final'\ncommand = ['true']";
const HEADERS: [&str; 10] = [
    "assert", "dlfcn", "fcntl", "poll", "pthread", "stdio", "string", "sys/mman", "time", "unistd",
];

/// Returns a project whose node runs `main`, and then says that it is up.
fn project(name: &str, definitions: &str, main: &str, faults: &[&str]) -> Project {
    let keys = if faults.is_empty() { "faults = []" } else { "" };
    let project = Project::new(name, keys, &[&[ROLE, SCRIPT], faults].concat());
    let includes = HEADERS.map(|header| format!("#include <{header}.h>\n")).concat();
    project.compile(&format!(
        "{includes}{definitions}\nint main(void) {{ {main}; dprintf(1, \"up\\n\"); pause(); }}"
    ));
    project
}

fn assertion(condition: bool) -> String {
    let fields = r#""assert_type":"always","message":"it holds","hit":true,"must_hit":true"#;
    format!(r#"{{"antithesis_assert":{{{fields},"condition":{condition}}}}}"#)
}

#[test(needs(PTRACE))]
fn an_sdk_reports_through_its_library() {
    let main = format!(
        r#"void *library = dlopen("/usr/lib/libvoidstar.so", RTLD_NOW);
        unsigned long (*draw)(void) = dlsym(library, "fuzz_get_random");
        void (*report)(const char *, size_t) = dlsym(library, "fuzz_json_data");
        assert(dlsym(library, "notify_coverage") && draw() != draw());
        const char *text = {:?};
        report(text, strlen(text))"#,
        assertion(false)
    );
    project("library", "", &main, &[]).prints("run s.toml", 1, &["\"it holds\" is false on m1"]);
}

#[test(needs(PTRACE))]
fn assertions_need_no_flush_and_may_share_a_line() {
    let line = format!("{}{}\n", assertion(true), assertion(false));
    let main = format!(r#"fputs({line:?}, fopen("/dev/antithesis/sdk.jsonl", "w"))"#);
    project("buffered", "", &main, &[]).prints("run s.toml", 1, &["\"it holds\" is false on m1"]);
}

#[test(needs(PTRACE))]
fn a_loop_that_counts_while_it_waits_ends_and_repeats() {
    let definitions = "static volatile long turns, is_done;
        static void *finish(void *unused) { usleep(2000); is_done = 1; return unused; }";
    let main = r#"for (int round = 0; round < 5; round++) {
            pthread_t other;
            is_done = 0;
            pthread_create(&other, 0, finish, 0);
            while (!is_done) turns++;
            pthread_join(other, 0);
        }
        printf("%ld turns\n", turns);
        fflush(stdout)"#;
    project("counting", definitions, main, &[]).prints(
        "sweep s.toml --seeds 0..1 --twice",
        0,
        &["1 run passed"],
    );
}

#[test(needs(PTRACE))]
fn a_long_loop_that_counts_while_it_waits_ends() {
    let definitions = "static volatile long turns, is_done;
        static void *finish(void *unused) { usleep(2000); is_done = 1; return unused; }";
    let main = r#"pthread_t other;
        pthread_create(&other, 0, finish, 0);
        while (!is_done) { turns++; __asm__ volatile(".fill 600, 1, 0x90"); }"#;
    project("long-counting", definitions, main, &[]).prints("run s.toml", 0, &[PASS]);
}

#[test(needs(PTRACE), slow)]
fn a_loop_that_ends_by_its_count_is_not_preempted() {
    let main = "for (volatile long turns = 0; turns < 1000000000; turns++) {}";
    project("bounded", "", main, &[]).prints(
        "run s.toml --max-run-seconds 60",
        0,
        &["(1 node, 1."],
    );
}

#[test(needs(PTRACE))]
fn empty_polls_let_time_pass() {
    let main = "time_t end = time(0) + 2; long polls = 0;
        while (time(0) < end) polls += 1 + poll(0, 0, 0);
        assert(polls < 10000)";
    project("polling", "", main, &[]).prints("run s.toml", 0, &[PASS]);
}

#[test(needs(PTRACE))]
fn a_restarted_node_has_the_same_process_id() {
    let fault = "[[fault]]\nkind = 'kill'\ntarget = 'm1'\nat = '100ms'\nfor = '100ms'";
    let project = project("pid", "", r#"dprintf(1, "pid %d\n", getpid())"#, &[fault]);
    project.prints("run s.toml", 0, &["1 restart"]);
    assert_eq!(project.report("log.txt").matches("pid 2\n").count(), 2);
}

#[test(needs(PTRACE))]
fn a_wait_for_a_date_follows_a_step_of_the_clock() {
    let definitions = r#"static void *await_date(void *unused) {
            struct timespec date = {time(0) + 60, 0};
            clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &date, 0);
            dprintf(1, "it is time\n");
            return unused;
        }"#;
    let main = "pthread_t other; pthread_create(&other, 0, await_date, 0)";
    let fault = "[[fault]]\nkind = 'clock_step'\ntarget = 'm1'\nat = '100ms'\nfor = '500ms'\nby = '70s'\nway = 'ahead'";
    let project = project("date", definitions, main, &[fault]);
    project.prints("run s.toml", 0, &[PASS]);
    assert_has(&project.report("log.txt"), &["it is time"]);
}

#[test(needs(PTRACE))]
fn a_second_server_that_gives_up_is_noted() {
    let role = shell("[[role]]", "false; (sleep 0.6; exit 1) & exec sleep 99");
    let project = run("sidecar", &[&role, SCRIPT], 0, &["which exited with an error"]);
    assert_eq!(project.report("verdict.json").matches("which exited with an error").count(), 1);
}

#[test(needs(PTRACE))]
fn no_waiver_is_suggested_for_a_call_that_a_thread_may_wait_for() {
    let main = "fcntl(0, 10 /* F_SETSIG */, 0)";
    project("awaited", "", main, &[]).prints("run s.toml", 4, &["turn those features off\n"]);
}

#[test(needs(PTRACE))]
fn generated_code_is_noted_where_it_can_see_the_cpu() {
    let main = "mmap(0, 4096, PROT_READ | PROT_EXEC, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)";
    let project = project("generated", "#include <sys/mman.h>", main, &[]);
    project.prints("run s.toml", 0, &[PASS]);
    let traps_cpuid = std::fs::read_to_string("/proc/cpuinfo").unwrap().contains("cpuid_fault");
    assert_eq!(project.report("verdict.json").contains("cannot hide its CPU"), !traps_cpuid);
}
