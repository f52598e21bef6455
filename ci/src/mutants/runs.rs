//! Runs plans with and without a mutant, and classifies each mutant by the results.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A mutant can loop forever or allocate without end, so each run has these limits.
const SECONDS_MAX: &str = "120";
const MEMORY_KIB_MAX: u64 = 8 << 20;

/// The plan of one swarm and seed.
pub(super) struct Plan {
    /// The arguments of `run` that select the plan.
    pub(super) name: String,
    pub(super) json: Vec<u8>,
}

/// The result of one run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Run {
    /// The failed check, or the harness error. `None` for a pass, and for an unknown verdict.
    pub(super) failure: Option<String>,
    hash: String,
    /// Whether the mutant changed only an operand, and never the value of its condition.
    is_masked: bool,
    /// The sites that the run reached, each with whether its mutant would have had a different value.
    sites: BTreeMap<usize, bool>,
}

/// What became of a mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Class {
    NeverReached,
    NeverDifferent,
    SameHash,
    DifferentAndPassed,
    Caught,
}

impl Class {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Class::NeverReached => "never reached",
            Class::NeverDifferent => "never a different value",
            Class::SameHash => "same event hash",
            Class::DifferentAndPassed => "different and passed",
            Class::Caught => "caught",
        }
    }
}

/// The result of testing one mutant.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Outcome {
    pub(super) class: Class,
    pub(super) runs: usize,
    /// The plan that caught the mutant, or else the first whose events it changed.
    pub(super) plan: Option<String>,
    pub(super) failure: Option<String>,
}

/// Returns the plans of all swarms for `seeds` seeds, ordered by seed.
pub(super) fn plans(root: &Path, program: &Path, seeds: u64) -> Result<Vec<Plan>, String> {
    let swarms = crate::tidy::files(&root.join("scenarios/swarm"), "toml");
    let mut plans = Vec::new();
    for (seed, file) in (0..seeds).flat_map(|seed| swarms.iter().map(move |it| (seed, it))) {
        let name = format!("swarm/{} --seed {seed}", file.with_extension("").display());
        let mut plan = Command::new(program);
        let output = plan.current_dir(root).args(["plan", "--json"]).args(name.split(' ')).output();
        let output = output.ok().filter(|it| it.status.success());
        plans.push(Plan { json: output.ok_or(format!("cannot plan {name}"))?.stdout, name });
    }
    Ok(plans)
}

/// Runs a plan. A run that hangs or aborts twice has failed; once may be the fault of a busy machine.
pub(super) fn run(program: &Path, plan: &Plan, mutant: Option<usize>) -> Result<Run, String> {
    let first = run_once(program, plan, mutant)?;
    if first.hash.is_empty() { run_once(program, plan, mutant) } else { Ok(first) }
}

fn run_once(program: &Path, plan: &Plan, mutant: Option<usize>) -> Result<Run, String> {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("ulimit -v {MEMORY_KIB_MAX}; exec \"$0\" \"$@\"")]).arg(program);
    command.args(["child", "--seconds", SECONDS_MAX]);
    command.env("METTLE_MUTANT", mutant.map(|id| id.to_string()).unwrap_or_default());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let output = command.spawn().and_then(|mut child| {
        child.stdin.take().expect("stdin is piped").write_all(&plan.json)?;
        child.wait_with_output()
    });
    let output = output.map_err(|cause| format!("cannot run {}: {cause}", plan.name))?;
    Ok(parse(&serde_json::from_slice(&output.stdout).unwrap_or_default()))
}

fn parse(result: &Value) -> Run {
    let verdict = &result["judged"]["verdict"];
    let failure = [&verdict["check"], &verdict["checker"], &result["harness"]["reason"]];
    let failure = failure.iter().find_map(|it| it.as_str()).unwrap_or("the run aborted");
    let has = |probe: &str| !verdict["probes"][probe].is_null();
    let mut sites = BTreeMap::new();
    for probe in verdict["probes"].as_object().into_iter().flat_map(|it| it.keys()) {
        if let ["mutant", id, level] = probe.split(' ').collect::<Vec<_>>()[..]
            && let Ok(id) = id.parse()
        {
            *sites.entry(id).or_default() |= level == "differs";
        }
    }
    Run {
        failure: (verdict["verdict"] != "pass" && verdict["verdict"] != "unknown")
            .then(|| failure.to_owned()),
        is_masked: has("mutant masked") && !has("mutant decided"),
        hash: verdict["trace_hash"].as_str().unwrap_or_default().to_owned(),
        sites,
    }
}

/// Tests a mutant on at most `runs_max` plans. In any plan whose clean run it would not have changed, its run is the
/// same byte for byte, so those plans are left out.
pub(super) fn test(
    id: usize,
    clean: &[(&Plan, Run)],
    runs_max: usize,
    run: impl Fn(&Plan) -> Result<Run, String>,
) -> Result<Outcome, String> {
    let passing = || clean.iter().filter(|(_, run)| run.failure.is_none());
    let is_reached = passing().any(|(_, run)| run.sites.contains_key(&id));
    let class = if is_reached { Class::NeverDifferent } else { Class::NeverReached };
    let mut outcome = Outcome { class, runs: 0, plan: None, failure: None };
    for (plan, clean) in
        passing().filter(|(_, run)| run.sites.get(&id) == Some(&true)).take(runs_max)
    {
        let Run { failure, hash, is_masked, .. } = run(plan)?;
        outcome.runs += 1;
        if failure.is_some() {
            let plan = Some(plan.name.clone());
            return Ok(Outcome { class: Class::Caught, plan, failure, ..outcome });
        }
        if hash != clean.hash {
            outcome.class = Class::DifferentAndPassed;
            outcome.plan.get_or_insert_with(|| plan.name.clone());
        } else if !is_masked {
            outcome.class = outcome.class.max(Class::SameHash);
        }
    }
    Ok(outcome)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn result(verdict: &str, hash: &str, probes: Value) -> Run {
        parse(&json!({ "judged": { "verdict": {
            "verdict": verdict, "check": "raft.one_leader", "trace_hash": hash, "probes": probes,
        }}}))
    }

    #[test]
    fn each_mutant_gets_its_class() {
        let plans = ["a", "b", "c", "d"].map(|name| Plan { name: name.into(), json: Vec::new() });
        let touching =
            json!({ "mutant 1 reached": 1, "mutant 2 differs": 1, "mutant 2 reached": 1 });
        let clean = [
            (&plans[0], result("pass", "h", json!({ "mutant 2 reached": 1, "wal synced": 9 }))),
            (
                &plans[1],
                result("broken", "h", json!({ "mutant 0 differs": 1, "mutant 2 differs": 1 })),
            ),
            (&plans[2], result("pass", "h", touching.clone())),
            (&plans[3], result("pass", "h", touching)),
        ];
        let tested = |id, runs_max, verdict: &str, hash: &str| {
            let run = |plan: &Plan| {
                Ok(if plan.name == "d" {
                    result(verdict, hash, json!({}))
                } else {
                    clean[2].1.clone()
                })
            };
            let Outcome { class, runs, plan, .. } = test(id, &clean, runs_max, run).unwrap();
            (class, runs, plan.unwrap_or_default())
        };
        assert_eq!(tested(0, 9, "broken", "x"), (Class::NeverReached, 0, String::new()));
        assert_eq!(tested(1, 9, "broken", "x"), (Class::NeverDifferent, 0, String::new()));
        assert_eq!(tested(2, 9, "pass", "h"), (Class::SameHash, 2, String::new()));
        assert_eq!(tested(2, 9, "pass", "x"), (Class::DifferentAndPassed, 2, "d".into()));
        assert_eq!(tested(2, 9, "broken", "h"), (Class::Caught, 2, "d".into()));
        assert_eq!(tested(2, 1, "broken", "h"), (Class::SameHash, 1, String::new()));
        assert_eq!(tested(2, 9, "unknown", "x").0, Class::DifferentAndPassed);
        let masked = |_: &Plan| Ok(result("pass", "h", json!({ "mutant masked": 4 })));
        assert_eq!(test(2, &clean, 9, masked).unwrap().class, Class::NeverDifferent);
    }

    #[test]
    fn a_run_without_a_verdict_has_failed() {
        assert_eq!(parse(&Value::Null).failure.unwrap(), "the run aborted");
        assert_eq!(parse(&json!({ "harness": { "reason": "stuck" } })).failure.unwrap(), "stuck");
    }
}
