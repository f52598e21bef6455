//! `planted --starts N`: how many runs of the swarm it takes until each planted bug is caught.
//!
//! A start is a first seed: the runs from there on are made in order until one catches the bug. A catch
//! counts if the clean server passes the same seed. All that was measured is kept in a file, and the
//! same command goes on where the file ends.
//!
//! | file | what |
//! |---|---|
//! | `kept` | what was measured so far |
//! | `start` | the runs of one start, in order |
//! | `small` | the smallest run that catches a bug |
//! | `figures` | median and 95th percentile |
//! | `page`, `reference`, `etcd` | `scenarios/planted/TRACK_RECORD.md` |

mod etcd;
mod figures;
mod kept;
mod page;
mod reference;
mod small;
mod start;

use mettle_reports::verdict::Status;
use mettle_scenarios::planted::Bug;
use serde::Serialize;

use super::chosen::one_scenario;
use super::kept_plans;
use crate::args::PlantedArgs;
use crate::console::{self, Console};
use crate::error::HarnessError;
use crate::parent::Interrupt;
use figures::Figures;
use kept::{Keeper, Measured};
use start::Hunt;

/// Where bugs are looked for when nobody says.
const SCENARIO: &str = "swarm/everything";

/// So many runs does a start make at most when nobody says.
const RUNS: u64 = 500;

/// What `--json` prints.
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

/// Measures the chosen bugs.
pub(super) fn track_record(args: &PlantedArgs, starts: u64) -> Result<u8, HarnessError> {
    let console = Console::new(args.hunt.json);
    let word = args.hunt.scenario.as_deref().unwrap_or(SCENARIO);
    let (path, scenario) = one_scenario(word)?;
    let mut keeper = Keeper::open(&path, &scenario.name)?;
    let stop = Interrupt::heard()?;
    console.say(&format!(
        "sim=on {}, {}\n  {}",
        scenario.name,
        keeper.path().display(),
        figures::HEAD
    ));
    let hunt = |bug| Hunt {
        bug,
        scenario: &scenario,
        most: args.hunt.max_seeds.unwrap_or(RUNS),
        jobs: args.hunt.jobs(),
        stop: &stop,
    };
    let mut rows = Vec::new();
    for bug in args.hunt.chosen() {
        let hunt = hunt(bug);
        for number in 1..=starts {
            hunt.go_on(number, &mut keeper)?;
        }
        if args.shrink && !stop.asked() {
            small::make_small(&hunt, &mut keeper)?;
        }
        let measured = keeper.measured(bug);
        // What a search has left half done does not take the place of a kept plan.
        if let Some(small) = &measured.small
            && args.record
            && small.report.exists()
            && (small.complete || kept_plans::kept(bug).is_err())
        {
            kept_plans::keep(bug, &small.report)?;
        }
        let figures = Figures::of(&measured);
        if !measured.starts.is_empty() {
            console.say(&format!("  {}", figures.line(bug, &measured)));
        }
        rows.push(Row { bug, figures, measured });
    }
    if args.record {
        page::write(&keeper)?;
    }
    console.object(&Object { scenario: &scenario.name, bugs: &rows })?;
    if stop.asked() {
        console::warn("stopped: the same command goes on");
        return Ok(Status::Unknown.exit_code());
    }
    let is_missed = |row: &Row| row.measured.starts.values().any(|start| start.caught.is_none());
    Ok(if rows.iter().any(is_missed) { Status::Broken.exit_code() } else { 0 })
}
