//! A defragmentation: the state's file is to take no more space than it needs.
//!
//! Segments shrink in place, step by step beside the applier. A state in redb is written into a new file, and so is one
//! that is to move there; nothing is applied meanwhile.

use std::sync::Arc;
use std::time::Instant;

use super::event::Defragmented;
use super::handle::Shared;
use super::storing::remove_compacted;
use super::{Fatal, snapshot};
use crate::mvcc::Shrinking;
use crate::probe;

/// How things stood when a defragmentation began.
struct Begun {
    at: Instant,
    size: u64,
}

impl Begun {
    fn now(shared: &Shared) -> Begun {
        Begun { at: shared.platform.clock.now(), size: shared.store().size() }
    }

    /// Says what was done.
    fn end(&self, shared: &Shared, how: &str) {
        shared.metrics.defragmentations.took(shared.platform.clock.now() - self.at);
        probe!("state defragmented");
        let (before, after) = (self.size, shared.store().size());
        tracing::info!(before, after, how, "the state is defragmented");
    }
}

fn give_up(error: &str) {
    probe!("state not defragmented");
    tracing::warn!(error, "the state is not defragmented");
}

/// One in place, and who waits for it.
pub(super) struct InPlace {
    pub(super) shrinking: Shrinking,
    begun: Begun,
    reply: Defragmented,
}

impl InPlace {
    pub(super) fn begin(shared: &Shared, reply: Defragmented) -> InPlace {
        InPlace { shrinking: shared.store().shrinking(), begun: Begun::now(shared), reply }
    }

    /// A step has come so far. Answers if that is the end. Readers are not waited for longer than the caller waits.
    pub(super) fn after(self, shared: &Shared, shrinking: Shrinking) -> Option<InPlace> {
        if shrinking.waits() && self.reply.is_closed() {
            give_up(
                "a long read keeps the space, and the caller is gone: ask again after that read",
            );
            return None;
        }
        let Shrinking::Done { had_room } = shrinking else {
            return Some(InPlace { shrinking, ..self });
        };
        if had_room {
            self.begun.end(shared, "in place");
        } else {
            give_up("the disk has no room for a copy of a segment: free some space on it");
        }
        let _ = self.reply.send(Ok(had_room));
        None
    }
}

/// Writes the state into a new file. False when the disk has no space for it.
///
/// # Errors
/// When storage fails.
pub(super) async fn write_anew(shared: &Arc<Shared>) -> Result<bool, Fatal> {
    let Shared { platform, identity, config, .. } = &**shared;
    remove_compacted(shared).await?;
    let begun = Begun::now(shared);
    let (_, chunks, read) = snapshot::read(shared).await?;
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
