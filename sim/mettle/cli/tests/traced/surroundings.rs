//! The real files and processes around the command `mettle`: it harms none, and none changes a run unnoticed.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, UNIX_EPOCH};

use crate::project::{IDLE, PASS, Project, REPORT, shell};
use crate::support::{PTRACE, assert_has, eventually};

const FINAL: &str = "[[script]]\nphase = 'final'";
const SWEEP: &str = "sweep s.toml --seeds 0..2 --jobs 1 --shrink-seconds 0";

fn write(project: &Project, path: &str, text: &str) {
    let path = project.0.join(path);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

/// Returns a project whose only check is the script `check.sh` beside the system file.
fn checked_by(name: &str, script: &str) -> Project {
    let project = Project::new(name, "faults = []", &[IDLE, FINAL, "command = ['sh', 'check.sh']"]);
    write(&project, "check.sh", script);
    project
}

/// Returns a project that is mounted at `/app`, for a final script.
fn mounted(name: &str, script: &str) -> Project {
    Project::new(name, "faults = []", &[IDLE, &shell(FINAL, script), "mount.'/app' = '.'"])
}

fn copy(project: &Project, name: &str) -> Project {
    let copy = project.0.with_file_name(name);
    let _ = fs::remove_dir_all(&copy);
    assert!(Command::new("cp").arg("-r").args([&project.0, &copy]).status().unwrap().success());
    Project(copy)
}

fn touch(path: &Path, seconds: u64) {
    File::open(path).unwrap().set_modified(UNIX_EPOCH + Duration::from_secs(seconds)).unwrap();
}

#[test(needs(PTRACE))]
fn no_output_replaces_a_file_of_the_user() {
    for (flags, file) in [
        ("--junit out", "out"),
        ("--nightly out", "out/index.html"),
        ("--report-dir out", "out/sweep.html"),
        ("--report-dir out", "out/program.json"),
        ("--report-dir out", "out/seed-1/log.txt"),
        ("--report-dir out", "out/seed-1/core"),
        ("--report-dir out", "out/seed-1/smallest/plan.json"),
    ] {
        let project = checked_by("kept", "false");
        write(&project, file, "mine");
        project.prints(&format!("{SWEEP} {flags}"), 4, &["will not replace", file]);
        assert_eq!(fs::read_to_string(project.0.join(file)).unwrap(), "mine");
        assert!(!project.0.join("out/seed-0").exists(), "it has run before it refused");
    }
}

#[test(needs(PTRACE), slow)]
fn a_second_sweep_replaces_the_first_and_sees_none_of_its_files() {
    let project = mounted("twice", "echo files: $(ls -A /app).; false");
    let outputs = "--junit junit --nightly nights --keep-going";
    for flags in [outputs, &format!("{outputs} --checkpoint kept"), outputs] {
        project.prints(&format!("{SWEEP} {flags}"), 1, &["files: s.toml."]);
    }
    project.prints("merge kept --junit kept", 4, &["will not replace kept"]);
}

#[test(needs(PTRACE), slow)]
fn a_checkpoint_and_a_merge_refuse_another_program() {
    let project = checked_by("resumed", "true");
    let shard = |number| format!("{SWEEP} --shard {number}/2 --checkpoint {number}");
    project.prints(&shard(1), 0, &[]);
    let other = copy(&project, "resumed-copy");
    other.prints(&shard(1), 0, &["1 run already done"]);
    other.prints(&shard(2), 0, &[]);
    other.prints("merge 1 2", 0, &["2 runs passed"]);

    write(&project, "check.sh", "true; true");

    project.prints(&shard(1), 4, &["another program: check.sh has changed"]);
    project.prints(&shard(2), 0, &[]);
    project.prints("merge 1 2", 4, &["another program: check.sh differs"]);
}

#[test(needs(PTRACE), slow)]
fn a_checkpoint_refuses_a_new_file_only_if_a_run_reads_it() {
    let project = mounted("added", "cat /app/*.conf; true");
    let sweep = format!("{SWEEP} --checkpoint kept");
    project.prints(&sweep, 0, &[]);
    write(&project, "notes.txt", "text");
    project.prints(&sweep, 0, &["2 runs already done"]);
    write(&project, "new.conf", "text");
    project.prints(&sweep, 4, &["it now reads new.conf"]);
}

#[test(needs(PTRACE), slow)]
fn fresh_seeds_are_named_and_a_checkpoint_keeps_them() {
    let project = checked_by("fresh", "true");
    let sweep = format!("{SWEEP} --fresh --checkpoint kept");
    project.prints(&sweep, 0, &["000002)\n"]);
    project.prints(&sweep, 0, &["2 runs already done"]);
}

#[test(needs(PTRACE), slow)]
fn a_report_runs_the_copy_that_it_is_in() {
    let project = checked_by("original", "false");
    project.prints("run s.toml", 1, &[]);
    for is_of_earlier_release in [false, true] {
        let fixed = copy(&project, "fixed");
        if is_of_earlier_release {
            let mut program: serde_json::Value = fixed.report("program.json").parse().unwrap();
            program.as_object_mut().unwrap().remove("location").unwrap();
            write(&fixed, &format!("{REPORT}/program.json"), &program.to_string());
        }
        fixed.prints(&format!("replay {REPORT}"), 1, &["same as recorded"]);
        write(&fixed, "check.sh", "true");
        fixed.prints(&format!("replay {REPORT}"), 4, &["it now passes", "fixed/check.sh"]);
        fs::rename(fixed.0.join(REPORT), fixed.0.join("kept")).unwrap();
        fixed.prints("replay kept", 4, &["it now passes"]);
    }
    let unrelated = Project::new("unrelated", "", &[IDLE]);
    fs::rename(project.0.join(REPORT), unrelated.0.join("kept")).unwrap();
    unrelated.prints("replay kept", 1, &["same as recorded", "original/s.toml"]);
}

#[test(needs(PTRACE))]
fn a_replay_sees_newer_files_only_if_the_program_has_changed() {
    let project = mounted("newer", "ls /app; sh /app/check.sh");
    write(&project, "check.sh", "false");
    project.prints("run s.toml", 1, &[]);
    write(&project, "fix.sh", "true");
    project.prints(&format!("replay {REPORT}"), 1, &["same as recorded", "does not see", "fix.sh"]);
    write(&project, "check.sh", ". /app/fix.sh");
    project.prints(&format!("replay {REPORT} --force"), 0, &[PASS]);
}

#[test(needs(PTRACE))]
fn real_times_and_the_umask_do_not_reach_a_run() {
    let role = shell(
        "[[role]]\nmount = { '/lib1' = 'lib', '/data/lib2' = 'lib' }",
        "stat -c 'is %a %Y' /lib1/a; stat -c 'copy %a' lib2/a; sleep 99",
    );
    let project = Project::new("times", "faults = []", &[&role, &shell(FINAL, "true")]);
    write(&project, "lib/a", "text");
    let verdicts = [(1_000, 0o664), (2_000, 0o600)].map(|(seconds, mode)| {
        touch(&project.0.join("lib/a"), seconds);
        fs::set_permissions(project.0.join("lib/a"), Permissions::from_mode(mode)).unwrap();
        project.prints("run s.toml", 0, &[]);
        project.report("verdict.json")
    });
    assert_eq!(verdicts[0], verdicts[1]);
    assert_has(&project.report("log.txt"), &["is 444 946684800", "copy 600"]);
}

#[test(needs(PTRACE))]
fn cached_bytecode_is_valid_in_a_run_only_if_it_really_is() {
    // As Python does, it compares the time in the header with that of the source.
    let compare =
        "[ $(od -An -j8 -N4 -tu4 /app/__pycache__/a.cpython-313.pyc) = $(stat -c %Y /app/a.py) ]";
    let project = mounted("bytecode", compare);
    write(&project, "a.py", "pass");
    write(&project, "__pycache__/a.cpython-313.pyc", "mg\r\n\0\0\0\0\x07\0\0\0\x04\0\0\0");
    touch(&project.0.join("a.py"), 7);
    project.prints("run s.toml", 0, &[]);
    touch(&project.0.join("a.py"), 8);
    project.prints(&format!("replay {REPORT}"), 0, &["same as recorded"]);
    write(&project, "a.py", "fail");
    project.prints(&format!("replay {REPORT} --force"), 1, &["these files differ", "a.py"]);
}

#[test(needs(PTRACE), slow)]
fn an_argument_stands_for_a_file_only_if_the_program_expects_one() {
    for (word, contents, work, printed) in [
        ("store.db", "old", "echo new >$0; cat $0", "store.db: new"),
        ("store.db", "old", "cat $0 >/dev/null; echo new >>$0; cat $0", "store.db: new"),
        ("store.db", "", "cat $0; echo new >new; mv new $0; cat $0", "store.db: new"),
        ("client", "old", "echo unused", "client: unused"),
        ("store", "old", "[ -e $0 ]; echo new >$0; cat $0", "store: new"),
        ("Serverfile", "old", "cat $0", "/app/Serverfile: old"),
        ("server.conf", "old", "cat $0; echo new >$0", "/app/server.conf: old"),
        (
            "store.json",
            "old",
            "cat $0; for i in $(seq 9); do echo new >$0; done; cat $0",
            "store.json: new",
        ),
        (
            "server.conf",
            "old",
            "cat $0 || kill $$; for i in $(seq 9); do echo new >$0; done",
            "/app/server.conf: old",
        ),
    ] {
        let role = format!(
            "[[role]]\ncommand = ['sh', '-c', 'echo got $0: $({work}); sleep 99', '{word}']"
        );
        let project = Project::new("stray", "faults = []", &[&role, &shell(FINAL, "true")]);
        write(&project, word, contents);
        project.prints("run s.toml", 0, &[]);
        assert_has(&project.report("log.txt"), &[&format!("got {printed}\n")]);
    }
}

#[test(needs(PTRACE))]
fn the_draft_of_a_known_failure_needs_only_a_diagnosis() {
    let project = Project::new(
        "drafted",
        "faults = []",
        &[IDLE, &shell(FINAL, "true"), &shell(FINAL, "false")],
    );
    project.prints("run s.toml", 1, &[]);
    let mut mettle = Command::new(env!("CARGO_BIN_EXE_mettle"));
    let draft = mettle.args(["known", REPORT]).current_dir(&project.0).output().unwrap().stdout;
    let entry = String::from_utf8(draft).unwrap().replace("diagnosis = \"\"", "diagnosis = 'd'");
    write(&project, "known.toml", &entry);
    project.prints("run s.toml --known known.toml", 0, &["known"]);
}

#[test(needs(PTRACE))]
fn an_answer_that_is_too_long_names_the_limit() {
    let client = shell("[clients]\ncount = 1", "printf %1100000s x; sleep 99");
    let project = Project::new("long-line", "faults = []", &[IDLE, &client]);
    project.prints("run s.toml", 4, &["at most 1 MiB"]);
}

/// Returns the live processes below one.
fn descendants(id: u32) -> Vec<u32> {
    let tasks = fs::read_dir(format!("/proc/{id}/task")).into_iter().flatten().flatten();
    let lists = tasks.filter_map(|task| fs::read_to_string(task.path().join("children")).ok());
    let children = lists.collect::<String>();
    let children = children.split_whitespace().map(|child| child.parse().unwrap());
    children.flat_map(|child| descendants(child).into_iter().chain([child])).collect()
}

fn is_alive(id: u32) -> bool {
    fs::read_to_string(format!("/proc/{id}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
}

#[test(needs(PTRACE))]
fn runs_and_generators_end_with_the_command() {
    let busy = shell("[[role]]", "while :; do echo >/dev/null; done");
    let clients = "[clients]\ncommand = ['true']\nchecker = ['true']\ngenerator = ['sh', '-c', 'sleep 40 | cat']";
    // A run and its program; a generator, its two children and its guard.
    for (tables, count) in [(&[&*busy][..], 2), (&[IDLE, clients], 4)] {
        let project = Project::new("orphans", "faults = []", tables);
        let mut mettle = Command::new(env!("CARGO_BIN_EXE_mettle"));
        mettle.args(["run", "s.toml", "--max-run-seconds", "40"]).current_dir(&project.0);
        let mut mettle = mettle.stderr(Stdio::null()).spawn().unwrap();
        let has_started = eventually(|| descendants(mettle.id()).len() >= count);
        let started = descendants(mettle.id());

        mettle.kill().unwrap();
        mettle.wait().unwrap();

        assert!(has_started);
        assert!(eventually(|| !started.iter().copied().any(is_alive)), "{started:?}");
    }
}
