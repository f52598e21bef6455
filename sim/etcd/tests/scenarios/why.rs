//! Tests that `why` finds the right time and fault for known bugs, and that reseeding leaves earlier events unchanged.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use mettle_sweep::snapshot::{BYTES_MAX, Snapshot};
use mettle_testing::Failed;
use serde_json::{Value, json};

use super::simulated::{describe, output, root, simulator, target};

/// Bugs whose scenario in `scenarios/planted/reference/` has a single fault, each with the check that this fault
/// violates. The run passes without the fault and always fails after it, so `why` must report the fault's start.
pub(super) const KNOWN: [(&str, &str); 11] = [
    ("R1", "linearizability"),
    ("R2", "linearizability"),
    ("R9", "linearizability"),
    ("C8", "observe.a_leader_that_hears_no_quorum_steps_down"),
    ("C9", "service.leader"),
    ("C15", "observe.committed_on_a_durable_quorum"),
    ("C18", "linearizability"),
    ("S4", "observe.a_leader_writes_what_is_committed"),
    ("M25", "observe.only_who_asks_for_a_leader_is_told_of_none"),
    ("M40", "service.local"),
    ("M47", "service.leader"),
];

/// An earlier fault that is irrelevant to the failure.
const DECOY: &str = "\n[[fault]]\nkind = 'clock_offset'\ntarget = 'm1'\nat = '500ms'\nfor = '1s'\n";

/// Maximum distance between the reported time and the fault's start (ns).
const NEAR_NS: u64 = 200_000_000;

/// Runs `why` on a bug's reference scenario with the decoy fault added.
pub(super) fn names_the_instant(bug: &str, checker: &str) -> Result<(), Failed> {
    let folder = target().join("reports/why-test").join(bug);
    std::fs::create_dir_all(&folder)?;
    let (story, report) = (folder.join("story.toml"), folder.join("report"));
    let reference = root().join(format!("scenarios/planted/reference/{bug}.toml"));
    std::fs::write(&story, std::fs::read_to_string(reference)? + DECOY)?;
    let mut run = Command::new(simulator()?);
    run.arg("run").arg(story).args(["--seed", "1", "--plant", bug, "--report-dir"]);
    breaks(run.arg(&report))?;
    breaks(Command::new(simulator()?).arg("why").arg(&report).args(["--check", checker]))?;
    let answer: Value = serde_json::from_str(&std::fs::read_to_string(report.join("why.json"))?)?;
    let certain_ns = answer["certain_ns"].as_u64().ok_or("the failure never became inevitable")?;
    let faults = answer["faults"].as_array().map_or(&[][..], Vec::as_slice);
    let [decoy, fault] = faults else {
        return Err(format!("expected two faults: {faults:?}").into());
    };
    if decoy["decided"] != false || fault["decided"] != true {
        return Err(format!("the wrong fault is reported as the cause: {faults:?}").into());
    }
    let known_ns = fault["start_ns"].as_u64().ok_or("the fault has no time")?;
    if certain_ns.abs_diff(known_ns) > NEAR_NS {
        return Err(format!(
            "inevitable from {certain_ns} ns, but the fault started at {known_ns} ns"
        )
        .into());
    }
    Ok(std::fs::remove_dir_all(folder)?)
}

/// Reseeds a recorded run partway through, and checks that every earlier event is byte-identical.
pub(super) fn fork_keeps_earlier_events() -> Result<(), Failed> {
    const FORK_NS: u64 = 2_500_000_000;
    let folder = target().join("reports/fork-test");
    let recorded = folder.join("recorded");
    let mut run = Command::new(simulator()?);
    run.args(["run", "smoke/kill-3", "--seed", "1", "--report-dir"]).arg(&recorded);
    let ended = output(&mut run)?;
    if !ended.status.success() {
        return Err(describe(&run, &ended).into());
    }
    let mut traces = vec![trace(&recorded)?];
    for number in 1..=2 {
        let report = folder.join(number.to_string());
        let mut child = Command::new(simulator()?);
        child.args(["child", "--fork", &format!("{FORK_NS}:{number}"), "--report"]).arg(&report);
        let ended = child.stdin(File::open(recorded.join("plan.json"))?).output()?;
        if !ended.status.success() {
            return Err(describe(&child, &ended).into());
        }
        traces.push(trace(&report)?);
    }
    let past = |trace: &[(u64, String)]| -> Vec<String> {
        let before = trace.iter().filter(|(at_ns, _)| *at_ns < FORK_NS);
        before.map(|(_, line)| line.clone()).collect()
    };
    let expected = past(&traces[0]);
    if expected.len() < 1000 || traces[1..].iter().any(|trace| past(trace) != expected) {
        return Err("reseeding changed events before the fork".into());
    }
    if traces[0] == traces[1] || traces[1] == traces[2] {
        return Err("two reseeded continuations are identical".into());
    }
    Ok(std::fs::remove_dir_all(folder)?)
}

/// Continues a run from a snapshot of a snapshot, and compares that with the same continuation from the start.
/// `server` has the arguments that select the server.
pub(super) fn copy_continues_as_from_the_start(
    scenario: &str,
    server: &[&str],
) -> Result<(), Failed> {
    let folder = tempfile::tempdir()?;
    let mut run = Command::new(simulator()?);
    output(
        run.args(["run", scenario, "--seed", "1"])
            .args(server)
            .arg("--report-dir")
            .arg(folder.path()),
    )?;
    let plan = folder.path().join("plan.json");
    let child = |arguments: [&str; 2]| {
        let mut child = Command::new(simulator()?);
        child.arg("child").args(arguments).args(server);
        Ok::<_, Failed>(child)
    };
    let ask = |mut socket: &UnixStream, line: Value| {
        writeln!(socket, "{line}")?;
        let answer = BufReader::new(socket).lines().next().ok_or("the child has not answered")?;
        Ok::<Value, Failed>(answer?.parse()?)
    };
    let request = |from_ns: u64| json!({ "from_ns": from_ns, "bytes_max": BYTES_MAX });
    let first = Snapshot::start(child(["--snapshot", &request(1_000_000_000).to_string()])?)?;
    ask(&first.channel, std::fs::read_to_string(&plan)?.parse()?)?;
    let second = Snapshot::continuing(first.into())?;
    ask(
        &second.channel,
        json!({ "goal": { "Snapshot": request(2_000_000_000) }, "seconds": 600 }),
    )?;
    let mut hashes = Vec::new();
    for number in 1..=2 {
        let goal = json!({ "Continuation": { "at_ns": 2_500_000_000_u64, "number": number } });
        let copied = ask(&second.copy()?, json!({ "goal": goal, "seconds": 600 }))?;
        let whole = child(["--fork", &format!("2500000000:{number}")])?
            .stdin(File::open(&plan)?)
            .output()?;
        for answer in [copied, serde_json::from_slice(&whole.stdout)?] {
            hashes.push(
                answer["judged"]["verdict"]["trace_hash"]
                    .as_str()
                    .ok_or(answer.to_string())?
                    .to_owned(),
            );
        }
    }
    let is_right = hashes[0] == hashes[1] && hashes[2] == hashes[3] && hashes[0] != hashes[2];
    if is_right { Ok(()) } else { Err(format!("a copy is another run: {hashes:?}").into()) }
}

/// Returns the time (ns) and text of each line of a report's trace.
fn trace(report: &Path) -> Result<Vec<(u64, String)>, Failed> {
    let file: PathBuf = report.join("trace.ndjson");
    let text = std::fs::read_to_string(file)?;
    let timed = text.lines().map(|line| {
        let event: Value = serde_json::from_str(line)?;
        Ok((event["at_ns"].as_u64().ok_or("an event has no time")?, line.to_owned()))
    });
    timed.collect()
}

/// Runs a command that must exit with a violated guarantee.
fn breaks(command: &mut Command) -> Result<(), Failed> {
    let output = output(command)?;
    if output.status.code() == Some(1) { Ok(()) } else { Err(describe(command, &output).into()) }
}
