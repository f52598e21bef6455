//! Why a test does not pass, and the text that explains a failed run.

use std::fmt::{self, Display, Write as _};
use std::path::{Path, PathBuf};

use mettle_checker::display::time;
use mettle_reports::excerpt::interleave;
use mettle_reports::verdict::{DISK, Finding, Status, Verdict};
pub(super) use mettle_sweep::driver::EXIT_ERROR;
use mettle_sweep::driver::Shrunk;
use mettle_workloads::Tolerated;

use super::printable_lines;
use super::profile::PROFILE;
use crate::check::OF_HISTORY;
use crate::crash::last_before;
use crate::executables::CPU;
use crate::job::Judged;
use crate::promises;
use crate::report::{command, commands, export_command};
use crate::verdict::SHARING;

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
    pub(super) status: Status,
    pub(super) text: String,
    /// The smallest run, as a sweep records it.
    pub(super) shrunk: Shrunk,
}

impl Problem {
    pub(super) fn error(error: impl Display) -> Problem {
        Problem::Error(error.to_string())
    }

    pub(super) fn exit_code(&self) -> u8 {
        match self {
            Problem::Failed(failure) => failure.status.exit_code(),
            Problem::Error(_) => EXIT_ERROR,
        }
    }
}

impl Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Problem::Failed(failure) => failure.fmt(f),
            Problem::Error(reason) => write!(f, "harness error: {}", printable_lines(reason)),
        }
    }
}

impl std::error::Error for Problem {}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", headline(self.seed, self.status), printable_lines(&self.text))
    }
}

/// Begins the description of a run that has not passed.
pub(super) fn headline(seed: u64, status: Status) -> String {
    format!("seed {seed} {}", if status == Status::Unknown { "is inconclusive" } else { "fails" })
}

/// Returns the finding of `check`, or the first one.
pub(super) fn wanted<'v>(
    verdict: &'v Verdict,
    check: Option<&str>,
) -> Result<&'v Finding, Problem> {
    let finding =
        verdict.findings.iter().find(|finding| check.is_none_or(|check| finding.checker == check));
    finding.ok_or_else(|| {
        Problem::Error(check.map_or_else(
            || "the run passes".to_owned(),
            |check| format!("the run passes `{check}`"),
        ))
    })
}

/// Describes a finding. `rows` are further lines, each with its label.
pub(super) fn describe(
    Judged { verdict, stacks, crashes, excerpt, .. }: &Judged,
    finding: &Finding,
    rows: &[(&str, String)],
    report: &Path,
) -> String {
    let mut text = format!("{}: {}\n\n", finding.checker, finding.reason);
    let course = interleave(&verdict.course, excerpt);
    let course = course.iter().filter(|_| verdict.findings.first() == Some(finding));
    for event in course {
        let _ = writeln!(text, "  {:>12}  {}", time(event.at_ns), event.words);
    }
    text.truncate(text.trim_end().len());
    text.push('\n');
    if !stacks.is_empty() && !OF_HISTORY.contains(&&*finding.checker) {
        let _ = writeln!(text, "\n  {}", stacks.join("\n  "));
    }
    let commands = commands(report);
    let notes = verdict.notes.iter().map(|it| (&*it.checker, it.reason.clone()));
    let notes: Vec<_> =
        notes.filter(|(label, _)| [DISK, PROFILE, CPU, SHARING].contains(label)).collect();
    let mut last = vec![
        ("report", report.join("index.html").display().to_string()),
        ("replay", commands.again),
        ("why", commands.why),
    ];
    last.extend(last_before(crashes, finding, None).map(|_| ("export", export_command(report))));
    last.push((
        "save",
        format!("{} tests/plans/seed-{}.json", command("save", report), verdict.seed),
    ));
    for what in verdict.not_checked() {
        let _ = write!(text, "\n  not checked: {what}");
    }
    let mut allowed = Tolerated::default();
    promises::add(&mut allowed, &verdict.seen);
    if allowed != Tolerated::default() {
        let _ = write!(text, "\n  allowed  {allowed}");
    }
    for (label, value) in rows.iter().chain(&notes).chain(&last) {
        let _ = write!(text, "\n  {label:<9}{value}");
    }
    text
}
