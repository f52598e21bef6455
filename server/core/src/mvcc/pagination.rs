//! Paginated range reads in key order, so that a large range is never held in memory at once.
//!
//! Pages are read on demand: either from the current store, where the revision may be compacted mid-read, or from an
//! immutable point-in-time view ([`PinnedView`]).

use std::sync::Arc;

use bytes::BytesMut;

use super::range::View;
use super::read_state::ReadState;
use super::storage::guarded;
use super::{ApplyResult, Store, StoreError};
use crate::command::{RangeRequest, RangeResponse};

/// A cursor over the unread remainder of a range.
#[derive(Clone, Debug)]
pub struct PageCursor {
    request: RangeRequest,
    /// The number of keys that the request's limit still allows.
    left: i64,
}

/// One page of a range, and the cursor for the next. The response's `count` covers this page and all later keys.
pub type RangePage = (RangeResponse, Option<PageCursor>);

/// An immutable point-in-time view of the store. While it is held, the writer copies the index nodes that it changes,
/// and the file cannot reclaim the space of removed records.
#[derive(Clone)]
pub struct PinnedView {
    readable: Arc<ReadState>,
    /// Keeps the state file open.
    store: Arc<Store>,
}

impl From<RangeRequest> for PageCursor {
    /// Returns a cursor at the start of the range. Pages come in key order; the request's sort option is ignored.
    fn from(request: RangeRequest) -> PageCursor {
        let left = if request.limit > 0 { request.limit } else { i64::MAX };
        PageCursor { request: RangeRequest { sort: None, ..request }, left }
    }
}

impl Store {
    /// Reads the next page of a range, of about `bytes` bytes, from the locally applied state.
    pub fn piece(&self, rest: PageCursor, bytes: u64) -> ApplyResult<RangePage> {
        self.read(|view| view.piece(rest, bytes))
    }

    /// Returns an immutable view of the current state.
    pub fn moment(self: Arc<Self>) -> Result<PinnedView, StoreError> {
        Ok(PinnedView { readable: self.readable()?, store: self })
    }
}

impl PinnedView {
    /// Like [`Store::piece`], but reads from this view.
    pub fn piece(&self, rest: PageCursor, bytes: u64) -> ApplyResult<RangePage> {
        self.store.check_not_failed()?;
        guarded(|| self.readable.view().piece(rest, bytes))
    }
}

impl View<'_> {
    fn piece(&self, mut rest: PageCursor, bytes: u64) -> ApplyResult<RangePage> {
        rest.request.limit = self.keys_within(&rest.request, bytes).clamp(1, rest.left);
        let found = match self.range(&rest.request)? {
            Ok(found) => found,
            Err(rejected) => return Ok(Err(rejected)),
        };
        rest.left -= found.kvs.len() as i64;
        let last = found.kvs.last().filter(|_| found.more && rest.left > 0);
        let next = last.map(|last| {
            let mut next = BytesMut::from(&last.key[..]);
            next.extend_from_slice(b"\0");
            next.freeze()
        });
        let rest = next.map(|next| {
            rest.request.range.key = next;
            rest
        });
        Ok(Ok((found, rest)))
    }

    /// Returns how many leading keys of the range fill `bytes`. The last key may exceed that budget.
    fn keys_within(&self, request: &RangeRequest, bytes: u64) -> i64 {
        let mut left = bytes;
        let fitting =
            self.index.range(&request.range, self.read_revision(request)).take_while(|entry| {
                let fits = left > 0;
                left = left.saturating_sub(entry.bytes.into());
                fits
            });
        fitting.count() as i64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Body, CompactRequest};
    use crate::limits::StoreLimits;
    use crate::mvcc::tests::disk::Disk;
    use crate::mvcc::tests::{IDENTITY, all, apply_one, put};

    /// Returns a store with ten keys, one of which has a large value.
    fn store() -> Arc<Store> {
        let store = Store::open(Disk::default().file(), IDENTITY, StoreLimits::default()).unwrap();
        for number in 0..10 {
            let value = "v".repeat(if number == 4 { 1000 } else { number });
            apply_one(&store, Body::Put(put(&format!("k{number}"), &value))).unwrap();
        }
        Arc::new(store)
    }

    /// Asserts that the concatenated pages equal the unpaginated range, and returns the number of pages.
    fn whole(request: &RangeRequest, bytes: u64, piece: impl Fn(PageCursor) -> RangePage) -> usize {
        let store = store();
        let expected = store.range(request).unwrap().unwrap();
        let (mut rest, mut kvs, mut pieces) = (Some(PageCursor::from(request.clone())), vec![], 0);
        let mut more = false;
        while let Some(next) = rest {
            let (found, behind) = piece(next);
            if pieces == 0 {
                assert_eq!(found.count, expected.count);
            }
            (rest, more, pieces) = (behind, found.more, pieces + 1);
            kvs.extend(found.kvs);
        }
        assert_eq!(
            (kvs, more),
            (expected.kvs, expected.more),
            "{request:?} in pages of {bytes} bytes"
        );
        pieces
    }

    #[test]
    fn pages_concatenate_to_the_full_range() {
        let store = store();
        let everything = RangeRequest { range: all(), ..RangeRequest::default() };
        let limited = RangeRequest { limit: 7, ..everything.clone() };
        let past = RangeRequest { revision: 6, ..everything.clone() };
        for (request, least) in [(everything, 10), (limited, 7), (past, 5)] {
            for (bytes, least) in [(1, least), (50, 2), (1 << 20, 1)] {
                let piece = |rest| store.piece(rest, bytes).unwrap().unwrap();
                assert!(whole(&request, bytes, piece) >= least);
            }
        }
    }

    #[test]
    fn a_point_in_time_view_is_immutable() {
        let store = store();
        let moment = Arc::clone(&store).moment().unwrap();
        let everything = RangeRequest { range: all(), ..RangeRequest::default() };
        let piece = |rest| {
            // Before each page, overwrite another key and compact its history.
            let last = store.revision();
            let gone = Body::Put(put(&format!("k{}", last % 10), "later"));
            apply_one(&store, gone).unwrap();
            let compact = CompactRequest { revision: last + 1, physical: false };
            apply_one(&store, Body::Compact(compact)).unwrap();
            store.flush().unwrap();
            moment.piece(rest, 1).unwrap().unwrap()
        };
        assert_eq!(whole(&everything, 1, piece), 10);
    }
}
