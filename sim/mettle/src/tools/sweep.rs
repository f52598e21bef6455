//! Sweeps a test with the shared driver, and turns the result into a [`Summary`] or a [`Problem`].

use std::collections::BTreeMap;

use mettle_reports::sweep::page::table_sections;
use mettle_reports::verdict::Status;
use mettle_scenarios::Plan;
use mettle_scenarios::settings::Floor;
use mettle_sweep::console::Console;
use mettle_sweep::driver::{self, Driver, Finished, Input, Objection, Output, Remarks, Review};
use mettle_sweep::flags::{OutputFlags, SweepFlags};
use mettle_sweep::{Outcome, RunRecord, command_line};

use super::runner::{Plans, Runner};
use super::seed_runs::SeedRuns;
use super::{Problem, Summary, groups, say};
use crate::portfolio::{self, Share};
use crate::report::{tool, write_program};
use crate::{holds, planner};

/// Sums the runs that pass.
pub(super) struct Reviewer<'a> {
    runner: Option<&'a Runner>,
    passed: Summary,
    /// The number of runs that passed before each failing seed.
    pub(super) passed_before: BTreeMap<u64, u64>,
}

impl<'a> Reviewer<'a> {
    pub(super) fn new(runner: Option<&'a Runner>, passed: Summary) -> Reviewer<'a> {
        Reviewer { runner, passed, passed_before: BTreeMap::new() }
    }

    fn objection(&self) -> Option<Objection> {
        self.passed
            .objection(self.runner.map(|it| &it.test))
            .filter(|_| self.passed_before.is_empty())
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
        let Summary { notes, hash, runs, .. } = &self.passed;
        let notes = notes.iter().map(|note| ("note", note.clone()));
        let hash = ("hash", format!("{:016x}", *hash as u64));
        // Beside a failure, the totals of the other runs would mislead.
        let has_passed = *runs > 0 && self.passed_before.is_empty();
        Remarks {
            objections: self.objection().into_iter().collect(),
            rows: self
                .passed
                .rows()
                .into_iter()
                .chain(notes)
                .chain(self.runner.and_then(|it| it.snapshots.row()))
                .chain([hash])
                .filter(|_| has_passed)
                .collect(),
            more_rows: Vec::new(),
            sections: table_sections(&summary.coverage),
        }
    }
}

pub(super) fn output<'a>(flags: &'a OutputFlags, directory: &'a std::path::Path) -> Output<'a> {
    let words = mettle_reports::program::arguments();
    let words = words.unwrap_or_else(|| std::env::args_os().skip(1).collect());
    Output {
        flags,
        directory,
        tool: tool(),
        command: command_line(tool(), words.into_iter().skip_while(|word| word == "mettle")),
    }
}

/// Returns a plan with another seed.
pub(super) fn reseeded(plan: &Plan, seed: u64) -> Plan {
    // Once its bug is fixed, a fault of the plan may have no effect.
    Plan { seed, floor: Floor { traffic: BTreeMap::new(), ..plan.floor.clone() }, ..plan.clone() }
}

impl Runner {
    /// Makes the runs that the test itself asks for.
    pub(super) fn sweep(&self) -> Result<Summary, Problem> {
        let seeds = self.test.search.seeds.clone();
        if seeds.as_ref().is_some_and(std::ops::Range::is_empty) {
            return Err(Problem::error("the range of seeds is empty"));
        }
        let default = if matches!(self.plans, Plans::Saved(_)) { 0..0 } else { 0..10 };
        let flags = self.completed(SweepFlags {
            seeds: Some(seeds.unwrap_or(default).into()),
            ..SweepFlags::default()
        });
        let repro = crate::report::command("sweep", &self.directory) + " --seeds";
        let runs = SeedRuns::new(self, &repro, &flags);
        let (finished, reviewer) = self.sweep_with(&flags, &runs, Console::silent())?;
        if !finished.groups.is_empty() {
            return Err(groups::problem(
                &finished,
                &runs,
                &reviewer.passed_before,
                flags.keep_going,
            ));
        }
        match reviewer.objection() {
            Some(Objection::Error(why) | Objection::Unknown(why)) => Err(Problem::Error(why)),
            None => Ok(reviewer.passed.with_text(finished.view.to_string())),
        }
    }

    /// Adds the test's own options to the flags of a sweep.
    pub(super) fn completed(&self, flags: SweepFlags) -> SweepFlags {
        let search = &self.test.search;
        SweepFlags {
            keep_going: flags.keep_going || search.keeps_going,
            twice: flags.twice || search.twice,
            shrink_for: flags.shrink_for.or(Some(search.shrink_for)),
            crash_points: flags.crash_points.or(Some(search.crash_points)).filter(|most| *most > 0),
            ..flags
        }
    }

    pub(super) fn sweep_with(
        &self,
        flags: &SweepFlags,
        runs: &SeedRuns<'_>,
        console: Console,
    ) -> Result<(Finished, Reviewer<'_>), Problem> {
        self.warn();
        write_program(&self.directory, &self.program)
            .map_err(|error| Problem::error(format!("{}: {error}", self.directory.display())))?;
        let driver = Driver {
            flags,
            inputs: vec![Input { name: self.name.clone(), weight: None }],
            first_seed: match &self.plans {
                Plans::Saved(plan) => Some(plan.seed),
                // A fresh block begins with a full run.
                Plans::Drawn(scenario) => {
                    (flags.seeds.clone().filter(|_| !flags.fresh)).and_then(|seeds| {
                        portfolio::first_full(seeds.all(), scenario, &self.test.system)
                    })
                }
            },
            is_ordered: true,
            console,
            output: output(&flags.output, &self.directory),
        };
        let mut reviewer = Reviewer::new(Some(self), Summary::new(self)?);
        Ok((driver.run(runs, &mut reviewer).map_err(Problem::Error)?, reviewer))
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
            Plans::Saved(plan) => return Ok(reseeded(plan, seed)),
        };
        let system = &self.test.system;
        let share = Share::of(seed, scenario, system, self.test.holds_threads);
        let mut plan = planner::plan(scenario, seed, system, share);
        self.generate(&mut plan)?;
        if self.test.holds_threads && share.may_hold_threads() {
            holds::enable(&mut plan);
        }
        Ok(plan)
    }

    /// Replaces the operations of a plan with those of the system file's generator, if that has one.
    pub(super) fn generate(&self, plan: &mut Plan) -> Result<(), String> {
        let (system, seed) = (&self.test.system, plan.seed);
        let Some(generator) = system.client_programs().and_then(|it| it.generator.as_ref()) else {
            return Ok(());
        };
        super::generator::fill(generator, system.workload, plan).map_err(|problem| {
            format!(
                "seed {seed} has no plan: the generator `{}` {problem}",
                generator.command.join(" ")
            )
        })
    }

    /// Draws the plan of a short run, whatever the seed's own kind, unless the test runs as it is written.
    pub(super) fn short_plan(&self, seed: u64) -> Option<Plan> {
        let (Plans::Drawn(scenario), system) = (&self.plans, &self.test.system) else {
            return None;
        };
        portfolio::applies(scenario, system)
            .then(|| planner::plan(scenario, seed, system, Share::SHORT))
    }
}
