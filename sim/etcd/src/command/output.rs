//! Prints the result of one run as text and as JSON.

use std::path::Path;

use mettle_page::verdict::VerdictView;
use mettle_reports::commands::Commands;
use mettle_reports::excerpt::Excerpt;
use mettle_reports::summary::fields;
use mettle_reports::verdict::Verdict;
use mettle_sweep::child::Cost;

use super::repro;
use crate::console::Console;
use crate::error::HarnessError;
use crate::parent::Program;

/// Returns the verdict of a run whose report is in `report`, for the finding of `check` or the first one.
pub(super) fn view(
    verdict: &Verdict,
    check: Option<&str>,
    report: &Path,
    commands: &Commands,
    program: Program,
) -> VerdictView {
    let mut view =
        mettle_reports::view::with_report(verdict, check, Excerpt::read(report), report, commands);
    view.rows.splice(..0, program.executables.map(|it| ("server", repro::flags(it))));
    view
}

/// Prints the run's verdict, and its JSON object if `--json` was given.
pub(super) fn show(
    verdict: &Verdict,
    cost: Cost,
    report: &Path,
    commands: &Commands,
    program: Program,
    console: Console,
) -> Result<(), HarnessError> {
    let mut view = view(verdict, None, report, commands, program);
    let Cost { wall_seconds, cpu_seconds, peak_mb } = cost;
    view.more_rows.push((
        "took",
        format!("{wall_seconds:.2} s ({cpu_seconds:.2} CPU-seconds, {peak_mb:.0} MB)"),
    ));
    Ok(console.show(&view, &fields(verdict, cost, &report.to_string_lossy()))?)
}
