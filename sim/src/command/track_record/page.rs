//! Generates `docs/reference/track-record.md` from the measurements.
//!
//! A bug that was not measured on this machine keeps its existing row.

use std::fmt::Write as _;
use std::path::Path;

use mettle_scenarios::planted::Bug;

use super::checkpoint::{Checkpoint, Measured};
use super::etcd::{SHIPPED, SOURCE};
use super::reference::references_section;
use super::statistics::{Figures, Runs, or_dash};
use crate::error::HarnessError;

/// Path of the page, relative to the workspace root.
const PAGE: &str = "docs/reference/track-record.md";

/// Figures from fewer starting seeds than this are marked with an asterisk.
const ENOUGH: usize = 3;

const HEAD: &str = "\
| bug | description | runs: median | runs: p95 | starts | CPU s | caught by | smallest run | shrink time |";

/// Writes the page.
pub(super) fn write(checkpoint: &Checkpoint) -> Result<(), HarnessError> {
    let path = Path::new(PAGE);
    let before = std::fs::read_to_string(path).unwrap_or_default();
    std::fs::write(path, page(&before, |bug| checkpoint.measured(bug)))
        .map_err(|cause| HarnessError::MeasuredUnwritten { path: path.to_owned(), cause })
}

fn page(before: &str, measured: impl Fn(Bug) -> Measured) -> String {
    let before = before.split("\n## ").next().unwrap_or_default();
    let row = |bug: Bug| {
        let measured = measured(bug);
        let begin = format!("| {bug} |");
        let old = before.lines().find(|line| line.starts_with(&begin));
        match old.filter(|_| measured.starts.is_empty()) {
            Some(old) => old.to_owned(),
            None => row(bug, &measured),
        }
    };
    let rows =
        Bug::all().filter(|bug| !bug.is_regression()).map(row).collect::<Vec<_>>().join("\n");
    format!(
        "# Planted bug track record\n\n\
         This page shows how many random runs the simulator needs to catch each [planted bug](planted-bugs.md) that \
         has a scenario.\n\
         The bug is enabled in `scenarios/swarm/everything.toml`, and consecutive seeds run until a check fails.\n\
         A failure counts only if the same seed passes without the bug. The search is repeated from several \
         starting seeds.\n\n\
         To regenerate the page, run `cargo sim planted --starts {ENOUGH} --shrink --record`. If it is interrupted, \
         the same command resumes.\n\n\
         - **runs**: runs until the first failure. `>N` means that N runs missed the bug; the limit is 500.\n\
         - **starts**: the number of starting seeds. Figures marked with \\* come from fewer than {ENOUGH}.\n\
         - **CPU s**: the median CPU time of a search, in seconds.\n\
         - **smallest run**: the first failing run after at most two minutes of `cargo sim shrink`. \"At most\" \
         means that shrinking did not finish. The plans are in \
         [`scenarios/planted/plans`](../../scenarios/planted/plans), and \
         `cargo sim planted --saved` checks them.\n\
         - A dash means not measured.\n\n\
         {HEAD}\n|---|---|--:|--:|--:|--:|---|---|--:|\n{rows}\n\n{}\n{}",
        references_section(),
        etcd_section()
    )
}

fn row(bug: Bug, measured: &Measured) -> String {
    let figures = Figures::of(measured);
    let mark = if figures.starts < ENOUGH { "\\*" } else { "" };
    let runs = |runs: Option<Runs>| or_dash(runs.map(|runs| format!("{runs}{mark}")));
    let small = or_dash(measured.small.as_ref());
    let took = or_dash(measured.small.as_ref().map(|small| format!("{:.0} s", small.seconds)));
    let mut row = format!("| {bug} | {} |", bug.wrong());
    let _ = write!(
        row,
        " {} | {} | {} | {:.0} | {} | {small} | {took} |",
        runs(figures.median),
        runs(figures.percentile_95),
        figures.starts,
        figures.cpu_seconds,
        figures.caught_by(),
    );
    row
}

/// Returns the section on how etcd found the bugs that it shipped.
fn etcd_section() -> String {
    let mut text = format!(
        "## How etcd found the same bugs\n\n\
         The R bugs are bugs that etcd shipped. The table shows how each was found and what it takes to reproduce it \
         in etcd, according to the [track record of etcd's robustness tests]({SOURCE}) and the linked issues.\n\n\
         | bug | etcd issue | found by; reproduced with |\n|---|---|---|\n"
    );
    for shipped in SHIPPED {
        let (bug, issue, needed) = (shipped.bug, shipped.issue, shipped.needed);
        let link = format!("[#{issue}](https://github.com/etcd-io/etcd/issues/{issue})");
        let _ = writeln!(text, "| {bug} | {link} | {needed} |");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::super::checkpoint::Start;
    use super::*;

    #[test]
    fn a_bug_that_was_not_measured_keeps_its_row() {
        let measured = |bug: Bug| match bug.name() {
            "C1" => {
                let start = Start { runs: 44, cpu_seconds: 99.6, ..Start::default() };
                Measured { starts: [(1, start)].into(), small: None }
            }
            _ => Measured::default(),
        };
        let before = "| R2 | as it was |\n\n## How etcd found the same bugs\n\n| R1 | of etcd |\n";
        let page = page(before, measured);
        assert!(page.contains("\n| R2 | as it was |\n"));
        assert!(
            page.contains(
                "| C1 | The vote is not persisted | >44\\* | >44\\* | 1 | 100 |  | - | - |"
            )
        );
        assert!(page.contains(
            "| R1 | The applied index becomes durable before the data that it covers | - |"
        ));
        assert_eq!(super::page(&page, |_| Measured::default()), page, "regenerating is idempotent");
    }
}
