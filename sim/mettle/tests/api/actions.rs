//! An operator's steps, and faults that name a role.

use std::fs;

use mettle::{Action, Error, Node, Role, Sim};

use crate::systems::{fails, ms, rejects, short};

/// Publishes its version and whether it leads, and stops on request.
fn versioned(node: &Node) -> Result<(), Error> {
    node.set_leader(node.id() == 2);
    node.publish("version", node.last_restart());
    fs::write("started", "")?;
    node.wait_for_stop();
    Ok(())
}

fn cluster() -> Sim {
    Sim::processes(3, |node| versioned(&node))
        .without_model()
        .single_process()
        .final_check(async |_| Ok(()))
}

#[test]
fn a_rolling_restart_is_drawn_and_shrunk_like_a_fault() {
    let sim = cluster().action(Action::restart("upgrade")).invariant::<Option<String>>(
        "version",
        |versions| {
            versions.values().filter(|version| version.as_deref() == Some("upgrade")).count() < 2
        },
    );
    let found = fails(sim.faults("pause").duration(ms(4000)), "invariant", &["upgrade m"]);
    assert_eq!(found.faults, 2, "{found}");
}

#[test]
fn an_action_aims_at_the_leader_and_its_undo_must_succeed() {
    let drain = Action::new("drain", async |_| Ok(())).at_leader();
    let sim = cluster().action(drain.undo(async |node| Err(format!("{node} is stuck").into())));
    let parts = ["the action `drain` does not end: its undo failed: m2 is stuck"];
    fails(short(sim, 3, "{ kind = 'drain', at = '1s' }"), "converge", &parts);
}

#[test]
fn an_action_that_always_fails_does_not_pass() {
    let sim = cluster().action(Action::new("failover", async |_| Err("no quorum".into())));
    let faults = "{ kind = 'failover', at = '1s' }, { kind = 'kill', at = '1s' }";
    rejects(short(sim, 3, faults), "the action `failover` worked in no run");
}

#[test]
fn an_action_that_cannot_run_is_rejected() {
    let with = |action| cluster().action(action);
    rejects(with(Action::restart("kill")), "has the name of a kind of fault");
    rejects(with(Action::restart("upgrade").role("proxy")), "names a role that no node has");
    let command = |_| mettle::Command::new("true");
    rejects(with(Action::command_on_node("vacuum", command)), "remove `.single_process()`");
}

#[test]
fn a_fault_that_names_a_role_strikes_each_of_its_nodes_and_no_other() {
    let role = |name, nodes| Role::blocking(name, nodes, |node| versioned(&node));
    let sim = Sim::roles([role("broker", 2), role("keeper", 3)]).without_model();
    let sim = sim.final_check(async |_| Err("to get a report".into()));
    let faults = "{ kind = 'kill', target = 'keeper', at = '10ms', every = '100ms', for = '10ms' }";
    let found = fails(short(sim, 5, faults), "final_check", &[]);
    let trace = fs::read_to_string(found.report.join("trace.txt")).unwrap();
    let struck = [1, 2, 3, 4, 5].map(|number| trace.contains(&format!("kill begins: m{number}")));
    assert_eq!(struck, [false, false, true, true, true]);
}
