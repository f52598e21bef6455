//! Tests how a failure is shown, and that `verify` tells whether it is fixed.

use mettle_testing::{Failed, Test};
use serde_json::{Value, json};

use super::workspace::Workspace;

/// A very short run, in which M15 miscounts the range with every seed.
const MISCOUNT: &str = "
title = 't'
why = 'w'
cluster = { members = 1, heartbeat = '10ms', election = '50ms' }
traffic = { duration = '500ms', clients = 1, watchers = 0, evidence = false, compact_every = '0s' }
floor = { ok_operations = 1, faults_fired = 0, watch_events = 0 }
fault = [{ kind = 'early_end', at = '0s' }]
operation = [
    { at = '300ms', put = { key = 'a', value = '1' } },
    { at = '320ms', put = { key = 'b', value = '1' } },
    { at = '340ms', put = { key = 'bb', value = '1' } },
    { at = '400ms', range = { key = 'a', range_end = 'c', limit = 1, rpc = 'Range' } },
]";

/// R2 breaks an internal check at once, and the power loss then shows a client the lost write.
const LOST_WRITE: &str = "run planted/reference/R2 --seed 1 --plant R2 --report-dir r";

pub(super) fn tests() -> [Test; 3] {
    [
        Test::new("failure::it begins with what a client saw", begins_with_the_anomaly),
        Test::new("failure::verify tells a fix from the bug", || a_saved_plan_is_verified(false)),
        Test::new("failure::save measures the rate for verify", || a_saved_plan_is_verified(true)),
    ]
}

fn require(is_met: bool, output: &str) -> Result<(), Failed> {
    if is_met { Ok(()) } else { Err(format!("unexpected output:\n{output}").into()) }
}

fn begins_with_the_anomaly() -> Result<(), Failed> {
    let dir = Workspace::new("failure shown")?;
    // With `--json`, the text goes to stderr.
    let output = dir.run(&format!("{LOST_WRITE} --json"), 1)?;
    let (text, object) = (output.err, serde_json::from_str::<Value>(&output.out)?);
    let headline = "BROKEN: lost write (linearizability, after raft.commit_durable)\n";
    require(text.starts_with(headline), &text)?;
    let next = object["next"].as_str().unwrap_or_default();
    require(next.ends_with(" shrink r"), &output.out)?;
    require(text.ends_with(&format!("\n  next         {next}\n")), &text)?;
    let finding = &object["findings"][0];
    require(finding["anomaly"] == "lost write" && finding["nodes"] == json!([1]), &output.out)?;
    require(object["cause"]["checker"] == "raft.commit_durable", &output.out)?;
    dir.remove()
}

/// Measuring doubles the runs, so the fast test writes the rate into the report.
fn a_saved_plan_is_verified(measures: bool) -> Result<(), Failed> {
    let dir = Workspace::new(&format!("verify {measures}"))?;
    dir.write("count.toml", MISCOUNT)?;
    dir.run("run count.toml --plant M15 --report-dir r", 1)?;
    dir.run("save r unmeasured.json --max-seconds 0", 0)?;
    let unmeasured = dir.read("unmeasured.json").ok_or("no saved plan")?;
    require(!unmeasured.contains("failure_rate"), &unmeasured)?;
    if !measures {
        let rate = json!({ "check": "linearizability", "failed": 20, "seeds": 20 });
        dir.write("r/failure-rate.json", &rate.to_string())?;
    }
    dir.run("save r saved.json", 0)?;
    let text = dir.run("verify saved.json --plant M15", 1)?.out;
    require(text.starts_with("STILL FAILING: "), &text)?;
    require(text.contains("20 of 20 other seeds of this plan failed `linearizability`"), &text)?;
    let output = dir.run("verify saved.json --json", 0)?;
    require(output.err.starts_with("FIXED  saved.json\n"), &output.err)?;
    let object: Value = serde_json::from_str(&output.out)?;
    require(object["result"] == "fixed" && object["passed"] == 20, &output.out)?;
    dir.remove()
}
