//! The ring of encoded events: an event that goes to several watchers is encoded for the first, and the others get
//! these bytes.

use std::sync::Mutex;

use bytes::{Bytes, BytesMut};
use mettle_api::mvccpb;
use prost::encoding::message;

use crate::watch::SharedEvent;

/// The field `events` of a `WatchResponse`. It is the last one.
const EVENTS: u32 = 11;

/// Places of the ring. An event has two: one with the key before, and one without.
const PLACES: usize = 1024;

/// A larger event is not kept: to encode it is to copy its values, and that is done for each watcher anyway. So the
/// ring holds about 8 MiB at most.
const EVENT_BYTES_MAX: usize = 8 << 10;

/// The last events that went to several watchers, each with its [number](SharedEvent::number).
pub(super) struct Ring(Vec<Mutex<Option<(u64, Bytes)>>>);

/// An event as a part of a response.
pub(super) enum Part {
    /// Encoded for all who are told of it.
    Shared(Bytes),
    /// Encoded when it is written.
    Own(mvccpb::Event),
}

impl Ring {
    pub(super) fn new() -> Ring {
        Ring((0..PLACES).map(|_| Mutex::new(None)).collect())
    }

    pub(super) fn part(&self, event: &SharedEvent) -> Part {
        let own = || Part::Own(event.to_event().into());
        let Some(number) = event.number().filter(|_| event.wire_bytes() <= EVENT_BYTES_MAX) else {
            return own();
        };
        let mut place = self.0[number as usize % PLACES].lock().expect("no holder panics");
        match &*place {
            Some((kept, bytes)) if *kept == number => Part::Shared(bytes.clone()),
            // A watcher that is late takes no place from those that are not.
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
    /// How many bytes it writes.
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
