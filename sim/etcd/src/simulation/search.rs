//! Finds the first failing seed of a test's simulation and shrinks its run.

use mettle_reports::commands::Commands;
use mettle_reports::excerpt::Excerpt;
use mettle_reports::view;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use mettle_plans::planner::failed_syncs;
use mettle_reports::verdict::{Status, Verdict};
use mettle_scenarios::settings::Traffic;
use mettle_scenarios::time::Draw;
use mettle_scenarios::{Plan, Scenario};
use mettle_sweep::pool;

use super::Simulation;
use super::failure::{Failure, Smallest};
use crate::console::warn;
use crate::error::HarnessError;
use crate::parent::{self, Program, RunJob};
use crate::{command, planner};

/// Directory for the reports of tests, under Cargo's target directory.
const FOLDER: &str = "simulations";

/// Returns the failure with the lowest seed, if any seed fails.
pub(super) fn first_failure(simulation: &Simulation) -> Result<Option<Failure>, HarnessError> {
    if simulation.seeds.is_empty() {
        return Err(HarnessError::NoSeeds);
    }
    if !cfg!(madsim) {
        return Err(HarnessError::TestNotSimulated);
    }
    let test = this_test()?;
    let probes = simulation.custom.system.probes();
    let program = Program { test: Some(test), probes, ..Program::SIMULATOR };
    let folder = folder(test)?;
    let failing = match std::env::var_os(command::PLAN) {
        Some(plan) => failing(program, command::read(Path::new(&plan), probes)?, &folder)?,
        None => first(simulation, program, &folder)?,
    };
    let Some(failing) = failing else { return Ok(None) };
    Ok(Some(failing.into_failure(simulation, program, folder)))
}

/// Returns the name of the calling test, which libtest gives to the test's thread.
fn this_test() -> Result<&'static str, HarnessError> {
    static BEGUN: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let thread = std::thread::current();
    let name = thread.name().filter(|name| *name != "main").ok_or(HarnessError::NotInATest)?;
    // The leak is bounded: a test may run only one simulation.
    let name: &'static str = name.to_owned().leak();
    let is_first = BEGUN.lock().unwrap_or_else(PoisonError::into_inner).insert(name);
    if is_first { Ok(name) } else { Err(HarnessError::TwoInATest { test: name.to_owned() }) }
}

/// Returns a test's report directory: `target/simulations/module-test`.
fn folder(test: &str) -> Result<PathBuf, HarnessError> {
    let program = std::env::current_exe().map_err(|cause| HarnessError::NoProgram { cause })?;
    // The test binary is target/PROFILE/deps/NAME.
    let target = program.ancestors().nth(3).unwrap_or(Path::new("target"));
    Ok(target.join(FOLDER).join(test.replace("::", "-")))
}

/// The plan and verdict of a failed run.
struct Failing {
    plan: Plan,
    verdict: Verdict,
}

fn first(
    simulation: &Simulation,
    program: Program,
    folder: &Path,
) -> Result<Option<Failing>, HarnessError> {
    let mut scenario = scenario(&simulation.source, program.probes)?;
    scenario.warnings.iter().for_each(|warning| warn(&format!("warning: {warning}")));
    if !simulation.custom.is_mettle()
        && scenario.traffic.compact_every_ns == Traffic::<Draw>::default().compact_every_ns
    {
        scenario.traffic.compact_every_ns = Draw::exactly(0);
    }
    let plan = |seed| {
        let mut plan = planner::plan(&scenario, seed, &[]);
        if !simulation.custom.is_mettle() {
            failed_syncs::as_on_linux(&mut plan, &scenario);
        }
        plan
    };
    let failure = |seed| {
        let verdict = parent::run(&RunJob::by(program, plan(seed))).verdict;
        (!verdict.as_ref().is_ok_and(|it| it.verdict == Status::Pass)).then_some((seed, verdict))
    };
    let Some((seed, verdict)) = pool::first(simulation.seeds.clone(), pool::cores(), failure)
    else {
        return Ok(None);
    };
    verdict.map_err(|cause| cause.of_run(&format!("{FOLDER}: seed {seed}")))?;
    failing(program, plan(seed), folder)
}

fn scenario(source: &str, probes: &[&str]) -> Result<Scenario, HarnessError> {
    Ok(if source.contains('\n') {
        mettle_scenarios::parse("the scenario of this test", "test", source, probes)?
    } else {
        mettle_scenarios::scenario::load(Path::new(source), probes)?
    })
}

/// Runs a plan and writes its report. Returns `None` if the run passes.
fn failing(program: Program, plan: Plan, folder: &Path) -> Result<Option<Failing>, HarnessError> {
    let mut job = RunJob::by(program, plan);
    job.report = Some(folder.to_owned());
    let verdict = parent::run(&job).verdict?;
    let failed = verdict.verdict != Status::Pass;
    Ok(failed.then_some(Failing { plan: job.plan, verdict }))
}

impl Failing {
    /// Shrinks the run within the time limit and builds the [`Failure`] for the test.
    fn into_failure(self, simulation: &Simulation, program: Program, folder: PathBuf) -> Failure {
        let Failing { plan, verdict } = self;
        let checker = verdict.checker.clone().unwrap_or_default();
        let reason = verdict.reason.clone().unwrap_or_default();
        let small = folder.join("smallest");
        let shrunk =
            command::shrink_of_test(plan, &checker, &small, program, simulation.shrink_timeout);
        let (report, smallest, page) = match shrunk {
            Ok(shrunk) => {
                let mettle_sweep::PlanSize { faults, operations, .. } = shrunk.smallest.left;
                (small, Some(Smallest { faults, operations }), shrunk.view.to_string())
            }
            // For example, a run that failed for too little activity cannot be shrunk.
            Err(why) => {
                let mut view = view::with_report(
                    &verdict,
                    None,
                    Excerpt::read(&folder),
                    &folder,
                    &Commands::default(),
                );
                view.rows.retain(|(label, _)| *label != "reproduce");
                view.rows.push(("not shrunk", why.to_string()));
                (folder, None, view.to_string())
            }
        };

        Failure { seed: verdict.seed, checker, reason, smallest, report, page }
    }
}
