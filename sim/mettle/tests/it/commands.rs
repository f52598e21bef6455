//! `cargo mettle`, on the report of a failed test.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use mettle::Sim;

use crate::durability::{FileLog, NEVER_SYNCS};
use crate::program::{failure, scenario};

/// Runs a command on a report, and asserts its exit code and a part of its output.
#[track_caller]
fn run(words: &str, report: &Path, code: i32, expected: &str) {
    let output = Command::new(env!("CARGO_BIN_EXE_cargo-mettle"))
        .arg("mettle")
        .args(words.split(' '))
        .arg(report)
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(
        output.status.code() == Some(code) && text.contains(expected),
        "{words}: {}\n{text}",
        output.status
    );
}

#[test]
fn the_commands_start_the_test_that_a_report_names() {
    let faults = "[[fault]]\nkind = 'slow_disk'\nat = '1s'\n[[fault]]\nkind = 'power_loss'\nkeep = 'none'\nat = '6s'";
    let report = failure(
        Sim::engine::<FileLog<NEVER_SYNCS>>(2)
            .single_process()
            .scenario(&scenario(1, faults))
            .shrink_for(Duration::ZERO),
    )
    .report;
    run("replay", &report, 1, "the same as recorded");
    run("replay --before-violation", &report, 1, "power_loss ends");
    run("why", &report, 1, "power_loss of m1                 cause: removing it lets the run pass");
    run("shrink", &report, 1, "to 1 fault, 1 operation, 1 node");
    run("replay", &report.join("smallest"), 1, "the same as recorded");
    run("sweep --seeds 7..9", &report, 1, "1 run, first with seed 7: lost write (linearizability)");
    let page = std::fs::read_to_string(report.join("index.html")).unwrap();
    assert!(page.contains("\"certain_ns\":") && page.contains("smallest/index.html"));

    run("why --check no_panic", &report, 4, "the run passes `no_panic`");
    run("sweep --seeds 7..", &report, 4, "expected seeds or ranges");
    run("replay", &report.join("none"), 4, "it has no program.json");
    let edit = |file: &str, from: &str, to: &str| {
        let path = report.join(file);
        std::fs::write(&path, std::fs::read_to_string(&path).unwrap().replace(from, to)).unwrap();
    };
    edit("plan.json", "\"none\"", "\"all\"");
    run("replay", &report, 4, "plan.json has changed\n  it now passes");
    run("replay --force", &report, 0, "replay       not the recorded run");
    run("shrink", &report, 4, "this is not the recorded run");
    edit("plan.json", "\"append\"", "\"put\"");
    run("replay", &report, 4, "is not one of this model");
    edit("program.json", "commands::", "renamed::");
    run("replay", &report, 4, "has no test `renamed::");
}
