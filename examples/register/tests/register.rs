//! Simulates the register. The correct version must pass, and the planted bug must be found, shrunk and reported.

use std::time::Duration;

use mettle_platform::hook::Fact;
use mettle_platform::{BoxFuture, Platform};
use mettle_sim::history::{Blob, PutRequest, RangeRequest, Request};
use mettle_sim::invariant::{Broken, Evidence, Invariant, ReportedFact};
use mettle_sim::system::{Ended, Process, MemberSpec, System};
use mettle_sim::workload::{Turn, Workload};
use register::Config;

/// The system under test: the members of the register, with or without the planted bug.
struct Members {
    forget_to_sync: bool,
}

impl System for Members {
    fn run(&self, seat: MemberSpec, platform: Platform, stop: BoxFuture<'static, ()>) -> Process {
        let peers = seat.peer_addrs();
        let config = Config {
            number: seat.member.into(),
            client_addr: seat.client_addr(),
            peer_addr: peers[seat.member.index()],
            peers,
            forgets_to_sync: self.forget_to_sync,
        };
        Box::pin(async move { register::run(config, platform, stop).await.map_err(Ended::own) })
    }
}

/// A workload of puts and gets on three keys.
struct PutsAndGets;

impl Workload for PutsAndGets {
    fn next(&mut self, turn: &mut Turn) -> Request {
        let key = Blob::from(format!("k{}", turn.random.below(3)));
        if turn.random.below(2) == 0 {
            let value = Blob::from(turn.name.clone());
            Request::Put(PutRequest { key, value, ..PutRequest::default() })
        } else {
            Request::Range(RangeRequest { key, ..RangeRequest::default() })
        }
    }
}

/// The invariant that a member restarts with a ballot at least as high as the last one it accepted.
struct NothingForgotten;

impl Invariant for NothingForgotten {
    fn name(&self) -> &'static str {
        "accepted values survive"
    }

    fn check(&self, run: &Evidence<'_>) -> Option<Broken> {
        let mut accepted = std::collections::BTreeMap::new();
        run.facts.iter().find_map(|ReportedFact { at_ns, member, fact }| {
            let Fact::Other { what, number } = *fact else { return None };
            let before = accepted.insert(*member, number).unwrap_or(0);
            (what == "found" && number < before).then(|| Broken {
                at_ns: *at_ns,
                reason: format!("{member} accepted ballot {before}, and starts with {number}"),
            })
        })
    }
}

/// Lets shrinking finish even on a busy machine. Only then is its result deterministic.
const SHRINK_LIMIT: Duration = Duration::from_hours(1);

const POWER: &str = r#"
title = "The power fails in a register"
why = "What was acknowledged must still be there."
[cluster]
members = 3
[traffic]
duration = "6s"
clients = 3
watchers = 0
evidence = false
[[fault]]
kind = "power_loss_many"
at = "1s..4s"
for = "500ms..1s"
[floor]
ok_operations = 50
"#;

#[test]
fn the_register_survives_power_losses() {
    mettle_sim::scenario(POWER)
        .system(Members { forget_to_sync: false })
        .workload(|_| PutsAndGets)
        .invariant(NothingForgotten)
        .seeds(0..20)
        .run();
}

#[test]
fn clients_see_that_a_member_forgets_to_sync() {
    let members = Members { forget_to_sync: true };
    let simulation = mettle_sim::scenario(POWER).system(members).workload(|_| PutsAndGets);
    let failure = simulation.seeds(0..50).shrink_for(SHRINK_LIMIT).find().expect("a write is lost");
    println!("{failure}");
    let smallest = failure.smallest.expect("it was made small");
    assert!(smallest.faults <= 2 && smallest.operations <= 4, "{failure}");
}

#[test]
fn the_invariant_sees_that_a_member_forgets_to_sync() {
    // A power loss drops all unsynced data, so an affected member restarts empty.
    let scenario = POWER.replace("[floor]", "keep = \"none\"\n[floor]");
    let failure = mettle_sim::scenario(&scenario)
        .system(Members { forget_to_sync: true })
        .workload(|_| PutsAndGets)
        .invariant(NothingForgotten)
        .seeds(0..3)
        .shrink_for(SHRINK_LIMIT)
        .find()
        .expect("a member forgets what it accepted");
    assert_eq!(failure.checker, "observe.accepted_values_survive", "{failure}");
    assert!(failure.reason.ends_with("and starts with 0"), "{failure}");
    // The message lists the fault, and the HTML report exists.
    assert!(failure.to_string().contains("fault: power loss"), "{failure}");
    assert!(failure.report.join("index.html").is_file(), "{failure}");
    let verdict = std::fs::read_to_string(failure.report.join("verdict.json")).unwrap();
    assert!(verdict.contains("::Members, with a test's own workload"), "{verdict}");
}

/// The register has no leader, and refuses a request whose ballot is overtaken.
/// No request can meet this latency. The run outlasts its fault by five election timeouts, after which that is checked.
fn too_slow() -> mettle_sim::Simulation {
    let strict = POWER.replace("\"6s\"", "\"15s\"") + "[service]\nlatency = \"10us\"\n";
    let simulation = mettle_sim::scenario(&strict).system(Members { forget_to_sync: false });
    simulation.workload(|_| PutsAndGets).seeds(0..1).shrink_for(Duration::ZERO)
}

#[test]
fn availability_is_not_checked_by_default() {
    too_slow().run();
}

#[test]
fn availability_is_checked_on_request() {
    let failure = too_slow().service_rules().find().expect("a request is too slow");
    assert!(failure.checker.starts_with("service."), "{failure}");
}

#[test]
#[should_panic(expected = "the range of seeds is empty")]
fn an_empty_range_of_seeds_fails() {
    mettle_sim::scenario(POWER).system(Members { forget_to_sync: false }).seeds(5..5).run();
}

/// The register does not support compaction, which a run of this length would otherwise include by default.
#[test]
fn nothing_compacts_unless_the_scenario_says_so() {
    let long = POWER.replace("\"6s\"", "\"20s\"");
    let simulation = mettle_sim::scenario(&long).system(Members { forget_to_sync: false });
    simulation.workload(|_| PutsAndGets).invariant(NoCompaction).seeds(0..1).run();
}

struct NoCompaction;

impl Invariant for NoCompaction {
    fn name(&self) -> &'static str {
        "nothing compacts"
    }

    fn check(&self, run: &Evidence<'_>) -> Option<Broken> {
        let record = run.records.iter().find(|it| matches!(it.request, Request::Compact(_)))?;
        Some(Broken { at_ns: record.call_ns, reason: "a client compacts".to_owned() })
    }
}
