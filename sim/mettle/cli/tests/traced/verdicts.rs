//! What `run` and `replay` say about a failure, as text and as JSON.

use serde_json::json;

use crate::project::{Project, REPORT, shell};
use crate::support::{PTRACE, assert_has};

/// Two nodes of the role `db` lead in turn, and then the second one exits.
fn failover(name: &str) -> Project {
    let role = shell(
        "[[role]]\nname = 'db'\nnodes = 2\nleader.line = 'leads'",
        "sleep 0.{id}; echo {id} leads; [ {id} = 1 ] && exec sleep 99; sleep 1.2; echo FATAL m1 is gone; exit 1",
    );
    Project::new(name, "faults = []", &[&role, &shell("[[script]]\nphase = 'final'", "sleep 2")])
}

#[test(needs(PTRACE))]
fn a_verdict_names_nodes_by_their_role_and_tells_each_change_of_leader() {
    let (code, text) = failover("story").output("run s.toml");
    assert!(code == Some(1) && text.starts_with("BROKEN: unexplained exit (no_exit)\n"), "{text}");
    // The program's own words stay as they are.
    assert_has(&text, &["\n  db2 exited", "FATAL m1 is gone", "nodes        db1 is m1, db2 is m2"]);
    let story = ["s  db1 becomes leader\n", "s  db2 becomes leader\n", "s  db2 stops: "];
    let places = story.map(|event| text.find(event));
    assert!(places[0].is_some() && places.is_sorted(), "{text}");
    assert!(text.ends_with(&format!("next         mettle shrink {REPORT}\n")), "{text}");
}

#[test(needs(PTRACE))]
fn a_finding_has_its_anomaly_its_nodes_and_the_fatal_message_as_fields() {
    let run = failover("json").json("run s.toml --json", 1);
    let finding = &run["findings"][0];
    assert_eq!(
        json!([run["result"], finding["checker"], finding["anomaly"], finding["nodes"]]),
        json!(["broken", "no_exit", "unexplained exit", [2]])
    );
    assert_has(finding["fatal_message"].as_str().unwrap(), &["FATAL m1 is gone"]);
    assert_eq!(run["next"], format!("mettle shrink {REPORT}"));
}

#[test(needs(PTRACE))]
fn a_replay_lists_only_the_chosen_topic_of_the_chosen_node() {
    let project = failover("listing");
    project.prints("run s.toml --quiet", 1, &[]);
    let replay = |options| format!("replay {REPORT} {options}");
    let output = project.command(&replay("--only log --node db2")).output().unwrap();
    let listing = String::from_utf8(output.stdout).unwrap();
    let lines: Vec<_> = listing.lines().map(|line| line.split_once(" m2  log   ")).collect();
    assert!(
        matches!(lines[..], [Some((_, "2 leads")), Some((_, "FATAL m1 is gone"))]),
        "{listing}"
    );
    assert_has(&String::from_utf8(output.stderr).unwrap(), &["the same as recorded"]);
    project.prints(&replay("--node web"), 4, &["there is no node `web`"]);
}
