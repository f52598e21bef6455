//! The result of a replay: a linearization, or the contradiction at the highest revision reached.

use std::collections::BTreeMap;

use crate::linearizability::follow_support::PossibleWriters;
use crate::linearizability::follow_support::ambiguity::{AmbiguousRevision, Settled};
use crate::model::{Mismatch, Span, Store};

/// The linearization that a replay found.
#[derive(Debug)]
pub(crate) struct Placement {
    /// The store after the replay, including all past revisions.
    pub(crate) store: Store,
    /// The indeterminate writes that took effect, as (revision, index in `records`).
    pub(crate) placed: Vec<(i64, u32)>,
    /// In follow mode: the writes that could have produced each unclaimed revision.
    pub(crate) writers: PossibleWriters,
    pub(crate) steps: u64,
    /// The revision at which the replay started.
    pub(super) base: i64,
}

impl Placement {
    /// Determines which writes definitely took effect up to revision `firm`, given the ambiguous
    /// revisions of earlier windows.
    pub(crate) fn settled(&self, ambiguities: &[AmbiguousRevision], firm: i64) -> Settled {
        let mut put: BTreeMap<i64, i64> = BTreeMap::new();
        for revision in self.base + 1..=firm.min(self.store.revision()) {
            for change in self.store.changes(revision).filter(|change| change.now.lease != 0) {
                put.insert(change.now.lease, revision);
            }
        }
        let alive = |lease, after| put.get(&lease).is_some_and(|revision| *revision > after);
        let attributions = self.writers.attributions.iter();
        let attributions =
            attributions.take_while(|attribution| attribution.ambiguity.revision <= firm).cloned();
        Settled::new(ambiguities, attributions, alive)
    }
}

/// The contradiction at the highest revision that the replay reached.
#[derive(Clone, Debug)]
pub(crate) struct ReplayFailure {
    pub(crate) revision: i64,
    pub(crate) cause: Cause,
    /// The revision and record index of the last write to the mismatched key, if known.
    pub(crate) writer: Option<(i64, u32)>,
    /// Whether the search had assigned revisions to indeterminate writes before the contradiction.
    pub(crate) guessed: bool,
    /// The bytes used by the choice points, if the memory limit was exceeded.
    pub(crate) held: Option<u64>,
    /// Whether the search stopped because another check had failed.
    pub(crate) is_abandoned: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum Cause {
    /// The response of this operation differs from the model's.
    Answer(u32, Box<Mismatch>),
    /// This write was acknowledged with the revision, but changes nothing in the model.
    Nothing(u32),
    /// No write can have produced the revision.
    NoWriter,
    /// The budget ran out before any contradiction was found.
    Open,
    /// A watch event contradicts the write. Holds the id of the event's record.
    Event(Box<Mismatch>, u64),
}

/// How a replay ended. The failure variants return the store in its initial state.
#[derive(Debug)]
pub(crate) enum Ending {
    Placed(Placement),
    Refuted(ReplayFailure, u64, Store),
    /// The budget ran out.
    Exhausted(ReplayFailure, u64, Store),
}

pub(super) struct Contradiction {
    pub(super) cause: Cause,
    pub(super) spans: Vec<Span>,
    /// The contradiction depends on the state of `spans` at this revision.
    pub(super) at: i64,
}
