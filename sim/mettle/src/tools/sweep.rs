//! Sweeps a test with the shared driver, and turns the result into a [`Summary`] or a [`Problem`].

use std::collections::BTreeMap;

use mettle_reports::sweep::page::table_sections;
use mettle_reports::verdict::Status;
use mettle_scenarios::Plan;
use mettle_scenarios::settings::Floor;
use mettle_sweep::driver::{
    self, Driver, Finished, Input, Objection, Output, Progress, Remarks, Review, Shrinking,
};
use mettle_sweep::flags::{OutputFlags, SweepFlags};
use mettle_sweep::{Interrupt, Outcome, RunRecord, SampleRate, command_line};

use super::runner::{Plans, Runner};
use super::seed_runs::SeedRuns;
use super::{Problem, Summary, Test, groups, say};
use crate::report::{commands, tool, write_program};
use crate::{holds, planner};

/// Sums the runs that pass.
pub(super) struct Reviewer<'a> {
    test: Option<&'a Test>,
    passed: Summary,
    /// The number of runs that passed before each failing seed.
    pub(super) passed_before: BTreeMap<u64, u64>,
}

impl<'a> Reviewer<'a> {
    pub(super) fn new(test: Option<&'a Test>, passed: Summary) -> Reviewer<'a> {
        Reviewer { test, passed, passed_before: BTreeMap::new() }
    }

    fn objection(&self) -> Option<Objection> {
        self.passed.objection(self.test).filter(|_| self.passed_before.is_empty())
    }
}

impl Review for Reviewer<'_> {
    fn add(&mut self, run: &RunRecord) {
        match &run.judged {
            Outcome::Verdict(verdict) if verdict.verdict == Status::Pass => {
                self.passed.add(verdict);
            }
            _ => _ = self.passed_before.entry(run.seed).or_insert(self.passed.runs),
        }
    }

    fn remarks(&self, summary: &driver::Summary) -> Remarks {
        let unreached = self.passed.unreached();
        let unreached = (!unreached.is_empty() && self.passed.runs > 0)
            .then(|| format!("never reached: {}", unreached.join(", ")));
        Remarks {
            objections: self.objection().into_iter().collect(),
            lines: [self.passed.not_tested(), self.passed.not_drawn(), unreached]
                .into_iter()
                .flatten()
                .collect(),
            sections: table_sections(&summary.coverage),
        }
    }
}

/// A test prints nothing until it ends.
struct Silent;

impl Progress for Silent {
    fn line(&self, _: &str) {}
}

/// The result of a sweep.
pub(super) struct Swept {
    pub(super) finished: Finished,
    /// `None` if all its failures come from a checkpoint, which does not have their details.
    pub(super) details: Option<Result<Summary, Problem>>,
}

pub(super) fn output<'a>(flags: &'a OutputFlags, directory: &'a std::path::Path) -> Output<'a> {
    let words = mettle_reports::program::arguments();
    let words = words.unwrap_or_else(|| std::env::args_os().skip(1).collect());
    Output {
        flags,
        directory,
        name: "mettle sweep",
        command: command_line(tool(), words.into_iter().skip_while(|word| word == "mettle")),
        shrink_command: |report| commands(report).shrink,
    }
}

impl Runner {
    /// Makes the runs that the test itself asks for.
    pub(super) fn sweep(&self) -> Result<Summary, Problem> {
        let seeds = self.test.search.seeds.clone();
        if seeds.as_ref().is_some_and(std::ops::Range::is_empty) {
            return Err(Problem::error("the range of seeds is empty"));
        }
        let default = if matches!(self.plans, Plans::Saved(_)) { 0..0 } else { 0..10 };
        let flags =
            SweepFlags { seeds: Some(seeds.unwrap_or(default).into()), ..SweepFlags::default() };
        let repro = crate::report::command("sweep", &self.directory) + " --seeds";
        let swept = self.sweep_with(flags, &repro, &Silent)?;
        swept.details.expect("a test has no checkpoint")
    }

    /// Sweeps with these flags and the test's own options. With a seed appended, `repro` repeats a run.
    pub(super) fn sweep_with(
        &self,
        mut flags: SweepFlags,
        repro: &str,
        progress: &dyn Progress,
    ) -> Result<Swept, Problem> {
        self.warn();
        write_program(&self.directory, &self.program)
            .map_err(|error| Problem::error(format!("{}: {error}", self.directory.display())))?;
        let search = &self.test.search;
        // A night that stopped at an old failure would never find a new one.
        let keeps_going = flags.keep_going || search.keeps_going || flags.output.nightly.is_some();
        flags.max_failures = flags.max_failures.or((!keeps_going).then_some(1));
        if search.twice {
            flags.same = SampleRate::ALL;
        }
        let shrink_for = flags.shrink_for.unwrap_or(search.shrink_for);
        let first_seed = if let Plans::Saved(plan) = &self.plans { Some(plan.seed) } else { None };
        let driver = Driver {
            flags: &flags,
            inputs: vec![Input { name: self.name.clone(), weight: None }],
            first_seed,
            is_ordered: true,
            is_one_seed_at_a_time: search.crash_points > 0,
            shrinking: if shrink_for.is_zero() { Shrinking::Never } else { Shrinking::Afterwards },
            interrupt: Interrupt::default(),
            output: output(&flags.output, &self.directory),
        };
        let stops_at_failure = flags.max_failures == Some(1);
        let mut runs = SeedRuns::new(self, repro, shrink_for, stops_at_failure);
        runs.hashes_files = flags.checkpoint.is_some();
        let mut reviewer = Reviewer::new(Some(&self.test), Summary::new(self)?);
        let finished = driver.run(&runs, &mut reviewer, progress).map_err(Problem::Error)?;
        let details = if finished.groups.is_empty() {
            Some(match reviewer.objection() {
                Some(Objection::Error(why) | Objection::Unknown(why)) => Err(Problem::Error(why)),
                None => Ok(reviewer.passed),
            })
        } else {
            groups::problem(&finished, &runs, &reviewer.passed_before, !stops_at_failure).map(Err)
        };
        Ok(Swept { finished, details })
    }

    pub(super) fn warn(&self) {
        let nodes = self.test.system.nodes();
        match &self.plans {
            Plans::Drawn(scenario) => {
                scenario.warnings.iter().for_each(|warning| say(&format!("warning: {warning}")));
            }
            Plans::Saved(plan) if plan.members < nodes => {
                say(&format!(
                    "warning: the plan uses only {} of the test's {nodes} nodes",
                    plan.members
                ));
            }
            Plans::Saved(_) => {}
        }
    }

    /// Returns the name of a seed's report.
    pub(super) fn report_name(&self, seed: u64) -> String {
        match &self.plans {
            Plans::Drawn(_) => format!("seed-{seed}"),
            Plans::Saved(_) => format!("plan-seed-{seed}"),
        }
    }

    /// Returns the plan of a seed. It fails only if a generator does.
    pub(super) fn plan(&self, seed: u64) -> Result<Plan, String> {
        let scenario = match &self.plans {
            Plans::Drawn(scenario) => scenario,
            Plans::Saved(plan) => {
                // Once its bug is fixed, a fault of the plan may have no effect.
                let floor = Floor { traffic: BTreeMap::new(), ..plan.floor.clone() };
                return Ok(Plan { seed, floor, ..Plan::clone(plan) });
            }
        };
        let system = &self.test.system;
        let mut plan = planner::plan(scenario, seed, system);
        if let Some(generator) =
            system.client_programs().and_then(|clients| clients.generator.as_ref())
        {
            super::generator::fill(generator, system.workload, &mut plan).map_err(|problem| {
                format!(
                    "seed {seed} has no plan: the generator `{}` {problem}",
                    generator.command.join(" ")
                )
            })?;
        }
        if self.test.holds_threads {
            holds::enable(&mut plan);
        }
        Ok(plan)
    }
}
