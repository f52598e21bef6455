//! The determinism check: runs one plan in two processes and compares the results.
//!
//! The processes differ in environment variables, working directory and log level. Their event hashes and report files
//! must be identical; otherwise the first differing line is reported.

use std::ffi::OsString;
use std::fs::File;
use std::path::{Path, PathBuf};

use mettle_reports::verdict::Verdict;
use mettle_scenarios::Plan;
use mettle_sweep::{first_difference, pool};

use super::report_dir::absolute;
use crate::error::HarnessError;
use crate::parent::{self, Program, RunJob};
use crate::sabotage::sabotaged;

/// Parent directory of both runs' reports.
const FOLDER: &str = "target/same";

/// Report files that must be identical, most informative first.
const FILES: [&str; 4] = ["trace.ndjson", "history.ndjson", "verdict.json", "plan.json"];

/// The results of two runs of one plan.
pub(super) struct Twice {
    first: Verdict,
    second: Verdict,
    folders: [PathBuf; 2],
    difference: Option<String>,
}

impl Twice {
    /// Returns whether the runs were identical.
    pub(super) fn same(&self) -> bool {
        self.difference.is_none() && self.first.trace_hash == self.second.trace_hash
    }

    /// Returns the event hash of the first run.
    pub(super) fn hash(&self) -> &str {
        &self.first.trace_hash
    }

    /// Describes how the runs differ.
    pub(super) fn describe(&self) -> String {
        format!(
            "different: event hashes {} and {}\n{}\n  reports: {} and {}",
            self.first.trace_hash,
            self.second.trace_hash,
            self.difference.as_deref().unwrap_or("  the recorded events are identical"),
            self.folders[0].display(),
            self.folders[1].display(),
        )
    }
}

/// Runs a plan twice and compares the reports. Deletes the reports if they are identical.
pub(super) fn run(plan: &Plan, program: Program) -> Result<Twice, HarnessError> {
    let name = format!("{}-{}", plan.scenario.replace('/', "-"), plan.seed);
    let folders = ["a", "b"].map(|side| Path::new(FOLDER).join(format!("{name}-{side}")));
    let mut plain = RunJob::by(program, plan.clone());
    plain.report = Some(absolute(&folders[0])?);
    let mut odd = odd(RunJob::by(program, plan.clone()));
    odd.report = Some(absolute(&folders[1])?);
    let verdicts = pool::try_all([plain, odd], 2, |job| parent::run(&job).verdict)?;
    let [first, second] = verdicts.try_into().expect("each job has a verdict");
    let difference = difference(&folders)?;
    let twice = Twice { first, second, folders, difference };
    if twice.same() {
        for folder in &twice.folders {
            mettle_output::report::remove(folder);
        }
    }
    Ok(twice)
}

/// Gives a job an unusual environment, working directory and log level, none of which may affect the run.
pub(super) fn odd(mut job: RunJob) -> RunJob {
    if sabotaged!("both surroundings are alike") {
        return job;
    }
    job.log = Some("mettle_server=trace,mettle_core=trace,mettle_sim=trace".to_owned());
    job.folder = Some(PathBuf::from("/"));
    job.env = [
        ("RUST_LOG", "trace"),
        ("RUST_BACKTRACE", "1"),
        ("HOME", "/nowhere"),
        ("TZ", "Asia/Kathmandu"),
        ("LANG", "tr_TR.UTF-8"),
        ("METTLE_SAME", "an environment of another size moves the stack"),
    ]
    .map(|(name, value)| (name, OsString::from(value)))
    .to_vec();
    job
}

/// Describes the first line at which two reports differ, if any.
fn difference(folders: &[PathBuf; 2]) -> Result<Option<String>, HarnessError> {
    for name in FILES {
        let open = |folder: &PathBuf| {
            let path = folder.join(name);
            File::open(&path).map_err(|cause| HarnessError::Path { path, cause })
        };
        let found = first_difference([open(&folders[0])?, open(&folders[1])?]);
        if let Some((number, lines)) =
            found.map_err(|cause| HarnessError::ReportUnreadable { cause })?
        {
            let [one, other] = lines.map(|line| line.unwrap_or_else(|| "(end)".to_owned()));
            return Ok(Some(format!(
                "  first difference: {name} line {number}\n  - {one}\n  + {other}"
            )));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_that_differs_is_found() {
        let scratch = tempfile::tempdir().unwrap();
        let folder = scratch.path().join("folder");
        let folders = ["a", "b"].map(|side| folder.join(side));
        for folder in &folders {
            std::fs::create_dir_all(folder).unwrap();
            for name in FILES {
                std::fs::write(folder.join(name), "one\ntwo\n").unwrap();
            }
        }
        assert_eq!(difference(&folders).unwrap(), None);
        std::fs::write(folders[1].join("history.ndjson"), "one\n").unwrap();
        let found = difference(&folders).unwrap().unwrap();
        assert_eq!(found, "  first difference: history.ndjson line 2\n  - two\n  + (end)");
    }
}
