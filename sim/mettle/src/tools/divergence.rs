//! Finds the first event in which two runs of one plan differ.

use std::fs::File;
use std::io;
use std::path::Path;

use mettle_reports::verdict::Verdict;
use mettle_scenarios::Plan;

use super::Problem;
use super::runner::Runner;
use crate::job::Job;

/// The number of further runs that are compared with the first.
const ATTEMPTS: usize = 4;

impl Runner {
    /// Returns the error for a plan that gave two different runs, and writes the reports of two such runs.
    pub(super) fn divergence(&self, plan: &Plan, first: &Verdict, directory: &Path) -> Problem {
        let difference =
            self.compare(plan, directory).unwrap_or_else(|problem| problem.to_string());
        let result = first
            .reason
            .as_ref()
            .map_or_else(String::new, |reason| format!("\nthe first run failed: {reason}"));
        Problem::Error(format!(
            "seed {} gave two different runs: the program depends on something that is not simulated, such as the \
             CPU's clock or random numbers, or the order of addresses{result}\n{difference}\n  report   {}",
            first.seed,
            directory.join("index.html").display()
        ))
    }

    fn compare(&self, plan: &Plan, directory: &Path) -> Result<String, Problem> {
        let run = |directory| {
            self.run(&Job { keeps_all_events: true, ..self.report_job(plan.clone(), directory) })
        };
        let other = directory.join("other");
        run(directory)?;
        for _ in 0..ATTEMPTS {
            run(&other)?;
            if let Some(text) = first_difference(directory, &other).map_err(Problem::error)? {
                return Ok(text);
            }
        }
        Ok(format!("the listed events of {} further runs were equal", ATTEMPTS + 1))
    }
}

fn first_difference(one: &Path, other: &Path) -> io::Result<Option<String>> {
    let events = |report: &Path| File::open(report.join("trace.txt"));
    Ok(mettle_sweep::first_difference([events(one)?, events(other)?])?.map(|(line, events)| {
        let [one, other] = events.map(|it| it.unwrap_or_else(|| "the end of the run".to_owned()));
        format!(
            "the first event that differs is in line {line} of trace.txt and other/trace.txt:\n  {one}\n  {other}"
        )
    }))
}
