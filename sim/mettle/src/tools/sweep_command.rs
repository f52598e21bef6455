//! The commands `sweep` and `merge` of `mettle` and `cargo mettle`.

use std::path::Path;

use mettle_reports::commands::{quoted, shell_word};
use mettle_reports::program;
use mettle_sweep::console::Console;
use mettle_sweep::flags::{FaultList, MergeFlags, REPORTS, SweepFlags, file_system_option};
use mettle_sweep::{driver, interrupt};

use super::arguments::Target;
use super::command::finish;
use super::guide::Guide;
use super::runner::Runner;
use super::seed_runs::SeedRuns;
use super::sweep::{Reviewer, output};
use super::{Problem, Summary};
use crate::report::command;

/// Carries out `merge`, and returns its exit code.
pub(super) fn merge(flags: &MergeFlags) -> u8 {
    let directory = flags.output.report_dir.as_deref().unwrap_or(Path::new(REPORTS));
    let mut reviewer = Reviewer::new(None, Summary::default());
    let merged = driver::merge(&flags.files, &output(&flags.output, directory), &mut reviewer);
    finish(
        merged
            .map(|finished| finished.print(Console::new(flags.output.json), &()))
            .map_err(Problem::Error),
    )
}

impl Runner {
    /// Carries out `sweep`, and returns its exit code.
    pub(super) fn sweep_command(
        &mut self,
        target: &Target,
        mut flags: SweepFlags,
    ) -> Result<u8, Problem> {
        flags.resolve(program::resolve);
        self.jobs = flags.jobs.get();
        self.directory = flags.output.report_dir.clone().unwrap_or_else(|| self.directory.clone());
        let flags = self.completed(flags);
        let plan = target.plan.as_deref();
        let repro = match flags.crash_points_option() {
            Some(option) => {
                format!("{} {option} --seeds", self.repeat_command("sweep", target, plan))
            }
            None => self.repeat_command("run", target, plan) + " --seed",
        };
        let console = Console::new(flags.output.json);
        interrupt::install();
        let mut runs = SeedRuns::new(self, &repro, &flags);
        // The nodes of a single process have no breakpoints.
        if !self.test.system.is_single_process() {
            let saved = Target { faults: FaultList::default(), ..target.clone() };
            let command = self.repeat_command("run", &saved, None) + " --plan";
            runs.guide = Guide::new(&flags, command).map_err(Problem::Error)?;
        }
        let (finished, _) = self.sweep_with(&flags, &runs, console)?;
        Ok(finished.print(console, &()))
    }

    /// Returns a command with the options of `target`, and with this plan. It lacks only the seed.
    pub(super) fn repeat_command(
        &self,
        verb: &str,
        target: &Target,
        plan: Option<&Path>,
    ) -> String {
        let settings = &self.test.system.rules.settings;
        let file = Path::new(&self.program.test);
        // The system file is shown relative to the working directory, if it is below that.
        let file = file.strip_prefix(&self.program.directory).unwrap_or(file);
        let variables = settings
            .iter()
            .flatten()
            .map(|(name, value)| format!("--set {}", shell_word(&format!("{name}={value}"))));
        let options = [
            self.test.known.as_deref().map(|file| format!("--known {}", quoted(file))),
            target.faults.faults.as_deref().map(|list| format!("--faults {}", shell_word(list))),
            target.no_holds.then(|| "--no-holds".to_owned()),
            target.file_system.map(file_system_option),
            plan.map(|plan| format!("--plan {}", quoted(plan))),
        ];
        let command = command(verb, if settings.is_some() { file } else { &self.directory });
        variables
            .chain(options.into_iter().flatten())
            .fold(command, |line, option| line + " " + &option)
    }
}
