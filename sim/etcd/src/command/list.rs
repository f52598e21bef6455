//! `list`: prints the available scenarios or probes.

use std::io::{IsTerminal as _, stdout};

use mettle_checker::display::fitted;
use mettle_scenarios::checks::{self, Check};
use mettle_scenarios::planted::Bug;
use mettle_scenarios::time::SECOND;
use mettle_server::probe::NAMES;

use super::load::load;
use super::shipped::catalog;
use crate::args::ListArgs;
use crate::console::{self, Console};
use crate::error::HarnessError;

/// Prints one line per scenario. Invalid files are reported at the end.
pub(crate) fn list(args: &ListArgs, console: Console) -> Result<u8, HarnessError> {
    if args.probes {
        console.text(&NAMES.join("\n"));
        return Ok(0);
    }
    if args.checks {
        let line = |it: &Check| format!("{} {}", it.id, checks::long_name(it.rule));
        console.text(&checks::all().map(line).collect::<Vec<_>>().join("\n"));
        return Ok(0);
    }
    let files = catalog().all()?;
    let mut wrong = Vec::new();
    let names = files.iter().map(|file| mettle_scenarios::name_of(file));
    let width = names.map(|name| name.len()).max().unwrap_or(0);
    // Truncate lines only on a terminal.
    let columns = if stdout().is_terminal() { console::width() } else { usize::MAX };
    for file in &files {
        match load(file, &[]) {
            Ok(scenario) => {
                let bug = Bug::all()
                    .find(|bug| bug.has_own_scenario() && bug.scenario() == scenario.name);
                let catches = bug.map_or_else(String::new, |bug| format!(" [catches {bug}]"));
                let line = format!(
                    "{:width$}  {:>3} s  {}{catches}",
                    scenario.name,
                    scenario.duration_ns / SECOND,
                    scenario.title,
                );
                console.text(&fitted(&line, columns));
            }
            Err(why) => wrong.push(why),
        }
    }
    if wrong.is_empty() { Ok(0) } else { Err(HarnessError::Scenarios(wrong)) }
}
