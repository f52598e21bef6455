//! Prints the result of one run as text and as JSON.

use std::path::Path;

use mettle_checker::display::printable;
use mettle_checker::history::{self, Limits};
use mettle_reports::commands::Commands;
use mettle_reports::summary::RunSummary;
use mettle_reports::text::{self, Palette, Screen};
use mettle_reports::verdict::Verdict;
use mettle_sweep::child::Cost;

use super::repro;
use crate::console::{self, Console};
use crate::error::HarnessError;
use crate::parent::Program;

/// Prints the run's summary, and its JSON object if `--json` was given.
pub(super) fn show(
    verdict: &Verdict,
    cost: Cost,
    report: &Path,
    commands: Commands,
    program: Program,
    console: Console,
) -> Result<(), HarnessError> {
    let summary = RunSummary {
        verdict: verdict.clone(),
        wall_seconds: cost.wall_seconds,
        cpu_seconds: cost.cpu_seconds,
        peak_mb: cost.peak_mb,
        report: Some(report.display().to_string()),
        commands,
    };
    // The history is needed only to describe the operations in findings. Without it, the summary shows their ids.
    let history = if verdict.findings.is_empty() {
        None
    } else {
        history::read_file(&report.join("history.ndjson"), Limits::default()).ok()
    };
    let screen = Screen { palette: Palette::coloured(), width: console::width() };
    let server = program
        .executables
        .zip(verdict.system.as_deref())
        .map(|(executables, system)| format!("{system} ({})", repro::flags(executables)));
    let mut options = text::Options::default();
    (options.server, options.history) = (server.as_deref(), history.as_ref());
    let excerpt = mettle_reports::excerpt::read(report);
    options.excerpt = &excerpt;
    options.verbose = console.is_verbose();
    let page = text::render(&summary, &options, &screen);
    let page = match std::path::absolute(report) {
        Ok(folder) if console::is_terminal() => linked(&page, report, &folder),
        _ => page,
    };
    console.styled_or(page.trim_end(), &text::one_line(&summary, &screen));
    console.object(&summary.line())
}

/// Turns the path of the HTML report into a terminal hyperlink (OSC 8). `folder` is the absolute form of `report`. The
/// console strips the link whenever it strips colours.
fn linked(page: &str, report: &Path, folder: &Path) -> String {
    let shown = format!("{}/index.html", report.display().to_string().trim_end_matches('/'));
    let shown = &*printable(&shown);
    let address = mettle_reports::url_path(&folder.join("index.html"));
    page.replace(shown, &format!("\x1b]8;;file://{address}\x1b\\{shown}\x1b]8;;\x1b\\"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_report_path_is_a_link_that_can_be_stripped() {
        let page = "report r/index.html\nwhy r\n";
        let linked = linked(page, Path::new("r/"), Path::new("/a b/r"));
        assert_eq!(
            linked,
            "report \x1b]8;;file:///a%20b/r/index.html\x1b\\r/index.html\x1b]8;;\x1b\\\nwhy r\n"
        );
        assert_eq!(anstream::adapter::strip_str(&linked).to_string(), page);
    }
}
