//! One version of a sparse file. Only written pages take memory, and clones share them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use super::PAGE;
use super::inode::Access;

/// Splits a byte range at the multiples of `unit`.
pub(super) fn pieces(
    Range { start: mut at, end }: Range<u64>,
    unit: u64,
) -> impl Iterator<Item = Range<u64>> {
    std::iter::from_fn(move || {
        let start = at;
        at = ((start / unit + 1) * unit).min(end);
        (start < end).then_some(start..at)
    })
}

/// Extends a byte range to page boundaries.
pub(super) fn whole_pages(range: Range<u64>) -> Range<u64> {
    range.start / PAGE * PAGE..range.end.next_multiple_of(PAGE)
}

/// Moves the keys from `from` on so that they start at `to`, and drops those in the way.
pub(super) fn shift_keys<T>(map: &mut BTreeMap<u64, T>, from: u64, to: u64) {
    let moved = map.split_off(&from);
    map.split_off(&to);
    map.extend(moved.into_iter().map(|(key, value)| (key - from + to, value)));
}

/// Sorted byte ranges that neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Extents(Vec<Range<u64>>);

impl Extents {
    /// Returns the indexes of the extents that overlap or touch `range`.
    fn near(&self, range: &Range<u64>) -> Range<usize> {
        self.0.partition_point(|it| it.end < range.start)
            ..self.0.partition_point(|it| it.start <= range.end)
    }

    pub(super) fn insert(&mut self, range: Range<u64>) {
        if !range.is_empty() {
            let near = self.near(&range);
            let merged = self
                .0
                .drain(near.clone())
                .fold(range, |all, it| all.start.min(it.start)..all.end.max(it.end));
            self.0.insert(near.start, merged);
        }
    }

    pub(super) fn remove(&mut self, range: Range<u64>) {
        if !range.is_empty() {
            for old in self.0.drain(self.near(&range)).collect::<Vec<_>>() {
                self.insert(old.start..range.start);
                self.insert(range.end..old.end);
            }
        }
    }

    /// Returns the number of bytes of `range` that are in an extent.
    pub(super) fn overlap(&self, range: Range<u64>) -> u64 {
        let near = self.0.get(self.near(&range)).unwrap_or_default();
        near.iter().map(|it| it.end.min(range.end).saturating_sub(it.start.max(range.start))).sum()
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Sparse {
    pub(super) len: u64,
    pub(super) access: Access,
    /// The written pages by their offset. Bytes beyond `len` are zero.
    pub(super) pages: BTreeMap<u64, Arc<[u8]>>,
    /// The pages that are written or reserved.
    allocated: Extents,
    /// The end of the last reservation, which may be beyond `len`.
    reserved_end: u64,
    /// All bytes, if a caller has asked for one slice since the last change.
    flat: OnceLock<Vec<u8>>,
}

impl PartialEq for Sparse {
    fn eq(&self, other: &Sparse) -> bool {
        (self.len, self.access, &self.allocated, &self.pages)
            == (other.len, other.access, &other.allocated, &other.pages)
    }
}

impl Eq for Sparse {}

impl Sparse {
    pub(super) fn new(access: Access) -> Sparse {
        Sparse { access, ..Sparse::default() }
    }

    pub(super) fn as_slice(&self) -> &[u8] {
        self.flat.get_or_init(|| self.read(0..self.len))
    }

    pub(super) fn read(&self, range: Range<u64>) -> Vec<u8> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        for (&at, page) in self.pages.range(range.start / PAGE * PAGE..range.end) {
            let (start, end) = (at.max(range.start), range.end.min(at + PAGE));
            let part = &page[(start - at) as usize..(end - at) as usize];
            bytes[(start - range.start) as usize..][..part.len()].copy_from_slice(part);
        }
        bytes
    }

    pub(super) fn write(&mut self, offset: u64, mut bytes: &[u8]) {
        let (end, count) = (offset + bytes.len() as u64, self.pages.len());
        for piece in pieces(offset..end, PAGE) {
            let part;
            (part, bytes) = bytes.split_at((piece.end - piece.start) as usize);
            let page = self
                .pages
                .entry(piece.start / PAGE * PAGE)
                .or_insert_with(|| Arc::from(&[0; PAGE as usize][..]));
            Arc::make_mut(page)[(piece.start % PAGE) as usize..][..part.len()]
                .copy_from_slice(part);
        }
        if self.pages.len() > count {
            self.allocated.insert(whole_pages(offset..end));
        }
        self.len = self.len.max(end);
        self.flat.take();
    }

    pub(super) fn set_len(&mut self, len: u64) {
        if len <= self.len {
            self.punch(len..u64::MAX);
            self.reserved_end = self.reserved_end.min(len);
        }
        self.len = len;
        self.flat.take();
    }

    /// Zeroes `range`, and frees the whole pages in it.
    pub(super) fn punch(&mut self, Range { start, end }: Range<u64>) {
        let (first, last) = (start.next_multiple_of(PAGE), end / PAGE * PAGE);
        for edge in [start..first.min(end), last.max(start)..end] {
            if let Some(page) = self.pages.get_mut(&(edge.start / PAGE * PAGE)) {
                Arc::make_mut(page)[(edge.start % PAGE) as usize..]
                    [..(edge.end - edge.start) as usize]
                    .fill(0);
            }
        }
        if first < last {
            self.pages.extract_if(first..last, |_, _| true).for_each(drop);
            self.allocated.remove(first..last);
        }
        self.flat.take();
    }

    pub(super) fn reserve(&mut self, range: Range<u64>) {
        self.reserved_end = self.reserved_end.max(range.end);
        self.allocated.insert(whole_pages(range));
    }

    /// Moves everything from the page boundary `from` on to the page boundary `to`.
    pub(super) fn shift(&mut self, from: u64, to: u64) {
        shift_keys(&mut self.pages, from, to);
        let moved = |at: u64| at.saturating_sub(from) + to;
        for old in std::mem::take(&mut self.allocated).0 {
            self.allocated.insert(old.start..old.end.min(from).min(to));
            self.allocated.insert(moved(old.start)..moved(old.end));
        }
        (self.len, self.reserved_end) = (moved(self.len), moved(self.reserved_end));
        self.flat.take();
    }

    /// Returns the space that the file takes. The last page counts by the byte, so that a full disk stops small logs too.
    pub(super) fn used_bytes(&self) -> u64 {
        self.allocated.overlap(0..self.len.max(self.reserved_end))
    }

    /// Returns the space that writing or reserving `range` needs.
    pub(super) fn growth(&self, range: Range<u64>) -> u64 {
        let (old_end, pages) = (self.len.max(self.reserved_end), whole_pages(range.clone()));
        let end = pages.end.min(old_end.max(range.end));
        end - pages.start - self.allocated.overlap(pages.start..end.min(old_end))
    }
}
