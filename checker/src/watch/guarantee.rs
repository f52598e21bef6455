//! Defines a watch guarantee, the check functions (hooks) that it can register, and their arguments.

use super::context::{Found, WatcherCheck};
use crate::display;
use crate::history::{Event, Record};
use crate::model::Change;
use crate::streams::Arrival;
use crate::verdict::Guarantee;

/// A check of one response, with its fragments grouped together.
pub(super) type AtResponse = fn(&WatcherCheck<'_, '_>, &Group<'_, '_>) -> Found;

/// A check of one event, called in arrival order.
pub(super) type AtEvent = fn(&WatcherCheck<'_, '_>, &ReceivedEvent<'_, '_>) -> Found;

/// A check that compares an event with the corresponding change in the replayed store.
pub(super) type AtChange = fn(&WatcherCheck<'_, '_>, &EventWithChange<'_>) -> Found;

/// A watch guarantee and its check hooks. A guarantee without hooks is checked by direct calls instead.
#[derive(Clone, Copy)]
pub(crate) struct WatchGuarantee {
    pub(crate) guarantee: Guarantee,
    /// Runs on each response that has events, with its fragments grouped together.
    pub(super) response: Option<AtResponse>,
    /// Runs on each event, in arrival order.
    pub(super) event: Option<AtEvent>,
    /// Runs on each event together with the corresponding change in the replayed store.
    pub(super) change: Option<AtChange>,
}

impl WatchGuarantee {
    /// Creates a guarantee without hooks.
    pub(super) const fn of(guarantee: Guarantee) -> Self {
        WatchGuarantee { guarantee, response: None, event: None, change: None }
    }
}

/// A response with events, as a list of its fragments (just one if it was not split).
pub(super) struct Group<'a, 'b> {
    pub(super) parts: &'b [Arrival<'a>],
    /// Whether this is the watcher's last response.
    pub(super) last: bool,
}

/// A received event, with a summary of what the watcher had received before it.
pub(super) struct ReceivedEvent<'a, 'b> {
    pub(super) event: &'a Event,
    pub(super) record: &'a Record,
    /// The index of the event in its response.
    pub(super) place: usize,
    /// The store revision in the response's header.
    pub(super) store: i64,
    /// The highest revision among the earlier events.
    pub(super) last: i64,
    /// The record of the first event of revision `last`.
    pub(super) last_record: Option<&'a Record>,
    /// The number of events so far, including this one, with the same key, type and revision.
    pub(super) times: usize,
    /// The highest revision of any earlier progress notification.
    pub(super) noticed: i64,
    pub(super) notice: Option<&'b Record>,
}

/// A received event, paired with the corresponding change in the replayed store.
pub(super) struct EventWithChange<'b> {
    pub(super) event: &'b Event,
    pub(super) record: &'b Record,
    pub(super) change: &'b Change<'b>,
}

/// A watched change that had not been delivered when a later event or progress notification arrived.
pub(super) struct MissingChange<'b> {
    pub(super) revision: i64,
    pub(super) change: Change<'b>,
    /// The revision up to which all changes had been delivered.
    pub(super) done: i64,
    /// The revision up to which all changes should have been delivered.
    pub(super) up_to: i64,
    /// The response that revealed the gap.
    pub(super) record: &'b Record,
    /// Whether that response was a progress notification.
    pub(super) notice: bool,
}

impl MissingChange<'_> {
    /// Returns the violation message: `came`, which describes the response that revealed the gap, then the change.
    pub(super) fn after(&self, came: &str) -> String {
        let kind = if self.change.now.is_deletion() { "deletion" } else { "put" };
        format!(
            "{came}, but the {kind} of {} at revision {} had not been delivered",
            display::short(self.change.key),
            self.revision
        )
    }
}
