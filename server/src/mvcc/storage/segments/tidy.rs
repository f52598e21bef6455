//! Which segments are written anew next, so that the file holds few removed records and few small segments.

use std::ops::Range;

use super::list::List;
use super::tables::Held;

/// Removed records may take this part of what the others take. With the outlines and the spare blocks, a file of
/// small records then stays within 1.3 times its records.
const REMOVED_PART: u64 = 6;

/// There may be so many segments for the bytes of a full one, and [`FEW`] more.
const SEGMENTS_FOR_A_FULL_ONE: u64 = 4;
const FEW: u64 = 8;

/// What makes a file untidy.
pub(super) enum Flaw {
    /// Too much of it is removed records.
    Removed,
    /// It has too many segments for its records.
    Small,
}

/// What is wrong with the written segments, if anything is. Every write asks, so this goes by the running sums.
///
/// A compaction is removing records from the segment at `spared`: what would be copied of it may go in a moment.
pub(super) fn flaw(segments: &List, segment_bytes: u64, spared: Option<usize>) -> Option<Flaw> {
    let (waiting, (mut alive, mut removed)) = (segments.waiting(), segments.bytes());
    let written = waiting.start;
    for held in segments.range(waiting) {
        alive -= held.alive.bytes;
        removed -= held.alive.removed_bytes;
    }
    removed -= spared.filter(|at| *at < written).map_or(0, |at| segments[at].alive.removed_bytes);
    if removed > alive / REMOVED_PART + segment_bytes / 16 {
        Some(Flaw::Removed)
    } else if written as u64 > FEW + SEGMENTS_FOR_A_FULL_ONE * alive / segment_bytes {
        Some(Flaw::Small)
    } else {
        None
    }
}

/// Neighbours among the written segments that are to become one, if the file has a [`flaw`].
pub(super) fn next(
    segments: &List,
    segment_bytes: u64,
    spared: Option<usize>,
) -> Option<Range<usize>> {
    let written = || segments.range(0..segments.waiting().start);
    let chosen = match flaw(segments, segment_bytes, spared)? {
        Flaw::Removed => {
            let all = |held: &Held| held.alive.bytes + held.alive.removed_bytes;
            let others = written().enumerate().filter(|(at, _)| Some(*at) != spared);
            // Thousandths of it that have to be copied.
            let (at, _) = others.min_by_key(|&(_, held)| held.alive.bytes * 1000 / all(held))?;
            at..at + 1
        }
        Flaw::Small => {
            // The smallest pair fills at most half a segment.
            let pairs = written().zip(written().skip(1)).enumerate();
            let (at, _) = pairs.min_by_key(|(_, (a, b))| a.alive.bytes + b.alive.bytes)?;
            at..at + 2
        }
    };
    Some(widened(chosen, segments, segment_bytes))
}

/// With the written neighbours that have room. None is larger than the rest together, so a record is copied few times.
pub(super) fn widened(
    mut chosen: Range<usize>,
    segments: &List,
    segment_bytes: u64,
) -> Range<usize> {
    let written = segments.waiting().start;
    loop {
        let bytes = segments.bytes_of(chosen.clone());
        let room = bytes.min(segment_bytes.saturating_sub(bytes));
        let fits = |at: usize| at < written && segments[at].alive.bytes <= room;
        if chosen.start.checked_sub(1).is_some_and(fits) {
            chosen.start -= 1;
        } else if fits(chosen.end) {
            chosen.end += 1;
        } else {
            return chosen;
        }
    }
}
