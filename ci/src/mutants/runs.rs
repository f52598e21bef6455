//! Runs plans with and without a mutant, and classifies each mutant by the results.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::process::Command;

use anstream::eprintln;
use mettle_sweep::pool::{cores, try_all};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::journal::Journal;
use super::{hash, limited};

/// The CPU-seconds allowed to a run without a mutant.
const CLEAN_SECONDS_MAX: u64 = 120;

/// The plan of one swarm and seed.
struct Plan {
    /// The arguments of `run` that select the plan.
    name: String,
    json: Vec<u8>,
}

/// The result of one run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct MutantRun {
    /// The failed check, or the harness error. `None` for a pass, and for an unknown verdict.
    failure: Option<String>,
    hash: String,
    seconds: f64,
    /// Whether the mutant changed only an operand, and never the value of its condition.
    is_masked: bool,
    /// The sites that the run reached, each with whether its mutant would have had a different value.
    sites: BTreeMap<usize, bool>,
}

/// What the swarms saw of a mutant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Class {
    NeverReached,
    NeverDifferent,
    SameHash,
    DifferentAndPassed,
    Caught,
}

impl Class {
    pub(super) fn name(self) -> &'static str {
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
pub(super) struct Outcome {
    pub(super) class: Class,
    runs: usize,
    /// The number of plans in which the mutant has a different value.
    touching: usize,
    /// The plan that caught the mutant, or else the first whose events it changed.
    plan: Option<String>,
    failure: Option<String>,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let by = self.failure.as_ref().map_or(String::new(), |it| format!(" by {it}"));
        let plan = self.plan.as_ref().map_or(String::new(), |it| format!(" in {it}"));
        write!(f, "{}{by}{plan} ({} of {} plans)", self.class.name(), self.runs, self.touching)
    }
}

/// The plans of all swarms for some seeds, each with its run without a mutant.
pub(super) struct Pool<'a> {
    program: &'a Path,
    journal: Journal<MutantRun>,
    clean: Vec<(Plan, MutantRun)>,
}

impl<'a> Pool<'a> {
    /// Runs each plan without a mutant, to learn which mutants it touches.
    pub(super) fn survey(root: &Path, program: &'a Path, seeds: u64) -> Result<Self, String> {
        let mut pool = Pool { program, journal: Journal::of(root, program)?, clean: Vec::new() };
        let swarms = crate::tidy::files(&root.join("scenarios/swarm"), "toml");
        let pairs: Vec<_> =
            (0..seeds).flat_map(|seed| swarms.iter().map(move |it| (seed, it))).collect();
        eprintln!("mutants: running {} plans without a mutant", pairs.len());
        pool.clean = try_all(&pairs, cores(), |(seed, file)| -> Result<_, String> {
            let name = format!("swarm/{} --seed {seed}", file.with_extension("").display());
            let mut command = Command::new(program);
            command.current_dir(root).args(["plan", "--json"]).args(name.split(' '));
            let output = command.output().ok().filter(|it| it.status.success());
            let plan = Plan { json: output.ok_or(format!("cannot plan {name}"))?.stdout, name };
            let run = pool.run(&plan, None, CLEAN_SECONDS_MAX)?;
            if let Some(failure) = &run.failure {
                eprintln!("mutants: {} fails, and is left out: {failure}", plan.name);
            }
            Ok((plan, run))
        })?;
        Ok(pool)
    }

    pub(super) fn test(&self, id: usize, runs_max: usize) -> Result<Outcome, String> {
        test(id, &self.clean, runs_max, |plan, limit| self.run(plan, Some(id), limit))
    }

    fn run(&self, plan: &Plan, mutant: Option<usize>, limit: u64) -> Result<MutantRun, String> {
        self.journal.get(&format!("{} {:016x} {mutant:?}", plan.name, hash(&plan.json)), || {
            let mut command = limited::command(self.program, mutant, limit);
            // The child's own limit is on elapsed time, and must not come first.
            command.args(["child", "--seconds", "86400"]);
            let (output, seconds) = limited::output(&mut command, &plan.json)?;
            Ok(MutantRun {
                seconds,
                ..parse(&serde_json::from_slice(&output.stdout).unwrap_or_default())
            })
        })
    }
}

fn parse(result: &Value) -> MutantRun {
    let verdict = &result["judged"]["verdict"];
    let failure = [&verdict["check"], &verdict["checker"], &result["harness"]["reason"]];
    let failure = failure.iter().find_map(|it| it.as_str()).unwrap_or("an abort or a hang");
    let has = |probe: &str| !verdict["probes"][probe].is_null();
    let probes = verdict["probes"].as_object().into_iter().flat_map(|it| it.keys());
    MutantRun {
        failure: (verdict["verdict"] != "pass" && verdict["verdict"] != "unknown")
            .then(|| failure.to_owned()),
        is_masked: has("mutant masked") && !has("mutant decided"),
        hash: verdict["trace_hash"].as_str().unwrap_or_default().to_owned(),
        seconds: 0.0,
        sites: limited::sites(probes.map(String::as_str)),
    }
}

/// Tests a mutant on at most `runs_max` plans. In any plan whose clean run it would not have changed, its run is the
/// same byte for byte, so those plans are left out.
fn test(
    id: usize,
    clean: &[(Plan, MutantRun)],
    runs_max: usize,
    run: impl Fn(&Plan, u64) -> Result<MutantRun, String>,
) -> Result<Outcome, String> {
    let passing = || clean.iter().filter(|(_, run)| run.failure.is_none());
    let is_reached = passing().any(|(_, run)| run.sites.contains_key(&id));
    let class = if is_reached { Class::NeverDifferent } else { Class::NeverReached };
    let mut touching: Vec<_> =
        passing().filter(|(_, run)| run.sites.get(&id) == Some(&true)).collect();
    // Each mutant has its own order, which does not depend on `runs_max`.
    touching.sort_by_cached_key(|(plan, _)| hash((id, &plan.name)));
    let mut outcome =
        Outcome { class, runs: 0, touching: touching.len(), plan: None, failure: None };
    for (plan, clean) in touching.into_iter().take(runs_max) {
        let MutantRun { failure, hash, is_masked, .. } =
            run(plan, limited::hang_seconds(clean.seconds))?;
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

    fn result(verdict: &str, hash: &str, probes: Value) -> MutantRun {
        parse(&json!({ "judged": { "verdict": {
            "verdict": verdict, "check": "raft.one_leader", "trace_hash": hash, "probes": probes,
        }}}))
    }

    fn plan(name: &str) -> Plan {
        Plan { name: name.into(), json: Vec::new() }
    }

    #[test]
    fn plans_come_from_the_whole_pool_and_more_runs_begin_with_the_same_ones() {
        let run = result("pass", "h", json!({ "mutant 0 differs": 1 }));
        let clean: Vec<_> = (0..100).map(|it| (plan(&format!("{it:02}")), run.clone())).collect();
        let [few, more] = [5, 10].map(|runs_max| {
            let names = std::cell::RefCell::new(Vec::new());
            let record = |plan: &Plan, _| {
                names.borrow_mut().push(plan.name.clone());
                Ok(run.clone())
            };
            test(0, &clean, runs_max, record).unwrap();
            names.into_inner()
        });
        assert_eq!(few, more[..5]);
        assert!(more.iter().any(|name| name.as_str() > "50"), "{more:?}");
    }

    #[test]
    fn each_mutant_gets_its_class() {
        let touching =
            json!({ "mutant 1 reached": 1, "mutant 2 differs": 1, "mutant 2 reached": 1 });
        let clean = [
            (plan("a"), result("pass", "h", json!({ "mutant 2 reached": 1, "wal synced": 9 }))),
            (
                plan("b"),
                result("broken", "h", json!({ "mutant 0 differs": 1, "mutant 2 differs": 1 })),
            ),
            (plan("c"), result("pass", "h", touching.clone())),
            (plan("d"), result("pass", "h", touching)),
        ];
        let class = |id, verdict: &str, hash: &str| {
            let run = |plan: &Plan, _| {
                Ok(if plan.name == "d" {
                    result(verdict, hash, json!({}))
                } else {
                    clean[2].1.clone()
                })
            };
            test(id, &clean, 9, run).unwrap().class
        };
        assert_eq!(class(0, "broken", "x"), Class::NeverReached);
        assert_eq!(class(1, "broken", "x"), Class::NeverDifferent);
        assert_eq!(class(2, "pass", "h"), Class::SameHash);
        assert_eq!(class(2, "pass", "x"), Class::DifferentAndPassed);
        assert_eq!(class(2, "broken", "h"), Class::Caught);
        assert_eq!(class(2, "unknown", "x"), Class::DifferentAndPassed);
        let masked = |_: &Plan, _| Ok(result("pass", "h", json!({ "mutant masked": 4 })));
        assert_eq!(test(2, &clean, 9, masked).unwrap().class, Class::NeverDifferent);
    }

    #[test]
    fn a_run_without_a_verdict_has_failed() {
        assert_eq!(parse(&Value::Null).failure.unwrap(), "an abort or a hang");
        assert_eq!(parse(&json!({ "harness": { "reason": "stuck" } })).failure.unwrap(), "stuck");
    }
}
