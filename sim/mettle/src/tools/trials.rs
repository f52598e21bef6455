//! Runs the trials of `shrink` and `why`: within a time limit, with progress, and each only once.
//!
//! A search is deterministic, and a file in the report has the result of each trial. So a search that is started again
//! reaches the place where it stopped without a run.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, IsTerminal as _, Write as _};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use mettle_checker::display::count;
use mettle_reports::verdict::Bucket;
use mettle_scenarios::file::read_text;
use mettle_sweep::Limits;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::runner::Runner;
use super::{Problem, say};
use crate::job::{Job, Judged};
use crate::origin::{Origin, hash};

/// The intervals between two lines of progress, in a terminal and in a log.
const TERMINAL_INTERVAL: Duration = Duration::from_secs(2);
const LOG_INTERVAL: Duration = Duration::from_secs(30);

pub(super) struct Trials<'a, T> {
    runner: &'a Runner,
    pub(super) limits: Limits,
    state: Mutex<State<T>>,
}

struct State<T> {
    /// By the hash of their jobs.
    results: BTreeMap<String, T>,
    journal: File,
    /// What the search has reached.
    status: String,
    /// When the progress was last shown.
    shown: Duration,
}

/// Returns the results in a journal, if it belongs to the search that `header` identifies.
fn read<T: DeserializeOwned>(path: &Path, header: &str) -> Option<BTreeMap<String, T>> {
    let text = read_text(path).ok()?;
    // The last line is incomplete if the search was killed.
    Some(
        text.strip_prefix(header)?
            .lines()
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect(),
    )
}

impl<'a, T: Clone + Serialize + DeserializeOwned> Trials<'a, T> {
    /// Begins or resumes the search for `signature` in the run `original`, with its journal at `path`.
    pub(super) fn open(
        runner: &'a Runner,
        path: &Path,
        original: &Judged,
        signature: &Bucket,
        limit: Duration,
    ) -> Result<Trials<'a, T>, Problem> {
        let open = || -> io::Result<State<T>> {
            let origin = Origin::of(&runner.program, &runner.test.system)?;
            let subject =
                serde_json::to_vec(&(origin, &original.verdict.trace_hash, signature.to_string()))?;
            let header = hash(&subject) + "\n";
            let results = read(path, &header);
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            if results.is_none() {
                fs::write(path, header)?;
            }
            let journal = File::options().append(true).open(path)?;
            Ok(State {
                results: results.unwrap_or_default(),
                journal,
                status: String::new(),
                shown: Duration::ZERO,
            })
        };
        let state =
            open().map_err(|error| Problem::Error(format!("{}: {error}", path.display())))?;
        Ok(Trials { runner, limits: Limits::start(limit), state: state.into() })
    }

    fn state(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_status(&self, status: String) {
        self.state().status = status;
    }

    /// Returns what `summarize` makes of a job's result, or `None` once the time is up.
    pub(super) fn run(
        &self,
        mut job: Job,
        summarize: impl FnOnce(Result<Judged, Problem>) -> Result<T, Problem>,
    ) -> Result<Option<T>, Problem> {
        let key = hash(&job.encode().map_err(Problem::error)?);
        if let Some(result) = self.state().results.get(&key) {
            return Ok(Some(result.clone()));
        }
        let left_ns = self.limits.left().as_nanos().min(u64::MAX.into()) as u64;
        if self.limits.reached().is_some() {
            return Ok(None);
        }
        // In a Rust test, another limit would move the system's allocations, and so could change the run.
        if job.rules.settings.is_some() {
            job.rules.real_time_ns = Some(job.rules.real_time_limit_ns().min(left_ns.max(1)));
        }
        job.shares_start = true;
        let judged = self.runner.run(&job);
        if judged.is_err() && self.limits.reached().is_some() {
            return Ok(None);
        }
        let result = summarize(judged)?;
        self.record(key, &result).map_err(Problem::error)?;
        Ok(Some(result))
    }

    fn record(&self, key: String, result: &T) -> io::Result<()> {
        let state = &mut *self.state();
        state
            .journal
            .write_all(format!("\n{}", serde_json::to_string(&(&key, result))?).as_bytes())?;
        state.results.insert(key, result.clone());
        let elapsed = self.limits.elapsed();
        let interval = if io::stderr().is_terminal() { TERMINAL_INTERVAL } else { LOG_INTERVAL };
        if state.shown + interval <= elapsed {
            state.shown = elapsed;
            let runs = count(state.results.len(), "run");
            say(&format!("mettle: {} s, {runs}: {}", elapsed.as_secs(), state.status));
        }
        Ok(())
    }
}
