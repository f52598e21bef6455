//! The fields that `run --json` and `replay --json` print besides the [view](crate::view). They are a stable interface.

use serde_json::{Value, json};

use crate::verdict::Verdict;

/// What a run has cost.
#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Cost {
    /// Wall-clock time, in seconds.
    pub wall_seconds: f64,
    /// User and system CPU time, in seconds.
    pub cpu_seconds: f64,
    /// Peak resident memory, in MB.
    pub peak_mb: f64,
}

impl Cost {
    /// Adds the cost of a later step.
    pub fn add(&mut self, other: Cost) {
        self.cpu_seconds += other.cpu_seconds;
        self.wall_seconds += other.wall_seconds;
        self.peak_mb = self.peak_mb.max(other.peak_mb);
    }
}

/// Returns the fields of a run whose report is in the directory `report`.
pub fn fields(verdict: &Verdict, cost: Cost, report: &str) -> Value {
    let mut object = json!({
        "sim": "on",
        "scenario": verdict.scenario,
        "seed": verdict.seed,
        "verdict": verdict.verdict,
        "checker": verdict.checker,
        "reason": verdict.reason,
        "sim_seconds": verdict.sim_seconds,
        "wall_seconds": cost.wall_seconds,
        "cpu_seconds": cost.cpu_seconds,
        "operations": verdict.operations,
        "faults": verdict.faults,
        "probes": verdict.probes,
        "leaders": verdict.leaders,
        "trace_hash": verdict.trace_hash,
        "plan_hash": verdict.plan_hash,
        "report": report,
        "system": verdict.system,
        "build": verdict.build,
    });
    let (excuses, not_tested) = (verdict.excuses(), crate::untested::promises(verdict));
    let optional = [
        ("notes", (!verdict.notes.is_empty()).then(|| json!(verdict.notes))),
        ("excuses", (!excuses.is_empty()).then(|| json!(excuses))),
        ("availability_requests", verdict.availability_requests().map(Value::from)),
        ("not_tested", (!not_tested.is_empty()).then(|| json!(not_tested))),
    ];
    for (name, value) in optional.into_iter().filter_map(|(name, value)| Some((name, value?))) {
        object[name] = value;
    }
    object
}
