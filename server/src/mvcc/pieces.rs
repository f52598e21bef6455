//! A range in pieces, in the order of keys, so that nobody has to hold all of it.
//!
//! Each piece is read when it is wanted: from the store as it is by then, where a compaction may have overtaken
//! whoever reads, or from the store of one [`Moment`], which stays what it was.

use std::sync::Arc;

use bytes::BytesMut;

use super::range::View;
use super::readable::Readable;
use super::storage::guarded;
use super::{Applies, Store, StoreError};
use crate::command::{RangeRequest, RangeResponse};

/// What is still to be read of a range.
#[derive(Clone, Debug)]
pub struct Rest {
    request: RangeRequest,
    /// Keys that are still wanted.
    left: i64,
}

/// A piece of a range, and what comes behind it. The count is that of the keys from the piece on.
pub type Piece = (RangeResponse, Option<Rest>);

/// The store as it was. As long as somebody has one, the writer copies what it changes of the index, and the file
/// keeps the room of what is removed.
#[derive(Clone)]
pub struct Moment {
    readable: Arc<Readable>,
    /// It stays open.
    store: Arc<Store>,
}

impl From<RangeRequest> for Rest {
    /// All of a range, which is read in the order of keys, whatever order the request names.
    fn from(request: RangeRequest) -> Rest {
        let left = if request.limit > 0 { request.limit } else { i64::MAX };
        Rest { request: RangeRequest { sort: None, ..request }, left }
    }
}

impl Store {
    /// The next piece of a range, of about so many bytes, from what is applied here.
    pub fn piece(&self, rest: Rest, bytes: u64) -> Applies<Piece> {
        self.read(|view| view.piece(rest, bytes))
    }

    /// The store as it is now.
    pub fn moment(self: Arc<Self>) -> Result<Moment, StoreError> {
        Ok(Moment { readable: self.readable()?, store: self })
    }
}

impl Moment {
    /// As [`Store::piece`].
    pub fn piece(&self, rest: Rest, bytes: u64) -> Applies<Piece> {
        self.store.check_whole()?;
        guarded(|| self.readable.view().piece(rest, bytes))
    }
}

impl View<'_> {
    fn piece(&self, mut rest: Rest, bytes: u64) -> Applies<Piece> {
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

    /// How many keys of a range, from its begin on, have no more than so many bytes together; the last one may go
    /// beyond.
    fn keys_within(&self, request: &RangeRequest, bytes: u64) -> i64 {
        let mut left = bytes;
        let fitting =
            self.index.range(&request.range, self.asked_revision(request)).take_while(|entry| {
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

    /// A store with ten keys, one of them large.
    fn store() -> Arc<Store> {
        let store = Store::open(Disk::default().file(), IDENTITY, StoreLimits::default()).unwrap();
        for number in 0..10 {
            let value = "v".repeat(if number == 4 { 1000 } else { number });
            apply_one(&store, Body::Put(put(&format!("k{number}"), &value))).unwrap();
        }
        Arc::new(store)
    }

    /// All pieces, put together, and how many there were.
    fn whole(request: &RangeRequest, bytes: u64, piece: impl Fn(Rest) -> Piece) -> usize {
        let store = store();
        let expected = store.range(request).unwrap().unwrap();
        let (mut rest, mut kvs, mut pieces) = (Some(Rest::from(request.clone())), vec![], 0);
        let mut more = false;
        while let Some(next) = rest {
            let (found, behind) = piece(next);
            if pieces == 0 {
                assert_eq!(found.count, expected.count);
            }
            (rest, more, pieces) = (behind, found.more, pieces + 1);
            kvs.extend(found.kvs);
        }
        assert_eq!((kvs, more), (expected.kvs, expected.more), "{request:?} by {bytes} bytes");
        pieces
    }

    #[test]
    fn the_pieces_of_a_range_are_the_range() {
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
    fn a_moment_stays_what_it_was() {
        let store = store();
        let moment = Arc::clone(&store).moment().unwrap();
        let everything = RangeRequest { range: all(), ..RangeRequest::default() };
        let piece = |rest| {
            // Each time another key goes, and history with it.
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
