//! Counts what the checker skipped or approximated, so that `legal` claims no more than was checked.

use mettle_excuses::Uses;
use serde::{Serialize, Serializer};

use crate::verdict::Report;

/// A report, and what it does not cover.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Examination {
    /// The verdicts.
    pub report: Report,
    /// What was not checked in full.
    pub skipped: Skipped,
}

impl Examination {
    /// Combines a report with what it does not cover.
    pub fn new(report: Report, skipped: Skipped) -> Self {
        Examination { report, skipped }
    }
}

/// A reason why something was not checked in full.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Skip {
    InferredStart,
    OutsideEpochs,
    OldRevision,
    UnseenRevision,
    OmittedField,
    TieAtLimit,
    Session,
    ErrorCause,
    ErrorState,
    LeaseQuery,
    LeaseSearch,
    UnrecordedGrant,
    LeaseLiveness,
    WatchLiveness,
    DrainOrder,
    UnreadWrite,
    AmbiguousWriter,
}

/// The stable name of each [`Skip`], in order, and a description of what it counts.
const TEXTS: [(&str, &str); Skip::AmbiguousWriter as usize + 1] = [
    ("inferred_start", "the initial keys and leases, which were inferred"),
    ("outside_epochs", "successful operations between epochs, or at a member outside of one"),
    ("old_revision", "responses about revisions whose contents are not known"),
    ("unseen_revision", "headers with a revision whose write no response shows"),
    ("omitted_field", "fields that were not recorded, such as those of a header"),
    ("tie_at_limit", "keys that tie at the limit of a sorted range"),
    ("session", "monotonic revisions of serializable reads without a connection"),
    ("error_cause", "errors caused by load, limits, auth, alarms or the network"),
    (
        "error_state",
        "the exact state behind errors that concurrent requests or either branch may explain",
    ),
    ("lease_query", "whether TTL queries and lease lists are current and complete"),
    ("lease_search", "leases with too many possible orders to search"),
    ("unrecorded_grant", "the lifetime of leases without a recorded grant or TTL"),
    ("lease_liveness", "whether leases with unknown grants or renewals expire in time"),
    ("watch_liveness", "final delivery to open watchers without a fault-free period"),
    ("drain_order", "the order of the elements within a drain"),
    ("unread_write", "acknowledged writes whose loss no later read would have shown"),
    ("ambiguous_writer", "which write or expiry made a revision, where several fit"),
];

/// What was not checked in full. Serializes as a map from a stable name to a count.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Skipped([u64; TEXTS.len()], Uses);

impl Skipped {
    /// Counts the drains of a queue, each of which is checked as concurrent dequeues.
    pub fn of_drains(count: usize) -> Self {
        let mut skipped = Skipped::default();
        skipped.add(Skip::DrainOrder, count);
        skipped
    }

    /// Adds acknowledged writes whose loss no later read would have shown.
    #[must_use]
    pub fn with_unread_writes(mut self, count: usize) -> Self {
        self.add(Skip::UnreadWrite, count);
        self
    }

    /// Returns each name with its count, which is never 0.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        TEXTS.iter().map(|it| it.0).zip(self.0).filter(|it| it.1 > 0)
    }

    /// Returns each count in words that can follow "not checked:".
    pub fn lines(&self) -> impl Iterator<Item = String> {
        TEXTS
            .iter()
            .zip(self.0)
            .filter(|it| it.1 > 0)
            .map(|((_, text), count)| format!("{text} ({count})"))
    }

    /// Returns the name of each excuse that accepted a response, with the number of its uses.
    pub fn excuses(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.1.counts()
    }

    pub(crate) fn uses(&mut self) -> &mut Uses {
        &mut self.1
    }

    #[inline]
    pub(crate) fn add(&mut self, skip: Skip, count: usize) {
        self.0[skip as usize] += count as u64;
    }

    pub(crate) fn merge(&mut self, other: &Skipped) {
        for (sum, count) in self.0.iter_mut().zip(other.0) {
            *sum += count;
        }
        self.1.merge(&other.1);
    }
}

impl Serialize for Skipped {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_map(self.counts())
    }
}
