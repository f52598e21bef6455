//! Follow mode: checks a history while it is being written, keeping only the records that are still needed.
//!
//! The recorder periodically emits a *watermark* T, which promises that every record called before T has
//! been written ([`Follower::called_before`]). Let M be the highest slot (see
//! [`linearizability`](crate::linearizability)) among operations that returned before T. Any later
//! record was called after that return, so its slot is at least M; otherwise it violates real-time
//! order, which is detected when the record is admitted. So for every revision r with 2r+1 < M, all
//! slots up to 2r+1 are complete. These revisions form a *window*. The regular checker checks the
//! window once, starting from the store that the previous window left.
//!
//! The follower keeps that store with its recent revisions, the unchecked records, the indeterminate
//! writes that have no revision yet, the compactions, and each watcher's request and last event. If
//! another indeterminate write has the same effect as the chosen one, the store is still known, and both
//! writes are kept as possible writers ([`ambiguity`](crate::linearizability::follow_support::ambiguity)). If
//! another write has a different effect, all later revisions are uncertain, and every record is kept
//! until a response resolves the choice. If that exceeds [`FollowOptions::most`] records, the guess is
//! accepted, and later violations are reported as unknown.
//!
//! For each lease, the follower keeps the few records that constrain its later use
//! ([`lease`](crate::lease)).
//!
//! Without watermarks, every record is kept until the end. The same applies if the history does not
//! specify the initial store, because inferring it requires all responses.

mod admit;
mod advance;
mod final_verdict;
mod finish;
mod incremental_checks;
mod interval_set;
mod lease_ledger;
mod options;
mod push;
mod watch_tails;
mod window;

use std::collections::BTreeMap;

use incremental_checks::{Flaw, Headers, HighestSeen, Processes, Sessions, WatchStreams};
use interval_set::Runs;
use lease_ledger::Ledger;
pub use options::FollowOptions;

use crate::budget::FIXED;
use crate::history::{Origin, Record, Role};
use crate::linearizability::Bounds;
use crate::linearizability::follow_support::ambiguity::AmbiguousRevision;
use crate::model::Store;
use crate::releases::Releases;
use crate::skipped::{Skip, Skipped};
use crate::verdict::{Figures, LINEARIZABILITY, Verdict};
use crate::{Contradiction, display, rejection};

/// The progress of a [`Follower`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The highest revision whose check is final.
    pub revision: i64,
    /// The watermark: every record called before this time has been received.
    pub called_before_ns: u64,
    /// The number of records read.
    pub records: u64,
    /// The number of records held in memory.
    pub kept: usize,
    /// Whether the verdict is final.
    pub decided: bool,
}

/// A record that is still needed, and its role.
#[derive(Debug)]
struct Held {
    record: Record,
    role: Role,
}

/// Checks a history incrementally, one record at a time.
///
/// Invariant, after each checked window: every held record was read earlier, and its revision, if it
/// has one, is above the store's.
#[derive(Debug)]
pub struct Follower {
    origin: Origin,
    options: FollowOptions,
    releases: Releases,
    /// The store at the last checked revision, or `None` until a record gives the initial store.
    store: Option<Store>,
    /// The return time of the first record, if that record gives the initial store.
    begun: u64,
    ids: Runs,
    processes: Processes,
    asked: WatchStreams,
    headers: Headers,
    sessions: Sessions,
    refusals: rejection::Found,
    clock: HighestSeen,
    /// Tracks the highest header revision in watch responses.
    named: HighestSeen,
    /// The highest revision of a watch event.
    told: i64,
    called_before: u64,
    /// Records that were received but not yet admitted in call order.
    fresh: Vec<Record>,
    held: Vec<Held>,
    /// Estimated memory use after the last check, in bytes.
    kept_bytes: u64,
    /// Estimated bytes of the records received since the last check.
    gathered_bytes: u64,
    /// The number of buffered records that triggers the next check.
    enough: usize,
    unplaced: BTreeMap<u64, Bounds>,
    starts: BTreeMap<u64, i64>,
    quiet: BTreeMap<u64, i64>,
    ledger: Ledger,
    ambiguities: Vec<AmbiguousRevision>,
    /// Whether every record must be kept to the end: a response has no revision, or the initial store is unknown.
    whole: bool,
    /// Whether some records have been checked and dropped.
    cut: bool,
    guessed: Option<i64>,
    /// Whether the history was cut short, so that its last calls may be missing.
    interrupted: bool,
    broken: Option<Verdict>,
    evidence: Vec<Record>,
    unjudged: u64,
    skipped: Skipped,
    records: u64,
    locals: u64,
    responses: u64,
    figures: Figures,
}

impl Follower {
    /// Creates a follower for a history whose header line is `origin`.
    pub fn new(origin: Origin, options: FollowOptions) -> Self {
        let known = origin.start_revision.is_none_or(|revision| revision == 1);
        Follower {
            origin,
            options,
            releases: Releases::default(),
            store: known.then(Store::default),
            begun: 0,
            ids: Runs::default(),
            processes: Processes::default(),
            asked: WatchStreams::default(),
            headers: Headers::default(),
            sessions: Sessions::default(),
            refusals: rejection::Found::default(),
            clock: HighestSeen::default(),
            named: HighestSeen::default(),
            told: 1,
            called_before: 0,
            fresh: Vec::new(),
            held: Vec::new(),
            kept_bytes: FIXED,
            gathered_bytes: 0,
            enough: options.window,
            unplaced: BTreeMap::new(),
            starts: BTreeMap::new(),
            quiet: BTreeMap::new(),
            ledger: Ledger::new(options.lease_tolerance_ns, options.cluster),
            ambiguities: Vec::new(),
            whole: false,
            cut: false,
            guessed: None,
            interrupted: false,
            broken: None,
            evidence: Vec::new(),
            unjudged: 0,
            skipped: Skipped::default(),
            records: 0,
            locals: 0,
            responses: 0,
            figures: Figures::default(),
        }
    }

    /// Makes a new follower excuse the known deviations of these releases.
    #[must_use]
    pub fn with_releases(mut self, releases: Releases) -> Self {
        if let Some(store) = &mut self.store {
            store.releases = releases.clone();
        }
        Follower { releases, ..self }
    }

    /// Advances the watermark: promises that every record called before `ns` has been pushed. The
    /// watermark must not pass a call in flight until it returns or is recorded as unknown.
    pub fn called_before(&mut self, ns: u64) -> Result<Progress, Contradiction> {
        self.called_before = self.called_before.max(ns);
        if self.held.len() + self.fresh.len() >= self.enough {
            self.settle()
        } else {
            Ok(self.progress())
        }
    }

    /// Checks all complete revisions now, without waiting for a full window.
    pub fn settle(&mut self) -> Result<Progress, Contradiction> {
        if self.broken.is_none() && self.called_before > 0 {
            self.enter(Some(self.called_before))?;
            if self.broken.is_none() && !self.whole {
                self.judge();
            }
            if self.broken.is_none() && self.whole {
                self.defer_to_end();
            }
            self.count_kept();
        }
        Ok(self.progress())
    }

    /// Returns the progress so far.
    pub fn progress(&self) -> Progress {
        Progress {
            revision: self.base().max(self.figures.revisions),
            called_before_ns: self.called_before,
            records: self.records,
            kept: self.held.len() + self.fresh.len(),
            decided: self.broken.is_some(),
        }
    }

    /// Returns the final verdict, if the check ended early.
    pub fn broken(&self) -> Option<&Verdict> {
        self.broken.as_ref()
    }

    /// Returns the records that the verdict refers to, if they are still in memory.
    pub fn evidence(&self) -> &[Record] {
        &self.evidence
    }

    /// Returns the number of responses that were not checked because their revisions were already dropped.
    pub fn unjudged(&self) -> u64 {
        self.unjudged + self.ledger.unjudged
    }

    /// Returns what was not checked in full so far.
    pub fn skipped(&self) -> Skipped {
        let mut skipped = self.skipped.clone();
        skipped.add(Skip::LeaseLiveness, self.ledger.excused.len());
        skipped
    }

    /// Counts responses about revisions that were already dropped.
    fn skip_old(&mut self, count: usize) {
        self.unjudged += count as u64;
        self.skipped.add(Skip::OldRevision, count);
    }

    fn base(&self) -> i64 {
        self.store.as_ref().map_or(0, Store::revision)
    }

    fn flaw(&self, record: &Record, (cause, remedy): Flaw) -> Contradiction {
        let what = display::describe(record);
        Contradiction { place: self.records as usize, id: record.id, what, cause, remedy }
    }

    /// Asserts the invariant.
    fn check_invariants(&self) {
        let base = self.base();
        for Held { record, role } in &self.held {
            let id = record.id;
            assert!(self.ids.contains(id), "record {id} is held but was never read");
            if let Role::Mutator(at) | Role::Observer(at) | Role::Local(at) = role {
                assert!(
                    *at > base,
                    "record {id} at revision {at} is still held after checking up to {base}"
                );
            }
        }
    }

    /// Defers the check to the end of the history, or gives up if too many records are held.
    fn defer_to_end(&mut self) {
        if self.held.len() > self.options.whole {
            let reason = format!(
                "follow mode would have to keep more than {} records, because the history does not give the \
                 initial store or a response has no header; check the complete history instead",
                self.options.whole
            );
            self.end(Some(Verdict::unknown(LINEARIZABILITY, reason, Vec::new())));
        }
        self.wait();
    }

    fn wait(&mut self) {
        let kept = self.held.len();
        self.enough = kept + self.fresh.len() + self.options.window.max(kept);
    }
}

const START_REMEDY: &str = "begin the history with a range over all keys before any other call, or omit \
                     start_revision";

#[cfg(test)]
mod tests;
