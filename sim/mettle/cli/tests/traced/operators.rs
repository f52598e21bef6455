//! Leaders, actions and scripts on a node, in system files.

use crate::project::{IDLE, Project, shell};
use crate::support::{PTRACE, assert_has};

const PASSES: &str = "[[script]]\nphase = 'final'\ncommand = ['true']\n";
const KILL: &str = "[[fault]]\nkind = 'kill'\nat = '700ms'\nfor = '100ms'\n";

#[test(needs(PTRACE))]
fn a_line_or_a_command_tells_which_node_leads() {
    for (name, test) in
        [("line", "line = 'm2 leads'"), ("command", "command = ['test', '{id}', '=', '2']")]
    {
        let role = shell(
            &format!("[[role]]\nnodes = 3\nleader.{test}"),
            "echo {name} leads; exec sleep 99",
        );
        let project = Project::new(
            &format!("leader-{name}"),
            "",
            &[&role, PASSES, KILL, "target = 'leader'"],
        );
        project.prints("run s.toml", 0, &["faults       kill ×1"]);
        assert_has(&project.report("trace.txt"), &["kill begins: m2"]);
        assert_has(&project.report("index.html"), &["\"member\":2,\"role\":\"leader\""]);
    }
    let project =
        Project::new("leaderless", "faults = []", &[IDLE, "leader.line = 'never'", PASSES]);
    project.prints("run s.toml", 0, &["not tested   the `leader` test of the role `node`"]);
}

#[test(needs(PTRACE))]
fn actions_run_beside_a_node_on_it_and_in_its_place() {
    let tables = [
        shell("[[role]]", "echo old > log; exec sleep 99"),
        shell("[[action]]\nname = 'outside'", "test ! -e log && test {name} = m1"),
        shell("[[action]]\nname = 'inside'\nrun = 'on'\nundo = ['sh', '-c', 'echo undone >> log']", "echo done >> log"),
        shell("[[action]]\nname = 'upgrade'\nrun = 'restart'\nenv.VERSION = 'new'", "echo $VERSION >> log; exec sleep 99"),
        shell("[[script]]\nphase = 'final'\non = 'node'", "echo $(cat log); exit 3"),
        "[[fault]]\nkind = 'outside'\nat = '100ms'\n[[fault]]\nkind = 'inside'\nat = '200ms'\nfor = '300ms'".to_owned(),
        // This one has to wait for the undo.
        "[[fault]]\nkind = 'upgrade'\nat = '300ms'\nfor = '100ms'".to_owned(),
    ];
    let project = Project::new("actions", "", &tables.each_ref().map(String::as_str));
    project.prints(
        "run s.toml",
        1,
        &["on m1: exited with code 3", "old done undone new", "upgrade m1"],
    );
    assert_has(&project.report("trace.txt"), &["a command of outside: succeeded"]);
}

#[test(needs(PTRACE))]
fn an_action_on_a_node_is_killed_at_its_limit() {
    let action = shell("[[action]]\nname = 'slow'\nrun = 'on'\nwithin = '100ms'", "exec sleep 9");
    let project =
        Project::new("slow-action", "", &[IDLE, &action, PASSES, "[[fault]]\nkind = 'slow'"]);
    project.prints("run s.toml", 0, &["not tested   the action `slow`, which never worked"]);
}

#[test(needs(PTRACE))]
fn a_restart_script_sees_the_disk_before_the_node_repairs_it() {
    let role = shell("[[role]]", "rm -f dirty; sleep 0.3; touch dirty; exec sleep 99");
    let run = |name, check, code, parts: &[&str]| {
        let script = shell("[[script]]\nphase = 'restart'\non = 'node'\nname = 'fsck'", check);
        Project::new(name, "", &[&role, &script, KILL]).prints("run s.toml", code, parts);
    };
    run("fsck-passes", "test -e dirty", 0, &["1 own check is satisfied"]);
    run(
        "fsck-fails",
        "ls; test ! -e dirty",
        1,
        &["the script \"fsck\" failed with \"on m1", "dirty"],
    );
    run("fsck-hangs", "sleep 99", 2, &["a script of the phase `restart` still runs"]);
}

#[test(needs(PTRACE), slow)]
fn scripts_and_actions_on_a_node_survive_all_faults() {
    let tables = [
        shell("[[role]]\nnodes = 2\nleader.line = 'up'", "echo up; exec sleep 99"),
        shell("[[script]]\nphase = 'restart'\non = 'node'", "sleep 0.1"),
        shell("[[script]]\nphase = 'traffic'\non = 'node'", "sleep 0.2"),
        shell(
            "[[action]]\nname = 'inside'\nrun = 'on'\ntarget = 'leader'\nundo = ['true']",
            "sleep 0.1",
        ),
        shell("[[action]]\nname = 'upgrade'\nrun = 'restart'", "exec sleep 99"),
    ];
    let project =
        Project::new("visitors", "faults = ['all']", &tables.each_ref().map(String::as_str));
    project.prints("sweep s.toml --seeds 0..12 --twice", 0, &["12 runs passed"]);
}
