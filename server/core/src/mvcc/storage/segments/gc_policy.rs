//! The garbage collection policy: selects segments to rewrite, to limit removed records and small segments.

use std::ops::Range;

use super::list::List;
use super::tables::SegmentEntry;

/// Removed records may take up to 1/`REMOVED_PART` of the live bytes. Including outlines and spare blocks, a file of
/// small records then stays within 1.3 times its live data.
const REMOVED_PART: u64 = 6;

/// The number of segments allowed per full segment's worth of live bytes. [`EXTRA_SEGMENTS`] more are allowed in total.
const SEGMENTS_PER_FULL_SEGMENT: u64 = 4;
const EXTRA_SEGMENTS: u64 = 8;

/// The reason why the file needs garbage collection.
pub(super) enum GcReason {
    /// Removed records take too much space.
    Removed,
    /// There are too many small segments.
    Small,
}

/// Returns why the written segments need garbage collection, if they do. Called on every write, so it uses the totals.
///
/// The segment at `spared` is ignored: compaction is removing its records, so copying them now could be wasted work.
pub(super) fn gc_reason(
    segments: &List,
    segment_bytes: u64,
    spared: Option<usize>,
) -> Option<GcReason> {
    let (buffered, (mut alive, mut removed)) = (segments.buffered(), segments.bytes());
    let written = buffered.start;
    for held in segments.range(buffered) {
        alive -= held.alive.bytes;
        removed -= held.alive.removed_bytes;
    }
    removed -= spared.filter(|at| *at < written).map_or(0, |at| segments[at].alive.removed_bytes);
    if removed > alive / REMOVED_PART + segment_bytes / 16 {
        Some(GcReason::Removed)
    } else if written as u64 > EXTRA_SEGMENTS + SEGMENTS_PER_FULL_SEGMENT * alive / segment_bytes {
        Some(GcReason::Small)
    } else {
        None
    }
}

/// Selects adjacent written segments to rewrite as one, if [`gc_reason`] finds a reason.
pub(super) fn next(
    segments: &List,
    segment_bytes: u64,
    spared: Option<usize>,
) -> Option<Range<usize>> {
    let written = || segments.range(0..segments.buffered().start);
    let chosen = match gc_reason(segments, segment_bytes, spared)? {
        GcReason::Removed => {
            let all = |held: &SegmentEntry| held.alive.bytes + held.alive.removed_bytes;
            let others = written().enumerate().filter(|(at, _)| Some(*at) != spared);
            // Pick the segment with the smallest live fraction, in thousandths.
            let (at, _) = others.min_by_key(|&(_, held)| held.alive.bytes * 1000 / all(held))?;
            at..at + 1
        }
        GcReason::Small => {
            // The smallest pair fills at most half a segment.
            let pairs = written().zip(written().skip(1)).enumerate();
            let (at, _) = pairs.min_by_key(|(_, (a, b))| a.alive.bytes + b.alive.bytes)?;
            at..at + 2
        }
    };
    Some(widened(chosen, segments, segment_bytes))
}

/// Extends `chosen` over written neighbours while the result fits in a segment. A neighbour is added only if it is no
/// larger than the selection, which limits how often a record is copied.
pub(super) fn widened(
    mut chosen: Range<usize>,
    segments: &List,
    segment_bytes: u64,
) -> Range<usize> {
    let written = segments.buffered().start;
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
