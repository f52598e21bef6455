//! Estimates the memory needed to check a history, before anything is allocated.
//!
//! The data structures grow linearly with the number of records, changes, returned keys and values,
//! and events. Each item is charged its measured worst-case size plus a margin; `cli/tests/memory.rs`
//! compares the estimate with a counting allocator. Two structures are not linear and are accounted
//! for as they grow: the choice points of the search over indeterminate writes, and the fallback
//! search. They get the remaining memory ([`Budget`]).

use crate::cluster_settings::ClusterSettings;
use crate::history::memory::weight;
use crate::history::{History, Outcome, PlainOp, Record, Request, Response};
use crate::verdict::{ASSUMPTIONS, Verdict};

/// Resource limits and cluster settings for a check. There is no time limit, so that the same
/// history always gets the same verdict.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Maximum number of replay and search steps per attempt to order the operations.
    pub steps: u64,
    /// How early a lease may expire, in nanoseconds. Allows for clock drift between server and client.
    pub lease_tolerance_ns: u64,
    /// Memory limit for the whole check, including the history. Usage is estimated, not queried from the OS.
    pub memory_bytes: u64,
    /// The settings of the recorded cluster.
    pub cluster: ClusterSettings,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            steps: 20_000_000,
            lease_tolerance_ns: 100_000_000,
            memory_bytes: 4 << 30,
            cluster: ClusterSettings::default(),
        }
    }
}

/// Step and memory limits for the search over indeterminate writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Budget {
    pub(crate) steps: u64,
    /// The step limit of a search that cannot change the verdict, and only completes the report. A history of this
    /// size rarely needs more.
    pub(crate) brief_steps: u64,
    /// Memory available for the search's choice points.
    pub(crate) memory_bytes: u64,
}

impl Budget {
    /// Returns the budget that remains after `needed` bytes are reserved for the history.
    pub(crate) fn left(options: &Options, needed: u64) -> Self {
        let memory_bytes = options.memory_bytes.saturating_sub(needed);
        Budget { steps: options.steps, brief_steps: 100_000 + needed / 32, memory_bytes }
    }

    pub(crate) fn brief(self) -> Self {
        self.at_most(self.brief_steps)
    }

    pub(crate) fn at_most(self, steps: u64) -> Self {
        Budget { steps: self.steps.min(steps), ..self }
    }
}

impl From<u64> for Budget {
    fn from(steps: u64) -> Self {
        Budget { steps, brief_steps: steps, memory_bytes: 1 << 30 }
    }
}

/// Bytes per record, for its entries in the lists sorted by revision and by time.
const RECORD: u64 = 128;
/// Bytes per requested key change: the new version, its eventual tombstone, and the key.
pub const CHANGE: u64 = 320;
/// Bytes per watch record and per watch event.
const WATCH: u64 = 128;
const EVENT: u64 = 128;
/// Bytes per lease record. These are checked twice if a lease may have expired early.
const LEASE: u64 = 512;
/// Bytes per indeterminate write. If there is one, every record also costs `EVIDENCE` bytes.
const UNKNOWN: u64 = 640;
const EVIDENCE: u64 = 96;
/// Fixed overhead in bytes.
pub(crate) const FIXED: u64 = 64 << 10;

/// Returns an upper bound on the bytes needed to check `history`, including the history but excluding
/// the searches. This is the smallest sufficient value of [`Options::memory_bytes`].
pub fn needed_bytes(history: &History) -> u64 {
    let spare = history.records.capacity() - history.records.len();
    FIXED + (spare * size_of::<Record>()) as u64 + needed_for(history.records.iter())
}

/// Like [`needed_bytes`], but for any set of records and without the fixed overhead.
pub(crate) fn needed_for<'a>(records: impl Iterator<Item = &'a Record>) -> u64 {
    let mut needed = 0;
    let (mut unknown, mut count) = (0, 0);
    for record in records {
        count += 1;
        needed += weight(record) + RECORD + CHANGE * changes(&record.request);
        if record.request.op().is_watch() {
            needed += WATCH;
        }
        if let Some(Response::Watch(response)) = &record.response {
            needed += EVENT * response.events.len() as u64;
        }
        let op = record.request.op();
        if op.is_lease() || record.request.lease_puts().next().is_some() {
            needed += LEASE;
        }
        unknown += u64::from(record.outcome == Outcome::Unknown);
    }
    if unknown > 0 {
        needed += UNKNOWN * unknown + EVIDENCE * count;
    }
    needed
}

/// Returns the number of puts and deletes in `request`, counting both branches of a transaction.
fn changes(request: &Request) -> u64 {
    let Request::Txn(txn) = request else {
        return u64::from(matches!(request, Request::Put(_) | Request::DeleteRange(_)));
    };
    txn.ops().filter(|op| !matches!(op, PlainOp::Range(_))).count() as u64
}

/// Returns the `unknown` verdict for a history that does not fit in the memory limit.
pub fn too_much(needed: u64, options: &Options) -> Verdict {
    let reason = format!(
        "checking the history needs up to {} MB of memory, but the limit is {} MB; raise it with --memory",
        megabytes(needed),
        options.memory_bytes >> 20
    );
    Verdict::unknown(ASSUMPTIONS, reason, Vec::new())
}

/// Converts bytes to megabytes, rounding up.
pub fn megabytes(bytes: u64) -> u64 {
    bytes.div_ceil(1 << 20)
}
