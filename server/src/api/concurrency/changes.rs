//! An in-process watch stream, used by the Lock and Election services to wait for key changes.

use std::sync::Arc;

use mettle_core::command::KeyRange;
use mettle_core::node::Handle;
use mettle_core::watch::{SharedEvent, StreamId, WatchBody, WatchRequest};
use tokio::sync::Notify;

use super::QueueView;
use crate::api::Refusal;

/// A watch stream registered with the member's watch hub. It is closed when dropped.
pub(super) struct Changes {
    node: Handle,
    stream: StreamId,
    woken: Arc<Notify>,
}

impl Changes {
    /// Watches `ranges` for changes after `revision`: for deletions, and for puts too if `with_puts`.
    pub(super) fn after(
        node: &Handle,
        revision: i64,
        ranges: &[KeyRange],
        with_puts: bool,
    ) -> Changes {
        let woken = Arc::new(Notify::new());
        let wake = Arc::clone(&woken);
        let mut hub = node.hub().lock().expect("lock poisoned");
        let stream = hub.open(Box::new(move || wake.notify_one()));
        for range in ranges {
            let request = WatchRequest {
                range: range.clone(),
                start_revision: revision + 1,
                watch_id: 0,
                progress_notify: false,
                no_put: !with_puts,
                no_delete: false,
                prev_kv: false,
                fragment: false,
            };
            hub.create(stream, request);
        }
        Changes { node: node.clone(), stream, woken }
    }

    /// Waits for the next events. Returns `None` if a compaction cancelled a watcher; the caller must then read again.
    pub(super) async fn next(
        &mut self,
        queue: &mut QueueView,
    ) -> Result<Option<Vec<SharedEvent>>, Refusal> {
        loop {
            let queued = self.queued();
            queue.confirm(&self.node)?;
            match queued {
                Some(WatchBody::Events { events, .. }) => return Ok(Some(events)),
                Some(WatchBody::Created | WatchBody::Progress) => {}
                Some(_) => return Ok(None),
                None => self.woken.notified().await,
            }
        }
    }

    fn queued(&self) -> Option<WatchBody> {
        let mut hub = self.node.hub().lock().expect("lock poisoned");
        let response = hub.next(self.stream);
        if hub.is_behind(self.stream) {
            self.node.wake_hub();
        }
        response.map(|response| response.body)
    }
}

impl Drop for Changes {
    fn drop(&mut self) {
        // A second panic would abort the process, and hide the one that poisoned the lock.
        if let Ok(mut hub) = self.node.hub().lock() {
            hub.close(self.stream);
        }
    }
}
