//! The pump of the watch hub: brings unsynced watchers up to date, and tells of progress.

use std::sync::Arc;

use super::{Fatal, Handle};
use crate::platform::reading;

/// Works as long as the member.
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
                shared.hub.lock().expect("no holder panics").progress_round();
            }
            () = shared.hub_work.notified() => {
                if serve(&node).await? {
                    // The rest waits for what is due now.
                    node.wake_hub();
                }
            }
        }
    }
}

/// Gives some watchers the next of what they missed; whether there is more to do at once.
async fn serve(node: &Handle) -> Result<bool, Fatal> {
    let (mut missing, store) = {
        let mut hub = node.hub().lock().expect("no holder panics");
        let store = node.store();
        (hub.turn(store.compact_revision()), store)
    };
    while !missing.is_empty() {
        let (disk, from) = (&node.platform().disk, Arc::clone(&store));
        let found;
        (found, missing) = reading(disk, move || (missing.read(&from), missing)).await;
        match found {
            Ok(found) => node.hub().lock().expect("no holder panics").found(found),
            // These watchers are still behind, and have another turn after the repair.
            Err(error) => return node.shared().mended(error.into()).await.map(|()| true),
        }
    }
    Ok(node.hub().lock().expect("no holder panics").needs_sync())
}
