//! Tests that a pass names only what it examined.

use mettle_testing::{Failed, Test};
use serde_json::Value;

use super::workspace::Workspace;

/// A small cluster that must serve 1.5 s after a fault.
const BASE: &str = "title = 't'\nwhy = 'w'\n\
                    cluster = { members = 3, election = '300ms', heartbeat = '30ms' }\n\
                    traffic = { duration = '6s', clients = 1, watchers = 0, evidence = false }\n\
                    floor = { ok_operations = 1, faults_fired = 0, watch_events = 0 }\n";

pub(super) fn tests() -> [Test; 3] {
    [
        Test::new("examined::availability needs a request of the workload", availability),
        Test::new("examined::a single error ends when it fires", single_error),
        Test::new("examined::a written fault must work in some run", written_fault),
    ]
}

fn workspace(name: &str, faults: &str) -> Result<Workspace, Failed> {
    let dir = Workspace::new(name)?;
    dir.write("s.toml", &format!("{BASE}fault = [{faults}]"))?;
    Ok(dir)
}

fn require(is_met: bool, output: &str) -> Result<(), Failed> {
    if is_met { Ok(()) } else { Err(format!("unexpected output:\n{output}").into()) }
}

fn availability() -> Result<(), Failed> {
    let cut = "{ kind = 'isolate', target = ['m1', 'm2'], at = '1s', for = '4s' }";
    let dir = workspace("untested", cut)?;
    let text = dir.run("run s.toml --seed 1 --report-dir r", 0)?.out;
    let (passed, untested) = text.split_once("not tested").unwrap_or_default();
    let is_untested = untested.lines().next().is_some_and(|row| row.contains(" availability"));
    require(!passed.contains("availability") && is_untested, &text)?;
    let trace = dir.read("r/trace.ndjson").unwrap_or_default();
    require(trace.contains("isolate begins: m1 | m2 | m3"), "the trace lacks the sides")?;
    dir.remove()
}

/// Without `for`, the error could wait until the traffic ends, and the next step would never run.
fn single_error() -> Result<(), Failed> {
    let faults = "{ kind = 'sync_error', target = 'all', at = '500ms', then = [{ kind = 'compact' }] }, \
                  { kind = 'early_end', at = '0s' }";
    let dir = workspace("single error", faults)?;
    let text = dir.run("run s.toml --seed 1 --json", 0)?.out;
    let verdict: Value = serde_json::from_str(&text)?;
    let faults = verdict["faults"].as_array().into_iter().flatten();
    let fired: Vec<_> = faults.map(|it| (it["name"].as_str(), it["fired"].as_u64())).collect();
    require(fired == [(Some("sync_error"), Some(1)), (Some("compact"), Some(1))], &text)?;
    require(verdict["availability_requests"].as_u64() > Some(0), &text)?;
    dir.remove()
}

fn written_fault() -> Result<(), Failed> {
    let faults = "{ kind = 'kill', at = '1s', for = '100ms' }, \
                  { kind = 'kill', after = 'revision:1000000', for = '100ms' }, \
                  { kind = 'early_end', at = '0s' }";
    let dir = workspace("written fault", faults)?;
    let expected = "passed 1 run, but step 1 of [[fault]] 2 (`kill`) worked in none";
    for command in ["sweep s.toml --seeds 1..2 --checkpoint kept", "merge kept"] {
        let text = dir.run(command, 3)?.out;
        require(text.contains(expected) && text.contains("faults       kill ×1"), &text)?;
    }
    // No member reads its WAL in that time, and no floor says that firing is enough.
    let idle = "fault = [{ kind = 'read_error', files = 'wal', at = '3s', for = '1ms' }]";
    dir.write("idle.toml", &(BASE.replace("faults_fired = 0, ", "") + idle))?;
    let text = dir.run("sweep idle.toml --seeds 1..2", 3)?.out;
    require(text.contains("(`read_error`) worked in none"), &text)?;
    dir.remove()
}
