//! Which segments are written anew next, so that the file holds few removed records and few small segments.

use std::ops::Range;

use super::tables::Held;

/// Removed records may take this part of what the others take. With the outlines and the spare blocks, a file of
/// small records then stays within 1.3 times its records.
const REMOVED_PART: u64 = 6;

/// There may be so many segments for the bytes of a full one, and [`FEW`] more.
const SEGMENTS_FOR_A_FULL_ONE: u64 = 4;
const FEW: u64 = 8;

/// Neighbours among the written segments that are to become one, if the file is untidy.
///
/// A compaction is removing records from the segment at `spared`: what would be copied of it may go in a moment.
pub(super) fn next(
    segments: &[Held],
    segment_bytes: u64,
    spared: Option<usize>,
) -> Option<Range<usize>> {
    let all = |held: &Held| held.alive.bytes + held.alive.removed_bytes;
    let alive: u64 = segments.iter().map(|held| held.alive.bytes).sum();
    let others = || (0..segments.len()).filter(|at| Some(*at) != spared);
    let removed: u64 = others().map(|at| segments[at].alive.removed_bytes).sum();
    let chosen = if removed > alive / REMOVED_PART + segment_bytes / 16 {
        // Thousandths of it that have to be copied.
        let at =
            others().min_by_key(|at| segments[*at].alive.bytes * 1000 / all(&segments[*at]))?;
        at..at + 1
    } else if segments.len() as u64 > FEW + SEGMENTS_FOR_A_FULL_ONE * alive / segment_bytes {
        // The smallest pair fills at most half a segment.
        let pair = |at: &usize| segments[*at - 1].alive.bytes + segments[*at].alive.bytes;
        let at = (1..segments.len()).min_by_key(pair)?;
        at - 1..at + 1
    } else {
        return None;
    };
    Some(widened(chosen, segments, segment_bytes))
}

/// With the neighbours that have room. None is larger than the rest together, so a record is copied few times.
fn widened(mut chosen: Range<usize>, segments: &[Held], segment_bytes: u64) -> Range<usize> {
    loop {
        let bytes: u64 = segments[chosen.clone()].iter().map(|held| held.alive.bytes).sum();
        let room = bytes.min(segment_bytes.saturating_sub(bytes));
        let fits = |at: usize| segments.get(at).is_some_and(|held| held.alive.bytes <= room);
        if chosen.start.checked_sub(1).is_some_and(fits) {
            chosen.start -= 1;
        } else if fits(chosen.end) {
            chosen.end += 1;
        } else {
            return chosen;
        }
    }
}
