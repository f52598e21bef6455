//! `planted --starts N`: measures how many swarm runs it takes to catch each planted bug.
//!
//! Each of the N searches, or starts, runs consecutive seeds from its own starting seed until one catches the bug. A
//! catch counts only if the same seed passes without the bug. Results go to a checkpoint file, from which the same
//! command resumes.
//!
//! | module | purpose |
//! |---|---|
//! | `checkpoint` | stores the measurements so far |
//! | `start` | runs the search from one starting seed |
//! | `shrink_catch` | shrinks the first run that catches a bug |
//! | `statistics` | computes the median and 95th percentile |

mod checkpoint;
mod shrink_catch;
mod start;
mod statistics;

use std::path::Path;

use mettle_reports::verdict::Status;
use mettle_scenarios::planted::Bug;
use mettle_sweep::Limits;
use serde::Serialize;

use super::load::one_scenario;
use super::saved_plans;
use crate::args::PlantedArgs;
use crate::console::{self, Console};
use crate::error::HarnessError;
use checkpoint::{Checkpoint, Measured};
use start::BugSearch;
use statistics::Figures;

/// Default scenario to search.
const SCENARIO: &str = "swarm/everything";

/// Default limit on the runs per starting seed.
const RUNS: u64 = 500;

/// The output of `--json`.
#[derive(Serialize)]
struct Object<'a> {
    scenario: &'a str,
    bugs: &'a [Row],
}

#[derive(Serialize)]
struct Row {
    bug: Bug,
    figures: Figures,
    measured: Measured,
}

/// Measures each selected bug from `starts` starting seeds, and prints a table.
pub(super) fn track_record(args: &PlantedArgs, starts: u64) -> Result<u8, HarnessError> {
    let console = Console::new(args.hunt.json);
    let word = args.hunt.scenario.as_deref().unwrap_or(SCENARIO);
    let (path, scenario) = one_scenario(word, &[])?;
    let mut checkpoint = Checkpoint::open(&path, &scenario.name)?;
    mettle_sweep::interrupt::install();
    let limits = Limits::start(None);
    console.text(&format!(
        "{}, {}\n  {}",
        scenario.name,
        checkpoint.path().display(),
        statistics::HEAD
    ));
    let hunt = |bug| BugSearch {
        bug,
        scenario: &scenario,
        most: args.hunt.max_seeds.unwrap_or(RUNS),
        jobs: args.hunt.jobs(),
        limits: &limits,
    };
    let mut rows = Vec::new();
    for bug in args.hunt.chosen() {
        let hunt = hunt(bug);
        for number in 1..=starts {
            hunt.resume(number, &mut checkpoint)?;
        }
        if args.shrink && limits.reached().is_none() {
            shrink_catch::shrink_first_catch(&hunt, &mut checkpoint)?;
        }
        let measured = checkpoint.measured(bug);
        // The result of an unfinished shrink must not replace an existing saved plan.
        if let Some(small) = &measured.small
            && args.record
            && small.report.exists()
            && (small.complete || saved_plans::kept(bug).is_err())
        {
            saved_plans::keep(bug, &small.report)?;
        }
        let figures = Figures::of(&measured);
        if !measured.starts.is_empty() {
            console.text(&format!("  {}", figures.line(bug, &measured)));
        }
        rows.push(Row { bug, figures, measured });
    }
    if args.record {
        write_table(&checkpoint)?;
    }
    console.object(&Object { scenario: &scenario.name, bugs: &rows })?;
    if limits.reached().is_some() {
        console::warn("interrupted; rerun the command to resume");
        return Ok(Status::Unknown.exit_code());
    }
    let is_missed = |row: &Row| row.measured.starts.values().any(|start| start.caught.is_none());
    Ok(if rows.iter().any(is_missed) { Status::Broken.exit_code() } else { 0 })
}

/// Writes the measurements so far as a Markdown table.
fn write_table(checkpoint: &Checkpoint) -> Result<(), HarnessError> {
    let mut lines = vec![statistics::PAGE_HEAD.to_owned()];
    for bug in Bug::all().filter(|bug| !bug.is_regression()) {
        let measured = checkpoint.measured(bug);
        lines.push(Figures::of(&measured).page_row(bug, &measured));
    }
    let folder = Path::new("docs/reference");
    let path = folder.join("track-record.md");
    std::fs::create_dir_all(folder)
        .and_then(|()| std::fs::write(&path, lines.join("\n") + "\n"))
        .map_err(|cause| HarnessError::MeasuredUnwritten { path, cause })
}
