//! An informer: turns a cache into a stream of additions, updates and deletions that never breaks off.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use crate::{Cache, Error, EventType, KeyValue, Watcher};

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The key is new to the informer.
    Added(KeyValue),
    /// The key has changed.
    Updated {
        /// The key as it was last reported.
        old: KeyValue,
        /// The key as it is now.
        new: KeyValue,
    },
    /// The key was deleted. Holds the key as it was last reported.
    Deleted(KeyValue),
}

impl Change {
    /// Returns the key that has changed.
    pub fn key(&self) -> &Bytes {
        let (Change::Added(kv) | Change::Updated { new: kv, .. } | Change::Deleted(kv)) = self;
        &kv.key
    }
}

/// Reports every key of a cache as added, and then each change.
///
/// If events were missed, as after a compaction, the informer reports the difference to the current state. So a
/// consumer may skip intermediate values, but always ends up with the latest ones.
pub struct Informer {
    cache: Cache,
    watcher: Option<Watcher>,
    /// The keys as they are after all changes in `pending`. They share their memory with the cache.
    known: BTreeMap<Bytes, KeyValue>,
    /// The changes of one batch or one list.
    pending: VecDeque<Change>,
}

impl Informer {
    /// Creates an informer for all keys of `cache`.
    pub fn new(cache: &Cache) -> Informer {
        Informer {
            cache: cache.clone(),
            watcher: None,
            known: BTreeMap::new(),
            pending: VecDeque::new(),
        }
    }

    /// Waits for the next change. Cancelling the call loses none.
    ///
    /// # Errors
    /// As [`Cache::ready`]. The informer stays usable.
    pub async fn next(&mut self) -> Result<Change, Error> {
        loop {
            if let Some(change) = self.pending.pop_front() {
                return Ok(change);
            }
            let Some(watcher) = &mut self.watcher else {
                self.cache.ready().await?;
                if let Ok((listing, watcher)) =
                    self.cache.list_and_watch(self.cache.range().clone())
                {
                    self.watcher = Some(watcher);
                    self.replace(listing.value);
                }
                continue;
            };
            let Ok(batch) = watcher.next().await else {
                self.watcher = None;
                continue;
            };
            for event in batch.events {
                match (event.r#type(), event.kv) {
                    (EventType::Put, Some(kv)) => self.put(kv),
                    (EventType::Delete, Some(kv)) => {
                        self.pending.extend(self.known.remove(&kv.key).map(Change::Deleted));
                    }
                    (_, None) => {}
                }
            }
        }
    }

    fn put(&mut self, new: KeyValue) {
        match self.known.insert(new.key.clone(), new.clone()) {
            None => self.pending.push_back(Change::Added(new)),
            Some(old) if old != new => self.pending.push_back(Change::Updated { old, new }),
            Some(_) => {}
        }
    }

    /// Reports the difference to `current`, which is sorted by key.
    fn replace(&mut self, current: Vec<KeyValue>) {
        let is_gone =
            |key: &Bytes, _: &mut KeyValue| current.binary_search_by(|kv| kv.key.cmp(key)).is_err();
        self.pending.extend(self.known.extract_if(.., is_gone).map(|(_, kv)| Change::Deleted(kv)));
        for kv in current {
            self.put(kv);
        }
    }
}
