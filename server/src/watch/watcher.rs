//! A watcher: the request that made it, and the next revision to be told.

use super::message::WatchRequest;
use super::shared::SharedEvent;
use crate::mvcc::EventKind;
use crate::planted;

#[derive(Debug)]
pub(crate) struct Watcher {
    /// Counts the watchers ever made.
    pub(crate) number: u64,
    pub(crate) request: WatchRequest,
    /// Everything before this revision was queued, nothing from it on.
    pub(crate) next: i64,
    /// Given each revision as it comes.
    pub(crate) synced: bool,
    /// Nothing was queued since the last round of periodic progress.
    pub(crate) quiet: bool,
}

impl Watcher {
    /// What of an event the watcher is told.
    pub(crate) fn filter(&self, event: &SharedEvent) -> Option<SharedEvent> {
        let unwanted = match event.kind() {
            EventKind::Put => self.request.no_put,
            EventKind::Delete => self.request.no_delete,
        };
        let is_left_out = planted!("M37") && event.kind() == EventKind::Delete;
        let with_previous = self.request.prev_kv && !is_left_out;
        (!unwanted).then(|| if with_previous { event.clone() } else { event.without_previous() })
    }

    /// Whether progress at the hub's `revision` would be true, and not ahead of the watcher's
    /// start.
    ///
    /// # Source
    /// etcd #20221: a watcher that starts in the future is told of no revision before its start.
    pub(crate) fn may_progress(&self, revision: i64) -> bool {
        let (forgets_lag, forgets_start) = (planted!("M24"), planted!("R14"));
        (self.synced || forgets_lag) && (self.request.start_revision <= revision || forgets_start)
    }
}
