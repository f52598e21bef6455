//! Defragmentation: returns the unused space in the state file to the file system.
//!
//! The segment backend shrinks in place, in steps that run concurrently with the applier. A redb store, or a store that
//! is migrating to redb, is rewritten into a new file, and no entries are applied meanwhile.

use std::sync::Arc;
use std::time::Instant;

use crate::mvcc::DefragState;
use crate::node::event::Defragmented;
use crate::node::handle::Shared;
use crate::node::storage::store_scheduler::remove_compacted;
use crate::node::{Fatal, storage::snapshot};
use crate::probe;

/// The time and the file size at the start of a defragmentation.
struct Begun {
    at: Instant,
    size: u64,
}

impl Begun {
    fn now(shared: &Shared) -> Begun {
        Begun { at: shared.platform.clock.now(), size: shared.store().size() }
    }

    /// Logs the result and records the duration.
    fn end(&self, shared: &Shared, how: &str) {
        shared.metrics.defragmentations.took(shared.platform.clock.now() - self.at);
        probe!("state defragmented");
        let (before, after) = (self.size, shared.store().size());
        tracing::info!(before, after, how, "defragmented the state file");
    }
}

fn give_up(error: &str) {
    probe!("state not defragmented");
    tracing::warn!(error, "failed to defragment the state file");
}

/// An in-place defragmentation in progress, and its caller.
pub(crate) struct InPlace {
    pub(crate) shrinking: DefragState,
    begun: Begun,
    reply: Defragmented,
}

impl InPlace {
    pub(crate) fn begin(shared: &Shared, reply: Defragmented) -> InPlace {
        InPlace { shrinking: shared.store().shrinking(), begun: Begun::now(shared), reply }
    }

    /// Records the progress of a step. Replies and returns `None` when done. Stops waiting for readers once the caller
    /// has disconnected.
    pub(crate) fn after(self, shared: &Shared, shrinking: DefragState) -> Option<InPlace> {
        if shrinking.waits() && self.reply.is_closed() {
            give_up(
                "a long-running read pins the space and the caller has disconnected: retry after the read",
            );
            return None;
        }
        let DefragState::Done { had_room } = shrinking else {
            return Some(InPlace { shrinking, ..self });
        };
        if had_room {
            self.begun.end(shared, "in place");
        } else {
            give_up("not enough disk space to copy a segment: free some space");
        }
        let _ = self.reply.send(Ok(had_room));
        None
    }
}

/// Rewrites the store into a new file. Returns `false` if the disk lacks the space.
///
/// # Errors
/// When storage fails.
pub(crate) async fn rewrite(shared: &Arc<Shared>) -> Result<bool, Fatal> {
    let Shared { platform, identity, config, .. } = &**shared;
    remove_compacted(shared).await?;
    let begun = Begun::now(shared);
    let (_, chunks, read) = snapshot::read(shared, false).await?;
    let written = snapshot::write(platform, *identity, config.limits.store, chunks, true);
    let (read, written) = tokio::join!(read, written);
    read?;
    let store = match written {
        Err(Fatal::Store(error)) if error.is_of_snapshot() => {
            give_up(&error.to_string());
            return Ok(false);
        }
        written => written?,
    };
    snapshot::install(shared, store).await?;
    begun.end(shared, "into a new file");
    Ok(true)
}
