//! Why a test does not pass, and the text that explains a failed run.

use std::fmt::{self, Display};
use std::path::{Path, PathBuf};

use mettle_checker::display::printable;
use mettle_page::verdict::{Row, VerdictView};
use mettle_reports::verdict::{Finding, Verdict};
use mettle_sweep::console::Unprinted;
pub(super) use mettle_sweep::driver::EXIT_ERROR;
use mettle_sweep::driver::Shrunk;
use mettle_workloads::Tolerated;

use crate::crash::last_before;
use crate::job::Judged;
use crate::promises;
use crate::report::{commands, export_command};

/// The reason why a test does not pass.
#[derive(Debug)]
pub enum Problem {
    /// A run violated a check, or was inconclusive.
    Failed(Box<Failure>),
    /// There is no verdict: the test is set up wrongly, its runs tested too little, or the system left the simulation.
    Error(String),
}

/// A failed run. It displays as the finding, the events that led to it, and the commands for its report.
#[derive(Debug)]
#[non_exhaustive]
pub struct Failure {
    /// The seed of the run that failed first.
    pub seed: u64,
    /// The number of runs that passed before it.
    pub runs_before: u64,
    /// The check that failed, such as `linearizability`, `no_panic`, `script` or `converge`.
    pub check: String,
    /// What the check found in the smallest run.
    pub reason: String,
    /// The number of faults in the smallest run.
    pub faults: usize,
    /// The number of operations in the smallest run, without the final ones.
    pub operations: usize,
    /// The report directory of the smallest run.
    pub report: PathBuf,
    /// The number of runs that failed in this way. It is 1 without [`Sim::keep_going`](crate::Sim::keep_going).
    pub runs: u64,
    /// The first failure of each further group, with [`Sim::keep_going`](crate::Sim::keep_going).
    pub others: Vec<Failure>,
    pub(super) view: VerdictView,
    /// What follows the verdict: the other failures of its sweep.
    pub(super) rest: Vec<String>,
    /// The smallest run, as a sweep records it.
    pub(super) shrunk: Shrunk,
}

impl Problem {
    pub(super) fn error(error: impl Display) -> Problem {
        Problem::Error(error.to_string())
    }

    pub(super) fn into_reason(self) -> String {
        match self {
            Problem::Error(reason) => reason,
            Problem::Failed(failure) => failure.to_string(),
        }
    }
}

impl Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::Failed(failure) => failure.fmt(f),
            Problem::Error(reason) => write!(f, "harness error: {}", printable(reason)),
        }
    }
}

impl std::error::Error for Problem {}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.view.fmt(f)?;
        self.rest.iter().try_for_each(|text| write!(f, "\n\n{}", printable(text)))
    }
}

impl From<Unprinted> for Problem {
    fn from(Unprinted(error): Unprinted) -> Problem {
        Problem::Error(format!("cannot print the result: {error}"))
    }
}

/// Returns the finding of `check`, or the first one.
pub(super) fn wanted<'v>(
    verdict: &'v Verdict,
    check: Option<&str>,
) -> Result<&'v Finding, Problem> {
    verdict.finding(check).ok_or_else(|| {
        Problem::Error(check.map_or_else(
            || "the run passes".to_owned(),
            |check| format!("the run passes `{check}`"),
        ))
    })
}

/// Returns the verdict of a run whose report is in `report`, for the finding of `check` or the first one.
pub(super) fn view(
    judged @ Judged { verdict, excerpt, .. }: &Judged,
    check: Option<&str>,
    report: &Path,
) -> VerdictView {
    let mut view = mettle_reports::view::with_report(
        verdict,
        check,
        excerpt.clone(),
        report,
        &commands(report),
    );
    let mut allowed = Tolerated::default();
    promises::add(&mut allowed, &verdict.seen);
    view.rows.splice(1..1, promises::row(allowed));
    view.rows.extend(export_row(judged, check, report));
    view
}

/// Returns the command that exports the disk, if a node has crashed before the finding.
pub(super) fn export_row(
    Judged { verdict, crashes, .. }: &Judged,
    check: Option<&str>,
    report: &Path,
) -> Option<Row> {
    last_before(crashes, verdict.finding(check)?, None).map(|_| ("export", export_command(report)))
}
