//! `planted`: enables each planted bug in its scenario, and verifies that it is caught as `planted.toml` specifies.
//!
//! The checks do not know which bug is enabled. Every seed that was tried must also pass without the bug; otherwise the
//! failure proves nothing.

use mettle_reports::verdict::Status;
use mettle_scenarios::planted::Bug;
use mettle_scenarios::{Scenario, checks};
use serde::Serialize;

use super::bug_search::{Catch, CleanRuns, SearchResult, hunt};
use super::saved_plans::kept_plans;
use super::track_record::track_record;
use crate::args::PlantedArgs;
use crate::console::{self, Console};
use crate::error::{EXIT_HARNESS, HarnessError};

/// The result for one bug.
#[derive(Debug, Serialize)]
struct Row {
    bug: Bug,
    scenario: String,
    /// The first check that failed.
    checker: Option<String>,
    /// Description of that failure.
    reason: Option<String>,
    caught: bool,
    /// Number of seeds tried, starting at seed 1.
    seeds: u64,
    /// The seed that caught the bug.
    seed: Option<u64>,
    wall_seconds: f64,
    /// Whether the same seeds pass without the bug; `None` with `--without-clean`.
    clean: Option<bool>,
    /// How the result differs from the bug's entry in `planted.toml`, if it does.
    complaint: Option<String>,
}

#[derive(Serialize)]
struct Object<'a> {
    bugs: &'a [Row],
}

/// Searches for each selected bug and prints a table, or dispatches to `--saved` or `--starts`.
pub(crate) fn planted(args: &PlantedArgs) -> Result<u8, HarnessError> {
    if args.kept {
        return kept_plans(args);
    }
    if let Some(starts) = args.starts {
        return track_record(args, starts);
    }
    let console = Console::new(args.hunt.json);
    console.text(&format!(
        "{:<4} {:<30} {:>5} {:>7}  {:<5}  {:<38} {}",
        "bug", "scenario", "seeds", "wall s", "clean", "check", "description",
    ));
    let (mut rows, mut errors) = (Vec::new(), Vec::new());
    let mut clean_runs = CleanRuns::default();
    for bug in args.hunt.chosen() {
        let scenario = args.hunt.scenario_of(bug)?;
        let row = row(args, bug, &scenario, &mut clean_runs, &mut errors);
        console.text(&line(&row));
        rows.push(row);
    }
    for complaint in rows.iter().filter_map(|row| row.complaint.as_ref()).chain(&errors) {
        console::warn(&format!("error: {complaint}"));
    }
    console.object(&Object { bugs: &rows })?;
    let failed = rows.iter().any(|row| row.complaint.is_some() || row.clean == Some(false));
    Ok(if failed {
        Status::Broken.exit_code()
    } else if errors.is_empty() {
        0
    } else {
        EXIT_HARNESS
    })
}

fn row(
    args: &PlantedArgs,
    bug: Bug,
    scenario: &Scenario,
    clean_runs: &mut CleanRuns,
    errors: &mut Vec<String>,
) -> Row {
    #[allow(clippy::disallowed_methods, reason = "the table shows real time")]
    let begin = std::time::Instant::now();
    let (most, jobs) = (args.hunt.seeds_of(bug), args.hunt.jobs());
    let SearchResult { caught, errors: failed } = hunt(bug, scenario, most, jobs);
    let wall_seconds = begin.elapsed().as_secs_f64();
    let seeds = caught.as_ref().map_or(most, |catch| catch.seed);
    let name = &scenario.name;
    errors.extend(failed.iter().map(|(seed, why)| format!("{bug} in {name} seed {seed}: {why}")));
    let clean = (!args.without_clean).then(|| {
        let unclean = clean_runs.failed(scenario, seeds, jobs);
        if let Some((seed, why)) = &unclean {
            errors.push(format!(
                "{name} seed {seed} does not pass even without a planted bug: {why}"
            ));
        }
        unclean.is_none()
    });
    let complaint = match &caught {
        None => Some(format!("{bug} was not caught by seeds 1 to {most} of {name}")),
        // The expectations in `planted.toml` apply only to the bug's own scenario.
        Some(_) if args.hunt.scenario.is_some() => None,
        Some(catch) => complaint(bug, catch),
    };
    let (checker, reason) = caught.map(|catch| (catch.checker, catch.reason)).unzip();
    Row {
        bug,
        scenario: name.clone(),
        caught: checker.is_some(),
        seed: checker.is_some().then_some(seeds),
        checker,
        reason,
        seeds,
        wall_seconds,
        clean,
        complaint,
    }
}

/// Returns an error message if the bug was caught by another check, or later, than `planted.toml` specifies.
fn complaint(bug: Bug, catch: &Catch) -> Option<String> {
    let Catch { seed, checker, reason } = catch;
    let remedy = "remedy: find out why the expected check missed the bug, or update scenarios/src/planted.toml";
    if !bug.checkers().contains(&&checker[..]) {
        let named =
            bug.checkers().iter().map(|name| checks::id(name)).collect::<Vec<_>>().join(", ");
        let checker = checks::id(checker);
        return Some(format!(
            "{bug} was caught by {checker}, but planted.toml expects {named}\n  reason: {reason}\n  {remedy}"
        ));
    }
    let most = bug.seeds();
    (*seed > most).then(|| {
        format!("{bug} was first caught by seed {seed}, but its seed limit is {most}\n  {remedy}")
    })
}

fn line(row: &Row) -> String {
    let seeds = match row.seed {
        Some(seed) => seed.to_string(),
        None => format!(">{}", row.seeds),
    };
    let clean = match row.clean {
        Some(true) => "yes",
        Some(false) => "NO",
        None => "-",
    };
    let checker = row.checker.as_deref().map_or("NOT CAUGHT", checks::id);
    format!(
        "       {:<4} {:<30} {seeds:>5} {:>7.1}  {clean:<5}  {checker:<38} {}",
        row.bug.name(),
        row.scenario,
        row.wall_seconds,
        row.bug.wrong(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complaint_of(seed: u64, checker: &str) -> Option<String> {
        let bug: Bug = "R2".parse().unwrap();
        complaint(bug, &Catch { seed, checker: checker.to_owned(), reason: "why".to_owned() })
    }

    #[test]
    fn a_bug_must_be_caught_by_the_expected_check_within_its_seed_limit() {
        let bug: Bug = "R2".parse().unwrap();
        let (named, most) = (bug.checkers()[0], bug.seeds());
        assert_eq!(complaint_of(most, named), None);
        assert!(complaint_of(most + 1, named).unwrap().contains("but its seed limit is"));
        assert!(complaint_of(1, "watch.nothing").unwrap().contains("was caught by watch.nothing"));
    }
}
