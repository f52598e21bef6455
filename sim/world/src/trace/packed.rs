//! Retains events in a given buffer, without allocating.

use bytes::{Buf, BufMut};

use super::line::{Detail, Event, Kind, Line};
use crate::member::Member;

/// Maximum number of different pairs of a kind and a verb.
const SHAPES_MAX: usize = 256;
/// Maximum size of an event without its text, in bytes.
const FIXED_BYTES: usize = 50;

pub(super) struct Packed {
    buffer: &'static mut [u8],
    len: usize,
    /// The kinds and verbs that the events refer to by index. An event with a text has no verb.
    shapes: Vec<(Kind, Option<&'static str>)>,
    pub(super) count: usize,
}

impl Packed {
    pub(super) fn new(buffer: &'static mut [u8]) -> Packed {
        Packed { buffer, len: 0, shapes: Vec::with_capacity(SHAPES_MAX), count: 0 }
    }

    /// Appends an event, if there is room.
    pub(super) fn push(&mut self, line: &Line) {
        let (shape, text) = match &line.detail {
            Detail::Words(text) => ((line.kind, None), text.as_bytes()),
            Detail::Numbers { event, .. } => ((line.kind, Some(event.verb)), &[][..]),
        };
        let index = self.shapes.iter().position(|it| *it == shape).unwrap_or(self.shapes.len());
        let mut rest = &mut self.buffer[self.len..];
        let room = rest.len();
        if index == SHAPES_MAX || room < FIXED_BYTES + text.len() {
            return;
        }
        if index == self.shapes.len() {
            self.shapes.push(shape);
        }
        rest.put_u64(line.at_ns);
        rest.put_slice(&[line.member.map_or(0, Member::number), index as u8]);
        if let Detail::Numbers { event, digest } = line.detail {
            for number in event.numbers {
                rest.put_u64(number);
            }
            rest.put_u128(digest);
        } else {
            rest.put_u64(text.len() as u64);
            rest.put_slice(text);
        }
        self.len += room - rest.len();
        self.count += 1;
    }

    /// Removes all events.
    pub(super) fn take(&mut self) -> impl Iterator<Item = Line> {
        let (mut rest, shapes) = (&self.buffer[..std::mem::take(&mut self.len)], &self.shapes);
        (0..std::mem::take(&mut self.count)).map(move |_| {
            let (at_ns, member) = (rest.get_u64(), rest.get_u8());
            let (kind, verb) = shapes[usize::from(rest.get_u8())];
            let detail = if let Some(verb) = verb {
                let event = Event { verb, numbers: std::array::from_fn(|_| rest.get_u64()) };
                Detail::Numbers { event, digest: rest.get_u128() }
            } else {
                let len = rest.get_u64() as usize;
                Detail::Words(String::from_utf8_lossy(&rest.copy_to_bytes(len)).into())
            };
            Line { at_ns, member: (member > 0).then(|| Member::new(member)), kind, detail }
        })
    }
}
