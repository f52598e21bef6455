//! The cached keys and their recent changes. This module does no I/O.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use mettle_api::etcdserverpb::ResponseHeader;

use super::continuity::Connection;
use super::{Batch, CacheOptions};
use crate::kv::size;
use crate::{Error, Event, EventType, KeyRange, KeyValue, Listing};

/// A batch ends with the revision that reaches this size, in bytes.
const BATCH_BYTES: usize = 1 << 20;

/// A simulated run is too small to reach [`BATCH_BYTES`], so it may lower it.
fn batch_bytes() -> usize {
    static DRAWN: std::sync::OnceLock<Option<u64>> = std::sync::OnceLock::new();
    if cfg!(madsim) {
        mettle_platform::hook::threshold(&DRAWN, "BATCH_BYTES", 64, BATCH_BYTES)
    } else {
        BATCH_BYTES
    }
}

/// What the cache receives from the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Link {
    Down,
    /// The member's progress notifications can overtake events, and are ignored.
    Events,
    EventsAndProgress,
}

/// The events of one revision.
struct Revision {
    number: i64,
    events: Vec<Event>,
    bytes: usize,
}

pub(super) struct Store {
    options: CacheOptions,
    /// Why the cache cannot be read, if so.
    pub(super) unusable: Option<Error>,
    pub(super) link: Link,
    /// The revision up to which `kvs` is current, and the ids of the watched member.
    pub(super) header: ResponseHeader,
    /// Number of lists so far. A watcher cannot continue across a list.
    pub(super) generation: u64,
    /// Number of times that the cluster turned out to have another history.
    pub(super) restores: u64,
    /// The connection of the watch.
    pub(super) connection: Option<Connection>,
    /// Earlier events came from an earlier watch, and are not given to new watchers.
    pub(super) verified_from: i64,
    pub(super) progress_count: u64,
    pub(super) kvs: BTreeMap<Bytes, KeyValue>,
    bytes: usize,
    history: VecDeque<Revision>,
    history_bytes: usize,
    /// `history` has every event from this revision on.
    pub(super) complete_from: i64,
}

/// Copies a key out of the response that it came in, so that it does not keep the whole response in memory.
fn detached(kv: &KeyValue) -> KeyValue {
    KeyValue {
        key: Bytes::copy_from_slice(&kv.key),
        value: Bytes::copy_from_slice(&kv.value),
        ..*kv
    }
}

fn event_size(event: &Event) -> usize {
    event.kv.iter().chain(&event.prev_kv).map(size).sum()
}

impl Store {
    pub(super) fn new(options: CacheOptions) -> Store {
        Store {
            options,
            unusable: Some(Error::NotLoaded),
            link: Link::Down,
            header: ResponseHeader::default(),
            generation: 0,
            restores: 0,
            connection: None,
            verified_from: 0,
            progress_count: 0,
            kvs: BTreeMap::new(),
            bytes: 0,
            history: VecDeque::new(),
            history_bytes: 0,
            complete_from: 0,
        }
    }

    /// Discards the contents.
    pub(super) fn invalidate(&mut self, why: Error) {
        *self = Store {
            unusable: Some(why),
            generation: self.generation + 1,
            restores: self.restores,
            ..Store::new(self.options)
        };
    }

    /// Replaces the contents.
    pub(super) fn load(&mut self, Listing { value, revision }: Listing) {
        self.invalidate(Error::NotLoaded);
        for kv in &value {
            self.put(detached(kv));
        }
        (self.unusable, self.header.revision, self.complete_from) = (None, revision, revision + 1);
    }

    pub(super) fn range(&self, range: &KeyRange) -> impl Iterator<Item = &KeyValue> {
        let found = (!range.is_empty()).then(|| self.kvs.range::<[u8], _>(range.bounds()));
        found.into_iter().flatten().map(|(_, kv)| kv)
    }

    /// Applies the events of one watch response, except those that are already applied.
    pub(super) fn apply(&mut self, events: &[Event]) -> Result<(), Error> {
        let number = |event: &Event| event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
        for events in events.chunk_by(|one, next| number(one) == number(next)) {
            if number(&events[0]) > self.header.revision {
                self.apply_revision(number(&events[0]), events);
            }
        }
        // The newest revision always stays, so that a watcher that keeps up never falls behind.
        while self.history_bytes > self.options.history_bytes && self.history.len() > 1 {
            let oldest = self.history.pop_front().expect("the history is not empty");
            self.history_bytes -= oldest.bytes;
            self.complete_from = oldest.number + 1;
        }
        let limit = self.options.bytes_max;
        if self.bytes > limit { Err(Error::TooLarge(limit)) } else { Ok(()) }
    }

    fn apply_revision(&mut self, number: i64, events: &[Event]) {
        // As in etcd, `prev_kv` is the key as it was before the revision, and a new key has none.
        let with_previous = |event: &Event| {
            let kv = event.kv.as_ref().map(detached);
            let prev_kv =
                kv.iter().find(|kv| kv.version != 1).and_then(|kv| self.kvs.get(&kv.key)).cloned();
            Event { r#type: event.r#type, kv, prev_kv }
        };
        let events: Vec<Event> = events.iter().map(with_previous).collect();
        for event in &events {
            let Some(kv) = &event.kv else { continue };
            self.bytes -= self.kvs.remove(&kv.key).as_ref().map_or(0, size);
            if event.r#type() == EventType::Put {
                self.put(kv.clone());
            }
        }
        let bytes = events.iter().map(event_size).sum();
        self.history_bytes += bytes;
        self.history.push_back(Revision { number, events, bytes });
        self.header.revision = number;
    }

    fn put(&mut self, kv: KeyValue) {
        self.bytes += size(&kv);
        self.kvs.insert(kv.key.clone(), kv);
    }

    /// Returns the next events in `range`, from revision `from` on.
    pub(super) fn batch(&self, range: &KeyRange, from: i64) -> Result<Batch, Error> {
        if from < self.complete_from {
            return Err(Error::Compacted);
        }
        let (mut events, mut bytes) = (Vec::new(), 0);
        for revision in self.history.range(self.history.partition_point(|it| it.number < from)..) {
            for event in &revision.events {
                if event.kv.as_ref().is_some_and(|kv| range.contains(&kv.key)) {
                    bytes += event_size(event);
                    events.push(event.clone());
                }
            }
            if bytes >= batch_bytes() {
                return Ok(Batch { events, revision: revision.number });
            }
        }
        Ok(Batch { events, revision: self.header.revision })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kv(key: &'static str, mod_revision: i64, version: i64) -> KeyValue {
        KeyValue { key: key.into(), mod_revision, version, ..KeyValue::default() }
    }

    fn event(kv: KeyValue) -> Event {
        let kind = if kv.version == 0 { EventType::Delete } else { EventType::Put };
        Event { r#type: kind.into(), kv: Some(kv), prev_kv: None }
    }

    fn loaded(options: CacheOptions) -> Store {
        let mut store = Store::new(options);
        store.load(Listing { value: vec![kv("a", 5, 1)], revision: 5 });
        store
    }

    #[test]
    fn events_are_applied_once_and_get_their_previous_values() {
        let (mut store, all) = (loaded(CacheOptions::default()), KeyRange::prefix(""));
        store
            .apply(&[kv("a", 5, 1), kv("a", 6, 2), kv("b", 6, 1), kv("a", 9, 0)].map(event))
            .unwrap();
        assert!(store.range(&all).eq([&kv("b", 6, 1)]));
        let Batch { events, revision } = store.batch(&all, 6).unwrap();
        let previous: Vec<_> = events.into_iter().map(|event| event.prev_kv).collect();
        assert_eq!((previous, revision), (vec![Some(kv("a", 5, 1)), None, Some(kv("a", 6, 2))], 9));
        assert_eq!(
            store.batch(&KeyRange::key("b"), 7).unwrap(),
            Batch { events: vec![], revision: 9 }
        );
        assert!(matches!(store.batch(&all, 5), Err(Error::Compacted)));
    }

    #[test]
    fn both_limits_apply() {
        let bytes_max = 2 * size(&kv("a", 0, 0));
        let mut store =
            loaded(CacheOptions { bytes_max, history_bytes: 0, ..CacheOptions::default() });
        store.apply(&[kv("b", 6, 1), kv("b", 8, 2)].map(event)).unwrap();
        assert!(matches!(store.batch(&KeyRange::key("b"), 6), Err(Error::Compacted)));
        assert_eq!(store.batch(&KeyRange::key("b"), 7).unwrap().events.len(), 1);
        assert!(matches!(store.apply(&[event(kv("c", 9, 1))]), Err(Error::TooLarge(_))));
    }
}
