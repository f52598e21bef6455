//! What the tests need, and their common steps.

use std::path::Path;
use std::time::Duration;

use mettle::{Error, Failure, Node, Problem, Sim};
use mettle_testing::Need;

pub(crate) const PTRACE: Need = Need {
    what: "x86-64, and permission to use ptrace",
    // The processes of a run repeat this code, and an isolated one cannot probe.
    is_met: || mettle_reports::program::arguments().is_some() || can_trace(),
    is_installed_by_ci: false,
};

/// The first line of the verdict for a panic.
pub(crate) const PANIC: &str = "BROKEN: panic (no_panic)";

fn can_trace() -> bool {
    #[cfg(target_arch = "x86_64")]
    return !matches!(mettle_ptrace::probe(), Err(mettle_ptrace::Error::NotPermitted(_)));
    #[cfg(not(target_arch = "x86_64"))]
    false
}

/// Gives a test one seed and one second, with a `[[fault]]` for each text.
pub(crate) fn brief(sim: Sim, nodes: u32, faults: &[&str]) -> Sim {
    let head = format!("title = 't'\nwhy = 'w'\n[cluster]\nmembers = {nodes}\n");
    sim.scenario(&[&[&*head], faults].concat().join("\n[[fault]]\n"))
        .duration(Duration::from_secs(1))
        .converge_within(Duration::from_secs(5))
        .seeds(0..1)
        .shrink_for(Duration::ZERO)
}

/// Runs `main` on each node, which must return from it in the end.
#[track_caller]
pub(crate) fn program(
    nodes: u32,
    faults: &[&str],
    main: impl Fn(&Node) -> Result<(), Error> + Send + Sync + 'static,
) -> Sim {
    let cluster = Sim::processes(nodes, move |node| {
        main(&node)?;
        node.publish("done", ());
        loop {
            std::thread::park();
        }
    });
    brief(cluster.without_model().eventually::<()>("done", |_| true), nodes, faults)
}

pub(crate) fn sleep_ms(ms: u64) {
    std::thread::sleep(Duration::from_millis(ms));
}

#[allow(clippy::disallowed_methods, reason = "it waits for real processes")]
pub(crate) fn eventually(holds: impl Fn() -> bool) -> bool {
    (0..2000).any(|_| {
        std::thread::sleep(Duration::from_millis(10));
        holds()
    })
}

#[track_caller]
pub(crate) fn assert_has(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "expected {parts:?} in:\n{text}");
}

/// Asserts that a run fails, with all these parts in its text.
#[track_caller]
pub(crate) fn failure(sim: Sim, parts: &[&str]) -> Failure {
    let failure = match sim.try_run().unwrap_err() {
        Problem::Failed(failure) => *failure,
        Problem::Error(error) => panic!("{error}"),
    };
    assert_has(&failure.to_string(), parts);
    failure
}

/// Asserts that the test has no verdict.
#[track_caller]
pub(crate) fn error(sim: Sim, parts: &[&str]) {
    assert_has(&sim.try_run().unwrap_err().to_string(), &[&["harness error"], parts].concat());
}

/// Returns the output of `mettle` for a report, in another environment than the test's.
pub(crate) fn cargo_mettle(verb: &str, paths: &[&Path]) -> String {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_mettle"));
    let output = command.arg(verb).args(paths).env_clear().output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}
