//! `scenarios/planted/TRACK_RECORD.md`, written from what was measured.
//!
//! The row of a bug that was not measured on this machine stays as it is on the page.

use std::fmt::Write as _;
use std::path::Path;

use mettle_scenarios::planted::Bug;

use super::etcd::{SHIPPED, SOURCE};
use super::figures::{Figures, Runs, or_dash};
use super::kept::{Keeper, Measured};
use super::reference::beside_references;
use crate::error::HarnessError;

/// The page, from the workspace root.
const PAGE: &str = "scenarios/planted/TRACK_RECORD.md";

/// With fewer starts a row says so.
const ENOUGH: usize = 3;

const HEAD: &str = "\
| bug | what is done wrong | runs: median | runs: 95 % | starts | core s | caught by | smallest run | found in |";

/// Writes the page.
pub(super) fn write(keeper: &Keeper) -> Result<(), HarnessError> {
    let path = Path::new(PAGE);
    let before = std::fs::read_to_string(path).unwrap_or_default();
    std::fs::write(path, page(&before, |bug| keeper.measured(bug)))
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
        "# How soon planted bugs are caught\n\n\
         The table has the [planted bugs](../PLANTED.md) that had a scenario at the last measurement; a dash means not measured.\n\
         Each is enabled in runs of `scenarios/swarm/everything.toml`, one seed \
         after another, until a checker finds something.\n\
         A catch counts only if the server without the bug passes the same seed.\n\
         A start is a first seed; after 500 runs without a catch it ends as `>500`, and a start that was \
         stopped earlier says how far it came.\n\
         Figures marked with \\* come from fewer than {ENOUGH} starts. Core s is the processor time of the \
         start in the middle. The smallest run is what `cargo sim shrink` leaves of the first catch, \
         in a search of two minutes; [plans](plans) has these runs, and `cargo sim planted --kept` tries them.\n\n\
         `cargo sim planted --starts {ENOUGH} --shrink --record` writes this page, and goes on when it was \
         stopped.\n\n\
         {HEAD}\n|---|---|--:|--:|--:|--:|---|---|--:|\n{rows}\n\n{}\n{}",
        beside_references(),
        beside_etcd()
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

/// What etcd needed for the bugs that it shipped.
fn beside_etcd() -> String {
    let mut text = format!(
        "## What etcd needed\n\n\
         The R bugs were shipped by etcd. This is who found them there, and what it takes to see them \
         again, as the [track record of etcd's robustness tests]({SOURCE}) and the issues say.\n\n\
         | bug | issue | found by, and seen again with |\n|---|---|---|\n"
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
    use super::super::kept::Start;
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
        let before = "| R2 | as it was |\n\n## What etcd needed\n\n| R1 | of etcd |\n";
        let page = page(before, measured);
        assert!(page.contains("\n| R2 | as it was |\n"));
        assert!(
            page.contains(
                "| C1 | The vote is not persisted | >44\\* | >44\\* | 1 | 100 |  | - | - |"
            )
        );
        assert!(page.contains("| R1 | The applied index is durable ahead of its data | - |"));
        assert_eq!(super::page(&page, |_| Measured::default()), page, "written again");
    }
}
