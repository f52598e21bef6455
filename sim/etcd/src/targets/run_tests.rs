//! Runs a complete simulation in process, and checks its outcome.
//!
//! The server's hook can be set only once per process, so a single test makes all the assertions.

use mettle_cluster::outcome::Convergence;
use mettle_cluster::run::{Options, simulate};
use mettle_server::probe::NAMES;
use mettle_world::trace::{Keep, Trace};

use crate::custom::Custom;

const SCENARIO: &str = "
title = 'A member is killed'
why = 'It shows every part of an outcome.'
[cluster]
members = 3
[traffic]
duration = '6s'
clients = 2
[[fault]]
kind = 'kill'
target = 'm2'
at = '2s'
for = '1s'
[[fault]]
kind = 'kill'
target = 'm2'
at = '2500ms'
for = '1s'
";

#[test]
fn a_run_returns_a_complete_outcome() {
    let scenario = mettle_scenarios::parse("x", "test/kill", SCENARIO, NAMES).unwrap();
    let plan = super::choose(&Custom::default(), None, None).plan(&scenario, 1, &[]);
    let trace = Trace::new(Keep::Nothing);
    let custom = Custom::default();
    let subject = custom.subject(super::choose(&custom, None, None));
    let (outcome, _) =
        simulate(&(&plan).into(), Options { is_reported: true, ..Options::new(subject, trace) });

    assert!(outcome.panic.is_none() && outcome.harness.is_none(), "{outcome:?}");
    assert_eq!(outcome.violations, []);
    let Convergence::Converged { revision, .. } = outcome.convergence else {
        panic!("{:?}", outcome.convergence)
    };
    assert!(revision > 10, "{revision}");
    assert!(outcome.operations.ok > 50, "{:?}", outcome.operations);
    let operations = outcome.records.iter().filter(|record| record.request.op().is_operation());
    let counted = outcome.operations;
    assert_eq!(operations.count() as u64, counted.ok + counted.fail + counted.unknown);

    // The second kill is skipped, because m2 is already down.
    let fired: Vec<u64> = outcome.faults.iter().map(|fault| fault.fired).collect();
    assert_eq!((fired, outcome.faults[0].effect), (vec![1, 0], 1), "m2 served again");
    let [span] = &outcome.timeline.faults[..] else { panic!("{:?}", outcome.timeline.faults) };
    assert_eq!((span.name.as_str(), span.target.as_str()), ("kill", "m2"));
    // The executor rounds a timer up by a few nanoseconds.
    let second = |ns: u64| ns / 1_000_000_000;
    assert_eq!((second(span.start_ns), span.end_ns.map(second)), (2, Some(3)));
    assert!(!outcome.timeline.leaders.is_empty() && outcome.timeline.stops.is_empty());
    assert!(outcome.timeline.end_ns > plan.duration_ns, "the converge phase comes after traffic");
    assert_eq!(outcome.hash.members.len(), 3);
    assert!(outcome.trace.is_empty(), "no trace lines were requested");
}
