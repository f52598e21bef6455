//! The context for checking one watcher's responses, and helpers that build violation messages.

use std::fmt::Write as _;

use super::compactions::Compaction;
use super::revision_times::RevisionTimes;
use crate::cluster_settings::ClusterSettings;
use crate::display;
use crate::history::{EXPIRY_PROCESS, Event, EventType, KeyValue, Record, RecordedFields};
use crate::linearizability::kind_of;
use crate::linearizability::ops::Ops;
use crate::model::{Change, Store};
use crate::streams::Watcher;
use crate::verdict::Violation;

/// The result of the watch checks.
pub(crate) struct Watched {
    /// The violations found. Checking of a watcher stops at its first violation that is not accepted.
    pub(crate) wrong: Vec<Violation>,
    /// The number of watchers and create requests that the liveness check covered.
    pub(crate) due: u64,
}

pub(super) type Found<T = ()> = Result<T, Box<Violation>>;

/// A watcher, and the evidence that its responses are checked against.
pub(super) struct WatcherCheck<'a, 'b> {
    pub(super) watcher: &'b Watcher<'a>,
    pub(super) ops: &'b Ops<'a>,
    pub(super) store: &'b Store,
    pub(super) compactions: &'b [Compaction<'a>],
    pub(super) reach: &'b RevisionTimes,
    /// The indeterminate writes that were assigned a revision, as `(revision, operation index)`.
    pub(super) placed: &'b [(i64, u32)],
    pub(super) recorded: RecordedFields,
    pub(super) settings: &'b ClusterSettings,
}

/// How far a watcher's responses have been checked.
#[derive(Clone, Copy)]
pub(super) struct Position {
    /// The revision up to which every change was either delivered or not watched.
    pub(super) done: i64,
    /// Whether the last response was a fragment whose continuation has not arrived.
    pub(super) open: bool,
}

impl WatcherCheck<'_, '_> {
    pub(super) fn wrong<T>(
        &self,
        checker: &'static str,
        revision: i64,
        what: String,
        at: &Record,
    ) -> Found<T> {
        self.wrong_with(checker, revision, what, &[at])
    }

    /// Reports a violation with the records `at` as evidence, and adds the write that produced `revision`.
    pub(super) fn wrong_with<T>(
        &self,
        checker: &'static str,
        revision: i64,
        what: String,
        at: &[&Record],
    ) -> Found<T> {
        let mut what = what;
        let mut evidence: Vec<u64> = at.iter().map(|record| record.id).collect();
        evidence.push(self.watcher.create.id);
        if let Some(writer) = self.ops.mutator(revision) {
            let writer = self.ops.record(writer);
            let when = match (writer.return_ns, at.first()) {
                (Some(done), Some(told)) if done <= told.call_ns => {
                    format!(", acknowledged {} earlier", display::duration(told.call_ns - done))
                }
                _ => String::new(),
            };
            let _ =
                write!(what, "; {} produced revision {revision}{when}", display::describe(writer));
            evidence.push(writer.id);
        } else if let Some((_, guess)) = self.placed.iter().find(|placed| placed.0 == revision) {
            let guess = self.ops.record(*guess);
            let who = display::describe(guess);
            let _ = write!(
                what,
                "; in the order the checker inferred, {who} (outcome unknown) produced revision {revision}"
            );
            if guess.process != EXPIRY_PROCESS {
                evidence.push(guess.id);
            }
        }
        evidence.dedup();
        self.broken(checker, revision, what, evidence, at[0])
    }

    /// Reports a violation with exactly the given evidence. `at` supplies the timestamp in the message.
    pub(super) fn broken<T>(
        &self,
        checker: &'static str,
        revision: i64,
        what: String,
        evidence: Vec<u64>,
        at: &Record,
    ) -> Found<T> {
        let when = match at.request.op() {
            op if op.is_watch() => format!("at {} ", display::time(at.call_ns)),
            _ => String::new(),
        };
        let reason = format!("{}: {when}{what}", display::describe(self.watcher.create));
        Err(Box::new(Violation {
            checker,
            anomaly: None,
            reason,
            evidence,
            revision: Some(revision),
        }))
    }

    /// Clears a violation that the caller accepts.
    #[inline]
    pub(super) fn unless_accepted(&self, found: Found) -> Found {
        match (found, self.ops.accepted) {
            (Err(violation), Some(accepted)) if accepted.accepts(&violation) => Ok(()),
            (found, _) => found,
        }
    }

    /// Returns whether `revision` may have been compacted by the time of `record`.
    pub(super) fn forgotten(&self, revision: i64, record: &Record) -> bool {
        self.compactions.iter().any(|compaction| {
            compaction.revision > revision && compaction.record.call_ns <= record.call_ns
        })
    }

    /// Returns whether a change matches the watcher's range and filters.
    pub(super) fn wants(&self, change: &Change<'_>) -> bool {
        self.watcher.wants(change.key, kind_of(change))
    }

    /// Returns the first watched change with a revision in `(after, up_to]`.
    pub(super) fn first_missing(&self, after: i64, up_to: i64) -> Option<(i64, Change<'_>)> {
        let wants = |change: &Change<'_>| self.watcher.wants(change.key, kind_of(change));
        let first = after.max(self.store.floor()).saturating_add(1);
        let mut revisions = first..=up_to.min(self.store.revision());
        revisions.find_map(|revision| {
            self.store.changes(revision).find(wants).map(|change| (revision, change))
        })
    }
}

/// Formats an event without its revision: `put /a=v7`.
pub(super) fn shown(event: &Event) -> String {
    match event.kind {
        EventType::Put => {
            format!("put {}={}", display::short(&event.kv.key), display::short(&event.kv.value))
        }
        EventType::Delete => format!("delete {}", display::short(&event.kv.key)),
    }
}

/// Describes the first field in which two key-value pairs differ.
pub(super) fn difference(expected: &KeyValue, got: &KeyValue) -> Option<String> {
    let number = |field: &str, expected: i64, got: i64| {
        (expected != got).then(|| format!("{field} {got}, expected {expected}"))
    };
    if expected.key != got.key {
        return Some(format!(
            "key {}, expected {}",
            display::short(&got.key),
            display::short(&expected.key)
        ));
    }
    if expected.value != got.value {
        return Some(format!(
            "value {}, expected {}",
            display::short(&got.value),
            display::short(&expected.value)
        ));
    }
    number("create_revision", expected.create_revision, got.create_revision)
        .or_else(|| number("mod_revision", expected.mod_revision, got.mod_revision))
        .or_else(|| number("version", expected.version, got.version))
        .or_else(|| number("lease", expected.lease, got.lease))
}

/// Formats when the first record arrived relative to the second: `12 ms after`.
pub(super) fn since(at: &[&Record]) -> String {
    match at {
        [record, earlier, ..] => display::since(record, earlier),
        _ => "after".to_owned(),
    }
}
