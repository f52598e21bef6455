//! What the runs of a passing test exercised.

use std::collections::BTreeSet;
use std::fmt;

use mettle_checker::display::count;
use mettle_reports::verdict::Verdict;

use super::Problem;
use crate::report::{BYTES_SENT, SYNCS, THREAD_SWITCHES};

/// The totals of a test's runs, all of which passed. It displays as one line.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Summary {
    /// The number of runs.
    pub runs: u64,
    /// The simulated time, in seconds.
    pub seconds: f64,
    /// The operations that succeeded.
    pub operations: u64,
    /// The faults that fired.
    pub faults: u64,
    /// Those of them that had an effect, such as a power loss that lost data.
    pub effective_faults: u64,
    /// The syncs of files and directories.
    pub syncs: u64,
    /// The bytes sent over the network.
    pub bytes_sent: u64,
    /// The switches between threads.
    pub switches: u64,
    /// A hash of all events of all runs. It is the same for the same program and seeds.
    pub hash: u128,
    test: String,
    planned_faults: u64,
    notes: BTreeSet<String>,
}

impl Summary {
    pub(super) fn new(test: &str) -> Summary {
        Summary { test: test.to_owned(), ..Summary::default() }
    }

    pub(super) fn add(&mut self, verdict: &Verdict) {
        let seen = |name| verdict.seen.get(name).copied().unwrap_or(0);
        self.runs += 1;
        self.seconds += verdict.sim_seconds;
        self.operations += verdict.operations.ok;
        self.syncs += seen(SYNCS);
        self.bytes_sent += seen(BYTES_SENT);
        self.switches += seen(THREAD_SWITCHES);
        self.hash =
            self.hash.rotate_left(1) ^ u128::from_str_radix(&verdict.trace_hash, 16).unwrap_or(0);
        self.notes.extend(verdict.notes.iter().map(|note| note.reason.clone()));
        for fault in &verdict.faults {
            self.planned_faults += fault.armed;
            self.faults += fault.fired;
            self.effective_faults += fault.effect;
        }
    }

    /// Fails if the runs passed only because their faults never happened.
    pub(super) fn require_activity(self) -> Result<Summary, Problem> {
        if self.planned_faults > 0 && self.faults == 0 {
            return Err(Problem::Error(format!(
                "nothing was tested: none of {} fired, because no trigger occurred or no node matched",
                count(self.planned_faults as usize, "planned fault")
            )));
        }
        Ok(self)
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Summary { test, seconds, effective_faults, .. } = self;
        let some = |number: u64, noun| count(number as usize, noun);
        write!(f, "mettle: {test}: {} passed: {seconds:.0} s simulated, ", some(self.runs, "run"))?;
        write!(
            f,
            "{}, {} ({effective_faults} with effect), ",
            some(self.operations, "operation"),
            some(self.faults, "fault")
        )?;
        write!(
            f,
            "{}, {} KiB sent, hash {:016x}",
            some(self.syncs, "sync"),
            self.bytes_sent.div_ceil(1024),
            self.hash as u64
        )?;
        self.notes.iter().try_for_each(|note| write!(f, "; {note}"))
    }
}
