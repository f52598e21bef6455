//! Selects the executable for child processes: the simulator binary, or a test binary that re-executes itself.

use mettle_scenarios::fault::list;
use mettle_sweep::flags::FaultList;
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use mettle_cluster::target::executable::Programs;
use mettle_reports::program;
use mettle_scenarios::planted::Plant;
use mettle_scenarios::{Plan, Scenario};
use mettle_server::probe::NAMES;
use mettle_sweep::known::Known;

use crate::error::HarnessError;
use crate::planner;

/// The kind of child process, and the server that it simulates.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Program {
    /// Full name of the test to re-execute; `None` for the simulator binary.
    pub(crate) test: Option<&'static str>,
    /// The server's probe names, needed to validate scenarios and plans.
    pub(crate) probes: &'static [&'static str],
    /// The executables that the members run; `None` for a server that is part of the child.
    pub(crate) executables: Option<&'static Programs>,
    /// The value of `--known`, and the list that it names.
    pub(crate) known: Option<&'static (PathBuf, Known)>,
    /// The value of `--faults`, and the kinds that it names.
    pub(crate) faults: (&'static str, &'static [&'static str]),
}

impl Program {
    /// The simulator binary, with Mettle's server.
    pub(crate) const SIMULATOR: Program =
        Program { test: None, probes: NAMES, executables: None, known: None, faults: ("", &[]) };

    /// Returns the simulator binary with these executables as its server, if there are any.
    pub(crate) fn testing(executables: &Programs) -> Result<Program, HarnessError> {
        // A command makes this choice once or twice, so the leak is bounded.
        let executables = executables.find()?.map(|found| &*Box::leak(Box::new(found)));
        Ok(Program { executables, ..Program::SIMULATOR })
    }

    /// Applies `--faults`.
    pub(crate) fn drawing(self, flag: &FaultList) -> Result<Program, HarnessError> {
        let Some(text) = &flag.faults else { return Ok(self) };
        let wrong = |why| HarnessError::Usage(format!("in `--faults`: {why}"));
        let kinds = list::words(text)
            .map(list::kinds)
            .collect::<Result<Vec<_>, _>>()
            .map_err(wrong)?
            .concat();
        if kinds.is_empty() {
            return Err(wrong("no kind of fault is named: write `all`, or a list".to_owned()));
        }
        Ok(Program { faults: (text.clone().leak(), kinds.leak()), ..self })
    }

    /// Returns the arguments that select the server and the known failures in a child.
    pub(crate) fn words(self) -> Vec<OsString> {
        let known =
            self.known.into_iter().flat_map(|(_, list)| ["--known".into(), list.text().into()]);
        self.executables.into_iter().flat_map(Programs::args).chain(known).collect()
    }

    /// Draws the plan of a run on this program's server.
    pub(crate) fn plan(self, scenario: &Scenario, seed: u64, plants: &[Plant]) -> Plan {
        match self.executables {
            Some(executables) => executables.plan(scenario, seed, plants),
            None => planner::plan(scenario, seed, plants),
        }
    }

    /// Summarizes the values that `seed` draws for the scenario's ranges, if it has any.
    pub(crate) fn drawn(self, scenario: &Scenario, seed: u64) -> Option<String> {
        self.executables
            .map_or_else(|| planner::drawn(scenario, seed), |it| it.drawn(scenario, seed))
    }

    /// Builds the command that starts a child with these arguments.
    pub(super) fn command(self, path: &Path, arguments: &[OsString]) -> Command {
        let mut command = Command::new(path);
        if let Some(test) = self.test {
            let (path, test, directory) = (path.into(), test.into(), ".".into());
            command = program::Program { path, test, directory, location: None }.command(arguments);
        } else {
            command.args(arguments);
        }
        // The child derives the commands that it prints from this name.
        command.arg0(std::env::args_os().next().unwrap_or_else(|| path.into()));
        command
    }
}

/// Returns a path to the running executable. On Linux it stays valid if a rebuild replaces the file.
pub(crate) fn current_binary() -> Result<PathBuf, HarnessError> {
    let running = Path::new("/proc/self/exe");
    if running.exists() {
        return Ok(running.to_owned());
    }
    std::env::current_exe().map_err(|cause| HarnessError::NoProgram { cause })
}
