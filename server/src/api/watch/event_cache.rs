//! A ring buffer that caches encoded events, so that an event sent to several watchers is encoded only once.

use std::sync::Mutex;

use bytes::{Bytes, BytesMut};
use mettle_api::mvccpb;
use mettle_core::watch::SharedEvent;
use prost::encoding::message;

/// The field number of `events`, the last field of `WatchResponse`.
const EVENTS: u32 = 11;

/// Number of cache slots. Each event maps to two: one with `prev_kv` and one without.
const SLOTS: usize = 1024;

/// Maximum size of a cached event, which limits the cache to about 8 MiB. Encoding a larger event is mostly copying its
/// values, which happens for each watcher anyway.
const EVENT_BYTES_MAX: usize = 8 << 10;

/// The most recent encoded events, each with its [id](SharedEvent::number).
pub(super) struct Ring(Vec<Mutex<Option<(u64, Bytes)>>>);

/// An event that is ready to be written into a response.
pub(super) enum Part {
    /// Already encoded, and shared by all watchers that receive it.
    Shared(Bytes),
    /// Not cached; encoded when it is written.
    Own(mvccpb::Event),
}

impl Ring {
    pub(super) fn new() -> Ring {
        Ring((0..SLOTS).map(|_| Mutex::new(None)).collect())
    }

    pub(super) fn part(&self, event: &SharedEvent) -> Part {
        let own = || Part::Own(event.to_event().into());
        let Some(number) =
            event.number().filter(|_| event.wire_bytes() <= crate::threshold!(EVENT_BYTES_MAX, 32))
        else {
            return own();
        };
        let mut place = self.0[number as usize % SLOTS].lock().expect("lock poisoned");
        match &*place {
            Some((kept, bytes)) if *kept == number => Part::Shared(bytes.clone()),
            // A lagging watcher must not evict a newer event.
            Some((kept, _)) if *kept > number => own(),
            _ => {
                let part = own();
                let mut bytes = BytesMut::with_capacity(part.bytes());
                part.write(&mut bytes);
                let bytes = bytes.freeze();
                *place = Some((number, bytes.clone()));
                Part::Shared(bytes)
            }
        }
    }
}

impl Part {
    /// Returns the encoded size in bytes.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Part::Shared(bytes) => bytes.len(),
            Part::Own(event) => message::encoded_len(EVENTS, event),
        }
    }

    pub(super) fn write(&self, out: &mut BytesMut) {
        match self {
            Part::Shared(bytes) => out.extend_from_slice(bytes),
            Part::Own(event) => message::encode(EVENTS, event, out),
        }
    }
}
