//! The union of key ranges, for deciding whether a user's permissions cover a range.

use bytes::Bytes;

use crate::command::KeyRange;

/// The `range_end` that means "no upper end".
pub(super) const UNBOUNDED: &[u8] = b"\0";

/// Half-open intervals that neither overlap nor touch, in order. An end of `None` is unbounded.
#[derive(Debug)]
pub(super) struct Intervals(Vec<(Bytes, Option<Bytes>)>);

impl<'r> FromIterator<&'r KeyRange> for Intervals {
    fn from_iter<I: IntoIterator<Item = &'r KeyRange>>(ranges: I) -> Intervals {
        let mut sorted: Vec<_> = ranges.into_iter().map(interval).collect();
        sorted.sort();
        let mut merged: Vec<(Bytes, Option<Bytes>)> = Vec::new();
        for (start, end) in sorted {
            match merged.last_mut() {
                Some((_, last)) if last.as_ref().is_none_or(|last| start <= *last) => {
                    *last = last.take().zip(end).map(|(last, end)| last.max(end));
                }
                _ => merged.push((start, end)),
            }
        }
        Intervals(merged)
    }
}

fn interval(KeyRange { key, range_end }: &KeyRange) -> (Bytes, Option<Bytes>) {
    let end = match &range_end[..] {
        [] => Some([&key[..], b"\0"].concat().into()),
        UNBOUNDED => None,
        _ => Some(range_end.clone()),
    };
    (key.clone(), end)
}

impl Intervals {
    /// Returns whether `key` and all keys up to `range_end` (with etcd's meaning) lie within the intervals.
    pub(super) fn cover(&self, key: &[u8], range_end: &[u8]) -> bool {
        let before = self.0.partition_point(|(start, _)| &start[..] <= key);
        self.0[..before].last().is_some_and(|(_, end)| {
            end.as_deref().is_none_or(|end| key < end && range_end != UNBOUNDED && range_end <= end)
        })
    }
}
