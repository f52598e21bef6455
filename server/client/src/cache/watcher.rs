//! Watches that a cache serves. A watcher is a position in the cache's history, so it has no queue of its own.

use super::Cache;
use crate::{Error, Event, KeyRange, Listing};

/// The events of one or more whole revisions, in order. Each has its `prev_kv`.
#[derive(Clone, Debug, PartialEq)]
pub struct Batch {
    /// The events.
    pub events: Vec<Event>,
    /// The revision up to which the watcher has now seen all events.
    pub revision: i64,
}

/// A watch on a cache.
pub struct Watcher {
    cache: Cache,
    range: KeyRange,
    next: i64,
    generation: u64,
}

impl Cache {
    /// Watches `range` from revision `start` on, or from the cache's next change if `start` is 0.
    ///
    /// # Errors
    /// [`Error::Compacted`] if `start` is older than the cache's history, or than its last reconnection.
    pub fn watch(&self, range: KeyRange, start: i64) -> Result<Watcher, Error> {
        let store = self.usable(&range)?;
        let next = if start == 0 { store.header.revision + 1 } else { start };
        if next < store.complete_from.max(store.verified_from) {
            return Err(Error::Compacted);
        }
        Ok(Watcher { cache: self.clone(), range, next, generation: store.generation })
    }

    /// Returns the cached keys of `range`, and a watcher of all later changes.
    pub fn list_and_watch(&self, range: KeyRange) -> Result<(Listing, Watcher), Error> {
        let store = self.usable(&range)?;
        let listing = Listing {
            value: store.range(&range).cloned().collect(),
            revision: store.header.revision,
        };
        let watcher = Watcher {
            cache: self.clone(),
            range,
            next: listing.revision + 1,
            generation: store.generation,
        };
        Ok((listing, watcher))
    }
}

impl Watcher {
    /// Waits for the next events. Cancelling the call loses none.
    ///
    /// # Errors
    /// [`Error::Compacted`] if the watcher has fallen behind the cache's history, or the cache had to list again.
    pub async fn next(&mut self) -> Result<Batch, Error> {
        let mut changes = self.cache.changes();
        loop {
            if let Some(batch) = self.try_next()? {
                return Ok(batch);
            }
            changes.changed().await.expect("the cache holds the sender");
        }
    }

    /// Like [`Watcher::next`], but returns `None` instead of waiting.
    pub fn try_next(&mut self) -> Result<Option<Batch>, Error> {
        let store = self.cache.shared.store();
        if store.generation != self.generation {
            return Err(store.unusable.clone().unwrap_or(Error::Compacted));
        }
        let batch = store.batch(&self.range, self.next)?;
        self.next = self.next.max(batch.revision + 1);
        Ok((!batch.events.is_empty()).then_some(batch))
    }

    /// Returns the revision from which this watcher continues.
    pub fn next_revision(&self) -> i64 {
        self.next
    }
}
