//! The command `mettle`, with shell scripts as servers and clients.

use crate::project::{IDLE, PASS, Project, REPORT, run, shell};
use crate::support::{PTRACE, assert_has};

/// Returns clients that answer each request with the rest of a JSON object.
fn clients(rest: &str) -> String {
    let script = format!(
        r#"while IFS=:, read _ id verb _; do
            [ $verb = '"connect"' ] && echo "{{\"id\":$id,\"ok\":null}}" || echo "{{\"id\":$id,"'{rest}}}'
        done"#
    );
    shell("[clients]\ncount = 1", &script)
}

#[test(needs(PTRACE))]
fn a_history_is_checked_and_its_failure_is_shrunk_and_replayed() {
    let project = Project::new("history", "faults = []", &[IDLE, &clients(r#""ok":null"#)]);
    project.prints(
        "sweep s.toml --seeds 0..1 --shrink-seconds 3",
        1,
        &["BROKEN: lost write (linearizability)  s  seed 0  ", "/smallest/index.html"],
    );
    project.prints(&format!("replay {REPORT}"), 1, &["linearizability"]);
}

#[test(needs(PTRACE), slow)]
fn shards_resume_and_merge_and_a_second_night_has_seen_the_failure() {
    let project = Project::new("nights", "faults = []", &[IDLE, &clients(r#""ok":null"#)]);
    let sweep = "sweep s.toml --seeds 0..4 --shrink-seconds 0";
    project.prints(&format!("{sweep} --shard 1/2 --checkpoint 1"), 1, &["first with seed 0"]);
    project.prints("merge 1", 1, &["shard 1/2 stopped at the first failure", "2/2 is missing"]);
    project.prints(
        &format!("{sweep} --shard 1/2 --checkpoint 1 --keep-going"),
        1,
        &["1 run already"],
    );
    project.prints(
        &format!("{sweep} --shard 2/2 --checkpoint 2 --keep-going --json"),
        1,
        &["\"runs\":2"],
    );
    let merged = ["4 of 4 runs did not pass", "mettle run s.toml --seed 0", "NEW: "];
    project.prints("merge 1 2 --junit all.xml --nightly nights", 1, &merged);
    assert_has(&std::fs::read_to_string(project.0.join("all.xml")).unwrap(), &["tests=\"4\""]);
    project.prints(&format!("{sweep} --fresh --nightly nights"), 1, &["seen before: "]);
}

#[test(needs(PTRACE))]
fn a_malformed_answer_is_quoted() {
    run("unparsed", &[IDLE, &clients("oops")], 4, &["the client c1 printed `{", "oops}`"]);
}

#[test(needs(PTRACE))]
fn an_impossible_value_is_a_violation() {
    let parts = [
        "BROKEN: linearizability\n",
        "a reply is impossible",
        "returned -5, but must return a value",
    ];
    run("negative", &[IDLE, &clients(r#""ok":-5"#)], 1, &parts);
}

#[test(needs(PTRACE))]
fn a_mistake_of_a_client_is_named_for_any_model() {
    for (name, model, rest, code, part) in [
        ("quoted", "set", r#""ok":["1"]"#, 1, "the client must return numbers, and not strings"),
        ("stepless", "list-append", r#""ok":[]"#, 1, "expected the steps of the request"),
        ("refusing", "set", r#""fail":"syntax error""#, 4, "it is rejected: syntax error"),
    ] {
        run(name, &[IDLE, &clients(rest), &format!("model = '{model}'")], code, &[part]);
    }
}

#[test(needs(PTRACE))]
fn a_client_that_prints_nothing_is_told_to_flush() {
    let project = |name, script| {
        Project::new(
            name,
            "faults = []",
            &[
                IDLE,
                &shell("[clients]\ncount = 1", script),
                "[[script]]\nphase = 'final'\ncommand = ['true']",
            ],
        )
    };
    project("unflushed", "while read line; do :; done").prints("run s.toml", 4, &["flush"]);
    // This one may be waiting for the server.
    project("blocked", "read line; sleep 99").prints("run s.toml", 4, &["cannot connect"]);
}

#[test(needs(PTRACE))]
fn a_sweep_whose_faults_tested_nothing_does_not_pass() {
    let script = shell("[[script]]\nphase = 'final'", "true");
    let project = Project::new("evidence", "faults = ['kill']", &[IDLE, &script]);
    let sweep = |faults: &str, code, parts: &[&str]| {
        project.prints(format!("sweep s.toml --seeds 0..3 {faults}").trim_end(), code, parts);
    };
    sweep(
        "",
        0,
        &[
            "not drawn    network faults such as partition, process faults such as pause",
            "`--faults all`",
        ],
    );
    sweep("--faults sync_error", 3, &["none had an effect", "no file under /data"]);
    sweep("--faults partition", 3, &["no run planned a fault"]);
    sweep("--faults kil", 4, &["did you mean `kill`?"]);
}

#[test(needs(PTRACE), slow)]
fn a_failed_open_explains_only_a_bad_descriptor() {
    let run = |name, work: &str, message: &str, code, part| {
        let script = format!(
            "exec 3>file 2>/dev/null; i=0; while {work}; do i=$((i+1)); sleep 0.05; done; echo {message}; exit 1"
        );
        let fault = "[[fault]]\nkind = 'write_error'\ntarget = 'm1'\nat = '300ms'\nfor = '200ms'\n";
        let tables =
            [&*shell("[[role]]", &script), &shell("[[script]]\nphase = 'final'", "true"), fault];
        Project::new(name, "", &tables).prints("run s.toml", code, &[part]);
    };
    let excuse = mettle_excuses::table::EXIT_FAILED_OPEN.name;
    run("unopened", "true >file$i", "fatal: Bad file descriptor", 0, excuse);
    run("unopened-other", "true >file$i", "fatal: no quorum", 1, "no_exit");
    run("opened", "head -c 9999 /dev/zero >&3", "fatal: Bad file descriptor", 1, "no_exit");
}

#[test(needs(PTRACE), slow)]
fn a_disk_error_explains_only_an_abort_that_announces_it() {
    let run = |name, ending: &str, code, part| {
        let script = format!(
            "exec 3>file 2>/dev/null; while head -c 9999 /dev/zero >&3; do sleep 0.05; done; {ending}"
        );
        let fault = "[[fault]]\nkind = 'write_error'\ntarget = 'm1'\nat = '300ms'\nfor = '200ms'\n";
        let tables =
            [&*shell("[[role]]", &script), &shell("[[script]]\nphase = 'final'", "true"), fault];
        Project::new(name, "", &tables).prints("run s.toml", code, &[part]);
    };
    run("announced", "echo write: EIO; echo FATAL stopping; kill -ABRT $$", 0, "exit_eio");
    run("unannounced", "echo write: EIO; kill -ABRT $$", 1, "no_panic");
    run("other-cause", "echo FATAL no quorum; kill -ABRT $$", 1, "the process aborted");
    run("segfault", "echo FATAL write: EIO; kill -SEGV $$", 1, "no_panic");
    let usage = "echo no quorum; echo usage: server; seq -f %9g 9; exit 1";
    run("usage", usage, 1, "its fatal message: \"no quorum\"");
}

#[test(needs(PTRACE), slow)]
fn a_known_failure_can_require_a_disk_fault_that_still_lasts() {
    let run = |name, length, code, part| {
        let script = "exec 3>file 2>/dev/null; while echo >&3; do sleep 0.05; done; sleep 0.5; kill -ABRT $$";
        let fault = format!(
            "[[fault]]\nkind = 'write_error'\ntarget = 'm1'\nat = '100ms'\nfor = '{length}'"
        );
        let final_script = shell("[[script]]\nphase = 'final'", "true");
        let tables = [&*shell("[[role]]", script), &final_script, &fault];
        let project = Project::new(name, "", &tables);
        let list = "[[failure]]\nname = 'crash'\ndiagnosis = 'd'\nreleases = ['1.0.0']\n[[failure.signature]]\n\
             check = 'no_panic'\nmessage = 'm1 panicked: the process aborted*'\n\
             faults = [{ kind = 'write_error', effect = true, within = '100ms' }]";
        std::fs::write(project.0.join("known.toml"), list).unwrap();
        project.prints("run s.toml --known known.toml", code, &[part]);
    };
    // The node serves again, so the run has gone on after the match.
    run("lasting", "800ms", 0, "1 restart");
    run("ended", "200ms", 1, "no_panic");
}

#[test(needs(PTRACE))]
fn a_setting_that_nothing_uses_is_an_error() {
    let script = shell("[[script]]\nphase = 'final'", "true {mdoe}");
    let project = Project::new("unused", "faults = []\nvariables.mode = 'a'", &[IDLE, &script]);
    project.prints("run s.toml --set mode=b", 4, &["`--set mode=…` would have no effect"]);
    project.prints("run s.toml", 0, &["warning: the variable `mode` has no effect"]);
}

#[test(needs(PTRACE))]
fn a_slow_run_names_its_busy_thread_and_ends() {
    let role = shell("[[role]]", "while :; do echo >/dev/null; done");
    let project = Project::new("slow", "faults = []", &[&role]);
    project.prints("run s.toml --max-run-seconds 1", 4, &["too slow", "busiest is", "sh` on m1"]);
}

#[test(needs(PTRACE), slow)]
fn endless_output_names_its_node() {
    run("endless", &["[[role]]\ncommand = ['yes']"], 4, &["m1: it printed more than 64 MiB"]);
}

#[test(needs(PTRACE), slow)]
fn endless_files_name_their_node() {
    let many = shell("[[role]]", "i=0; while true > /tmp/$i; do i=$((i+1)); done; sleep 99");
    run("many-files", &[&many], 4, &["m1: openat: it has created more than 50000 files in /tmp"]);
    let large = shell("[[role]]", "cat /dev/zero > /tmp/file; sleep 99");
    run("large-file", &[&large], 4, &["m1: write: it has written more than 1 GiB in /tmp"]);
}

#[test(needs(PTRACE), slow)]
fn a_sweep_without_seeds_runs_for_a_minute_and_prints_their_range() {
    let script = shell("[[script]]\nphase = 'final'", "true");
    let project = Project::new("minute", "faults = []", &[IDLE, &script]);
    project.prints(
        "sweep s.toml --jobs 1",
        0,
        &["for a minute, at least 10", "passed  (seeds 0.."],
    );
}

#[test(needs(PTRACE))]
fn a_script_passes_by_its_exit_code() {
    for (phase, code) in [("setup", 4), ("traffic", 1), ("final", 1)] {
        let script = shell(&format!("[[script]]\nphase = '{phase}'"), "echo oops; exit 3");
        run(phase, &[IDLE, &script], code, &["exited with code 3", "oops"]);
    }
    run("passing", &[IDLE, &shell("[[script]]\nphase = 'final'", "true")], 0, &[PASS]);
}

#[test(needs(PTRACE))]
fn a_node_that_cannot_start_or_is_never_ready_is_a_mistake_in_the_setup() {
    run("exit", &[&shell("[[role]]", "echo oops; exit 1")], 4, &["code 1", "oops"]);
    let silent = shell("[[role]]\nready.port = 80", "echo oops; sleep 99");
    run("unready", &[&silent], 4, &["m1 is not ready", "port 80", "oops"]);
    let stuck = shell("[[script]]\nphase = 'setup'", "echo oops >&2; sleep 999");
    run("stuck-setup", &[IDLE, &stuck], 4, &["the setup does not end", "oops"]);
}

#[test(needs(PTRACE))]
fn a_false_assertion_fails_the_run() {
    let asserting = |kind: &str| {
        let line = format!(
            r#"{{"antithesis_assert":{{"assert_type":"{kind}","message":"it holds","hit":true,"must_hit":true,"condition":false}}}}"#
        );
        shell("[[role]]", &format!("echo '{line}' >> $ANTITHESIS_SDK_LOCAL_OUTPUT; sleep 99"))
    };
    run("always", &[&asserting("always")], 1, &["\"it holds\" is false on m1"]);
    let script = shell("[[script]]\nphase = 'final'", "true");
    run("sometimes", &[&asserting("sometimes"), &script], 0, &["it holds"]);
    run("unknown-kind", &[&asserting("x")], 4, &["m1 wrote a malformed assertion"]);
}

#[test(needs(PTRACE))]
fn an_escape_leaves_the_log() {
    let role = shell("[[role]]", "echo before; mknod device c 1 3; unshare -n true; sleep 99");
    let project = run("escape", &[&role], 4, &["mknod", "unshare"]);
    assert_has(&project.report("log.txt"), &["before"]);
}

#[test(needs(PTRACE), slow)]
fn a_power_loss_ends_every_process_and_keeps_the_initial_disk() {
    let role = shell(
        "[[role]]\nuser = 7\nfiles.'/data/seed' = '{name} {word}'\nready.line = 'up {name}'",
        "echo up $(cat seed) $(id -u) $(date +%F); (sleep 2; echo late) & sleep 1000",
    );
    let fault = "[[fault]]\nkind = 'power_loss'\ntarget = 'all'\nat = '500ms'\nfor = '100ms'";
    let keys = "date = '2030-02-03'\nvariables.word = 'a'";
    let project = Project::new("power", keys, &[&role, fault]);
    project.prints("sweep s.toml --seeds 0..2 --twice", 0, &["2 runs passed"]);
    project.prints("run s.toml --set word=b", 0, &["1 restart"]);
    let log = project.report("log.txt");
    assert_eq!(log.matches("up m1 b 7 2030-02-03").count(), 2, "{log}");
    assert!(log.matches("late").count() < 2, "{log}");
}
