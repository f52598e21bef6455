//! Draws where TCP splits a write, and which writes wait for the next.

use mettle_world::stream::{MILLION, Streams, TimeKeyedRng};

use crate::kernel::now_ns;

/// The payload of an Ethernet frame, in bytes.
pub(super) const MSS: usize = 1448;
/// Linux's initial send buffer, in bytes.
pub(super) const SEND_BUFFER_BYTES: usize = 16_384;
/// A split costs the reader a wakeup, so a busy connection has only one in this many writes.
const RAREST: u32 = 64;
/// The same for writes of more than a frame.
const RAREST_LARGE: u32 = 4;

pub(in crate::kernel) struct Segmenter {
    /// Whether this seed splits at any byte, or only between frames.
    splits_anywhere: bool,
    dice: TimeKeyedRng,
}

/// A pause in the stream.
pub(super) struct Gap {
    /// The number of the write's bytes that precede it. With 0, later writes catch up with this one.
    pub(super) after: usize,
    pub(super) ns: u64,
    /// Whether a non-blocking write returns at the gap.
    pub(super) is_short: bool,
}

impl Segmenter {
    pub(in crate::kernel) fn new(streams: Streams) -> Segmenter {
        Segmenter {
            splits_anywhere: streams.open("segmentation", 0, 0).below(4) > 0,
            dice: streams.dice("segments", 0, 0),
        }
    }

    /// Draws the gap in a write of `len` bytes, which follows `writes` others on its connection.
    pub(super) fn gap(&mut self, len: usize, writes: u32) -> Option<Gap> {
        let dice = self.dice.at(now_ns());
        let one_in = (2 + writes / 2).min(if len > MSS { RAREST_LARGE } else { RAREST });
        if !dice.chance(MILLION / one_in) {
            return None;
        }
        let unit = if self.splits_anywhere { 1 } else { MSS };
        let places = ((len - 1) / unit) as u64;
        let place = match dice.below(4) {
            choice if choice == 0 || places == 0 => {
                return Some(Gap { after: 0, ns: dice.below(2_000_000), is_short: false });
            }
            // A length prefix is at the start.
            1 => dice.below(places.min(8)),
            _ => dice.below(places),
        };
        let is_short = len > SEND_BUFFER_BYTES && dice.below(2) == 0;
        Some(Gap {
            after: (1 + place as usize) * unit,
            ns: dice.between(20_000, 200_000),
            is_short,
        })
    }
}
