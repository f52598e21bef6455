//! One toy store, with each general way of being broken, under each model.

use std::fmt::Write as _;

use crate::project::{PASS, Project};
use crate::support::PTRACE;

const MODELS: [&str; 11] = [
    "map",
    "register",
    "log",
    "list-append",
    "rw-register",
    "set",
    "counter",
    "bank",
    "queue",
    "lock",
    "kafka",
];

/// The exit codes of a violation and of a lack of progress.
const WRONG: &[i32] = &[1];
const STUCK: &[i32] = &[1, 2];

/// A flaw of `toy.c`.
struct Flaw {
    name: &'static str,
    codes: &'static [i32],
    /// The models that must pass with it, and why.
    allowed: &'static [(&'static [&'static str], &'static str)],
}

const fn flaw(name: &'static str, codes: &'static [i32]) -> Flaw {
    Flaw { name, codes, allowed: &[] }
}

const WITHOUT_CONSUMERS: &[&str] = MODELS.split_at(8).0;

const FLAWS: [Flaw; 18] = [
    Flaw { allowed: &[(&MODELS, "the store is correct")], ..flaw("none", &[]) },
    flaw("forgets", WRONG),
    flaw("no-sync", WRONG),
    flaw("drops-last", WRONG),
    flaw("loses", WRONG),
    flaw("denies", WRONG),
    Flaw {
        allowed: &[
            (&["map", "register", "rw-register", "lock"], "the repetition sets the same value"),
            (&["queue"], "a queue delivers at least once"),
        ],
        ..flaw("repeats", WRONG)
    },
    Flaw {
        allowed: &[(&["queue"], "a queue may deliver late"), (&["lock"], "a lock has no reads")],
        ..flaw("stale", WRONG)
    },
    Flaw {
        allowed: &[(WITHOUT_CONSUMERS, "it has no lock"), (&["queue", "kafka"], "it has no lock")],
        ..flaw("no-exclusion", WRONG)
    },
    Flaw { allowed: &[(WITHOUT_CONSUMERS, "it has no consumers")], ..flaw("starves", STUCK) },
    Flaw {
        allowed: &[(&["register", "log", "set", "counter", "queue", "lock"], "it has no keys")],
        ..flaw("one-key-read-only", STUCK)
    },
    flaw("stays-down", STUCK),
    flaw("errors", STUCK),
    flaw("read-only", STUCK),
    flaw("one-node-hangs", STUCK),
    flaw("one-node-errors", STUCK),
    flaw("one-node-read-only", STUCK),
    flaw("elections", STUCK),
];

/// Three nodes, which all lose power while they have a leader. It ends with the time for a steady cluster.
const SYSTEM: &str = "
title = 'A toy store'
why = 'Each model must catch each flaw.'
recover_within = '400ms'
cluster.converge_within = '4s'
traffic = { duration = '4s', deadline = '500ms', pace = '60ms', keys = 3 }
variables = { model = 'map', flaw = 'none', file = 'log', only = 'ANY_NODE' }
clients = { model = '{model}', command = ['./program'], count = 3 }

[[role]]
nodes = 3
command = ['env', '{only}=yes', './program', '{model}', '{flaw}', '{id}', '{file}']
ready.port = 26000
leader.line = 'became leader'

[[fault]]
kind = 'power_loss'
keep = 'none'
target = 'all'
at = '1s..1300ms'
for = '100ms'
";

fn toy(name: &str) -> Project {
    let project = Project::new(name, "", &[]);
    std::fs::write(project.0.join("s.toml"), SYSTEM).unwrap();
    project.compile(include_str!("toy.c"));
    project
}

fn sweep(seeds: u64, model: &str, flaw: &str) -> String {
    format!(
        "sweep s.toml --seeds 0..{seeds} --jobs 1 --shrink-seconds 0 --set model={model} --set flaw={flaw}"
    )
}

#[test(needs(PTRACE), slow)]
fn each_model_catches_each_flaw_that_it_forbids() {
    let (project, mut wrong) = (toy("toy-matrix"), String::new());
    for (Flaw { name, codes, allowed }, model) in
        FLAWS.iter().flat_map(|flaw| MODELS.map(|model| (flaw, model)))
    {
        let reason = allowed.iter().find(|(models, _)| models.contains(&model)).map(|it| it.1);
        // A sweep stops at its first failure.
        let (seeds, codes) = if reason.is_some() { (2, &[0][..]) } else { (20, *codes) };
        let (code, text) = project.output(&sweep(seeds, model, name));
        if !code.is_some_and(|code| codes.contains(&code)) {
            let expected = reason.map_or("fail".to_owned(), |why| format!("pass, because {why}"));
            let _ = writeln!(wrong, "{model} with {name} should {expected}:\n{text}");
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test(needs(PTRACE), slow)]
fn a_lock_must_be_granted_after_the_faults() {
    let project = toy("toy-lock");
    project.prints(
        &sweep(1, "lock", "none"),
        0,
        &["not tested   a failover, because the leader never changed"],
    );
    project.prints("run s.toml --set model=lock --set flaw=starves", 2, &["never granted"]);
}

#[test(needs(PTRACE), slow)]
fn a_follower_may_fail_all_dequeues_and_hides_no_loss() {
    let project = toy("toy-followers");
    let run = "run s.toml --set only=ONLY_LEADER --set model=queue";
    project.prints(run, 0, &[PASS]);
    project.prints(&format!("{run} --set flaw=forgets"), 1, &["lost"]);
}

#[test(needs(PTRACE), slow)]
fn each_model_passes_with_followers_that_refuse_writes_or_everything() {
    let project = toy("toy-replicas");
    for (model, only) in
        MODELS.iter().flat_map(|model| [(model, "READ_REPLICAS"), (model, "ONLY_LEADER")])
    {
        project.prints(&format!("{} --set only={only}", sweep(2, model, "none")), 0, &[]);
    }
}

#[test(needs(PTRACE), slow)]
fn each_key_and_each_node_must_take_writes() {
    let project = toy("toy-writes");
    project.prints("run s.toml --set flaw=one-key-read-only", 2, &["Put(1, ", "read-only"]);
    project.prints("run s.toml --set flaw=one-node-read-only", 2, &["m3 does not serve: Put("]);
}

#[test(needs(PTRACE))]
fn an_election_without_a_cause_excuses_nothing() {
    toy("toy-elections").prints("run s.toml --set flaw=elections", 1, &["no fault explains that"]);
}

#[test(needs(PTRACE))]
fn data_outside_the_disk_is_a_mistake_in_the_setup() {
    let project = toy("toy-outside");
    project.prints("run s.toml --set file=/usr/log", 4, &["m1 syncs its files in /usr/", "`disk`"]);
    project.prints("run s.toml --set file=/tmp/log", 4, &["in /tmp/", "under /data"]);
}
