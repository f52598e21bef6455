//! The watch sync task: catches up unsynced watchers and sends periodic progress notifications.

use std::sync::Arc;

use super::{Fatal, Handle};
use crate::platform::reading;

/// Runs the watch sync task until the member stops.
///
/// # Errors
/// When storage fails.
pub async fn run(node: Handle) -> Result<(), Fatal> {
    let shared = node.shared().clone();
    let clock = shared.platform.clock.clone();
    let interval = shared.config.watch_progress_interval;
    let mut progress_at = clock.now() + interval;
    loop {
        let timer = clock.sleep_until(progress_at);
        tokio::select! {
            biased;
            () = timer => {
                progress_at = clock.now() + interval;
                shared.hub.lock().expect("lock poisoned").progress_round();
            }
            () = shared.hub_work.notified() => {
                if serve(&node).await? {
                    // Requeue the remaining work, so that a due progress notification goes first.
                    node.wake_hub();
                }
            }
        }
    }
}

/// Sends the next batch of missed events to some unsynced watchers. Returns whether more work is ready.
async fn serve(node: &Handle) -> Result<bool, Fatal> {
    let (mut missing, store) = {
        let mut hub = node.hub().lock().expect("lock poisoned");
        let store = node.store();
        (hub.turn(store.compact_revision(), store.cluster().revision_gap()), store)
    };
    while !missing.is_empty() {
        let (disk, from) = (&node.platform().disk, Arc::clone(&store));
        let found;
        (found, missing) = reading(disk, move || (missing.read(&from), missing)).await;
        match found {
            Ok(found) => node.hub().lock().expect("lock poisoned").found(found),
            // These watchers stay unsynced, and are retried after the repair.
            Err(error) => return node.shared().mended(error.into()).await.map(|()| true),
        }
    }
    Ok(node.hub().lock().expect("lock poisoned").needs_sync())
}
