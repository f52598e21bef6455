//! The state of one watcher: its creation request and the next revision to send.

use super::message::WatchRequest;
use super::shared::SharedEvent;
use crate::mvcc::EventKind;
use crate::planted;

#[derive(Debug)]
pub(crate) struct Watcher {
    /// A hub-wide serial number, which distinguishes watchers that reuse a watch id.
    pub(crate) number: u64,
    pub(crate) request: WatchRequest,
    /// The next revision to queue. All earlier ones have been queued.
    pub(crate) next: i64,
    /// Whether the watcher is caught up and receives each revision as it is applied.
    pub(crate) synced: bool,
    /// Whether no events were queued since the last periodic progress round.
    pub(crate) quiet: bool,
}

impl Watcher {
    /// Applies the watcher's filters and `prev_kv` option to an event. Returns `None` if the event is filtered out.
    pub(crate) fn filter(&self, event: &SharedEvent) -> Option<SharedEvent> {
        let unwanted = match event.kind() {
            EventKind::Put => self.request.no_put,
            EventKind::Delete => self.request.no_delete,
        };
        let with_previous = self.request.prev_kv;
        let with_previous = if planted!("delete_without_prev_kv") {
            with_previous && event.kind() != EventKind::Delete
        } else {
            with_previous
        };
        (!unwanted).then(|| if with_previous { event.clone() } else { event.without_previous() })
    }

    /// Returns whether a progress notification at `revision` is allowed: the watcher is synced and has started.
    ///
    /// # Source
    /// etcd #20221: a watcher that starts in the future must not see a revision before its start.
    pub(crate) fn may_progress(&self, revision: i64) -> bool {
        let is_synced = self.synced;
        let is_synced = if planted!("progress_to_unsynced_watcher") { true } else { is_synced };
        let has_started = self.request.start_revision <= revision;
        let has_started = if planted!("progress_before_start") { true } else { has_started };
        is_synced && has_started
    }
}
