//! Selects the run that `why` analyzes: the report's run, or a shrunk version if that is slow.
//!
//! An analysis needs a hundred runs or more, which do not fit in the time limit if each takes seconds.

use std::path::{Path, PathBuf};
use std::time::Duration;

use mettle_reports::verdict::Finding;
use mettle_scenarios::Plan;
use mettle_scenarios::settings::Floor;
use mettle_server::probe::NAMES;

use super::super::recorded::FullRun;
use super::super::shrink::{self, asked, read};
use super::truncate::{Shorter, shorter};
use crate::console::{Console, warn};
use crate::error::HarnessError;
use crate::parent::Program;

/// A run that uses more CPU time than this is shrunk first (s).
const LONG: f64 = 1.0;

/// The failed run to analyze.
pub(super) struct Subject {
    pub(super) program: Program,
    /// The report directory.
    pub(super) report: PathBuf,
    /// The plan, truncated after the failure.
    pub(super) plan: Plan,
    /// Simulated time at which the failure was detected (ns), if it has one.
    pub(super) shown_ns: Option<u64>,
    /// The failure to analyze.
    pub(super) found: Finding,
    /// The run that has not been truncated.
    pub(super) full: FullRun,
    /// CPU time of one run, in seconds.
    pub(super) seconds: f64,
}

impl Subject {
    /// Reruns a report's plan, unless its run is `known`, and selects the failure to analyze.
    pub(super) fn of(
        plan: Plan,
        known: Option<FullRun>,
        report: &Path,
        checker: Option<&str>,
        program: Program,
    ) -> Result<Subject, HarnessError> {
        // Runs with faults removed may not reach the minimum activity, so drop that requirement.
        let plan = Plan { floor: Floor::default(), ..plan };
        let full = known.map_or_else(|| FullRun::of(&plan, program), Ok)?;
        let found = asked(&full.verdict, checker, report)?.clone();
        let Shorter { plan, shown_ns, seconds } =
            shorter(plan, &found, full.cost.cpu_seconds, program)?;
        let report = report.to_owned();
        Ok(Subject { program, report, plan, shown_ns, found, full, seconds })
    }

    /// Shrinks the run within `time` if it is slow and not shrunk yet. Returns the original run if shrinking fails.
    pub(super) fn small_enough(self, jobs: usize, time: Duration, console: Console) -> Subject {
        if self.seconds <= LONG || shrink::is_shrunk_for(&self.report, &self.found) {
            return self;
        }
        console.text(&format!(
            "one run takes {:.1} s, so shrinking it first, for at most {} s",
            self.seconds,
            time.as_secs()
        ));
        let smaller = || {
            let shrunk = shrink::quietly(
                &self.report,
                Some(&self.found.checker),
                Some(self.full.clone()),
                jobs,
                time,
                self.program,
            )?;
            let report = Path::new(&shrunk.smallest.report);
            Subject::of(read(report, NAMES)?, None, report, None, self.program)
        };
        smaller().unwrap_or_else(|error| {
            warn(&format!("not shrunk: {error}"));
            self
        })
    }
}
