//! The methods of `Sim`, `Role` and `Action` that match a key of a system file.

use std::time::{Duration, SystemTime};

use mettle::{Action, Command, Node, Role, Sim};

use crate::support::{PTRACE, assert_has, brief, error, failure};

const KILL: &str = "kind = 'kill'\nat = '700ms'\nfor = '100ms'\n";

fn shell(script: &str) -> Command {
    Command::new("sh").args(["-c", script]).mount("/tools", "/usr/bin").env("PATH", "/tools")
}

fn idle(nodes: u32) -> Role {
    Role::command("node", nodes, |node| shell(&format!("echo {node} leads; exec sleep 99")))
}

#[test(needs(PTRACE))]
fn a_fault_follows_the_leader_of_a_line_or_a_command() {
    let second = |node: Node| shell(&format!("test {node} = m2"));
    for role in [idle(3).leader_line("m2 leads", &[]), idle(3).leader_command(second)] {
        let sim = Sim::roles([role]).without_model().restart_check("node", |_| shell("exit 3"));
        let kill = format!("{KILL}target = 'leader'");
        failure(brief(sim, 3, &[&kill]), &["on m2: exited with code 3"]);
    }
}

#[test(needs(PTRACE))]
fn a_final_check_on_a_node_sees_an_undone_action_and_the_date() {
    let action = Action::command_on_node("mark", |_| shell("echo done >> log"))
        .undo_command(|_| shell("echo undone >> log"))
        .at_follower()
        .at_most(1);
    let sim = Sim::roles([idle(2).leader_line("m1 leads", &[])])
        .without_model()
        .without_holds()
        .start_date(SystemTime::UNIX_EPOCH + Duration::from_hours(24 * 366))
        .action(action)
        .final_check_on("node", |_| shell("test ! -e log || ! echo $(cat log) $(date +%Y)"));
    let mark = "kind = 'mark'\nat = '300ms'\nfor = '100ms'";
    failure(brief(sim, 2, &[mark]), &["on m2", "done undone 1971"]);
}

#[test(needs(PTRACE))]
fn a_run_ends_at_its_limit_of_real_time() {
    let sim = Sim::commands(1, |_| shell("while :; do : > file; done")).without_model();
    error(brief(sim, 1, &[]).real_time_limit(Duration::from_millis(200)), &["real time"]);
}

#[test(needs(PTRACE))]
fn an_allowed_escape_fails_only_its_call() {
    let sim = Sim::commands(1, |_| shell("ipcmk -Q; exec sleep 99")).without_model();
    let sim = brief(sim, 1, &[]).final_check_on("node", |_| shell("true"));
    assert_has(&sim.allow_escapes().try_run().unwrap().to_string(), &["failed with ENOSYS"]);
}
