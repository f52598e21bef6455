//! Tells what is new in each run, and spares later runs the breakpoints of what is not.

use std::sync::{Mutex, MutexGuard, PoisonError};

use mettle_debugger::CoverageRequest;
use tempfile::TempDir;

use super::{LINES_MAX, Reach};
use crate::RunReach;
use crate::flags::SweepFlags;

/// What the runs of a sweep have reached so far, in the order in which they ended.
pub struct Tracker {
    request: CoverageRequest,
    reach: Mutex<Reach>,
    _directory: TempDir,
}

impl Tracker {
    /// Returns `None` if the flags turn coverage off.
    pub fn new(flags: &SweepFlags) -> Result<Option<Tracker>, String> {
        if flags.no_coverage {
            return Ok(None);
        }
        let directory = TempDir::with_prefix("mettle-coverage-")
            .map_err(|error| format!("cannot create a directory for the coverage: {error}"))?;
        let request =
            CoverageRequest { directory: directory.path().into(), names: flags.cover.clone() };
        Ok(Some(Tracker { request, reach: Mutex::default(), _directory: directory }))
    }

    /// Returns what each run must be given.
    pub fn request(&self) -> &CoverageRequest {
        &self.request
    }

    fn reach(&self) -> MutexGuard<'_, Reach> {
        self.reach.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Removes all that an earlier run has reached. Returns when the run last reached something new (ns).
    pub fn sift(&self, run: &mut RunReach) -> Option<u64> {
        let mut reach = self.reach();
        run.files.retain_mut(|file| {
            let Some(known) = reach.files.get(&file.id) else { return true };
            file.hits.retain(|(index, _)| !known.reached.contains_key(index));
            !file.hits.is_empty() || file.is_subject && !known.is_subject
        });
        run.lines
            .retain(|line, _| reach.lines.len() < LINES_MAX && !reach.lines.contains_key(line));
        run.assertions.retain(|name, _| !reach.assertions.contains_key(name));
        reach.add(run, false);
        for file in &run.files {
            // Without the list, later runs only have more breakpoints.
            let _ = self.request.publish(&file.id, file.hits.iter().map(|(index, _)| *index));
        }
        let files = run.files.iter().filter(|file| reach.subjects().any(|(id, _)| *id == file.id));
        let blocks = files.flat_map(|file| &file.hits).map(|(_, at_ns)| at_ns);
        blocks.chain(run.lines.values()).chain(run.assertions.values()).max().copied()
    }

    /// Returns the names of `--cover` that no node has loaded a file for.
    pub(crate) fn unmatched_names(&self) -> Vec<&str> {
        let reach = self.reach();
        let is_matched = |name: &&str| reach.files.values().any(|file| file.name.starts_with(name));
        self.request.names.iter().map(String::as_str).filter(|name| !is_matched(name)).collect()
    }
}
