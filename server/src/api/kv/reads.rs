//! Ranges, and transactions that only read: a request takes a share until it is read, and its answer takes room.

use std::sync::Arc;
use std::time::Duration;

use http::Extensions;
use tonic::Status;

use super::Kv;
use crate::api::answer::{header, read, trusted};
use crate::api::convert::Answer as _;
use crate::api::encoded::Encoded;
use crate::api::long_answer::{self, LongAnswer};
use crate::api::room::Room;
use crate::api::{Refusal, range_stream};
use crate::command::{RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse};
use crate::node::Handle;
use crate::peer::Share;

/// An answer with more bytes than so many pieces is written while it is read, and takes no more room than these.
const LONG_PIECES: u64 = 4;
/// An answer with no more bytes than such a part of a piece needs no room.
const SMALL_PARTS: u64 = 16;
/// About what a call takes beside its request, while it waits.
const CALL_BYTES: usize = 1 << 10;

impl Kv {
    /// The share of a read whose request has so many bytes.
    ///
    /// # Errors
    /// [`Refusal::TooManyRequests`] when the reads that are under way have taken too much.
    pub(super) fn admit_read(&self, request_bytes: usize) -> Result<Share, Refusal> {
        let reads = &self.node.shared().reads;
        reads.take(CALL_BYTES + request_bytes).ok_or(Refusal::TooManyRequests)
    }

    /// Reads a range once there is room for its answer; what lies in memory needs no other thread. Also says what the
    /// response takes along for whoever writes it. If that is a long or an encoded answer, the one here is empty.
    pub(super) async fn read_range(
        &self,
        request: RangeRequest,
    ) -> Result<(RangeResponse, Extensions), Status> {
        let node = &self.node;
        node.metrics().ranges.add(1);
        let piece_bytes = node.config().limits.watch.response_bytes as u64;
        let small_bytes = piece_bytes / SMALL_PARTS;
        let at_once = node.store().range_at_once(&request);
        if let Some(found) = at_once
            && let Some(found) = trusted(node, found).await?
        {
            let bytes = found.kvs.iter().map(|kv| kv.value.len() as u64).sum();
            let room =
                if bytes > small_bytes { Some(Room::wait(node, bytes).await?) } else { None };
            return Ok((found, along(room)));
        }
        let (asked, reader, encodes) = (request.clone(), node.clone(), self.may_be_long);
        let long_bytes = LONG_PIECES * piece_bytes;
        // Either the answer, and how long it took if it is a page; or how many bytes it will have.
        let looked = read(node, move |store| {
            let clock = &reader.platform().clock;
            let began = clock.now();
            let bytes = store.weigh(&asked)?;
            let fits = (small_bytes + 1..=long_bytes).contains(&bytes);
            let room = fits.then(|| Room::take(reader.answers(), bytes)).flatten();
            if bytes > small_bytes && room.is_none() {
                return Ok(Ok(Err(bytes)));
            }
            let answer = store.range(&asked)?.map(|found| with_room(&reader, found, room, encodes));
            Ok(answer.map(|answer| Ok((answer, fits.then(|| clock.now() - began)))))
        });
        let bytes = match looked.await? {
            Ok((answer, None)) => return Ok(answer),
            Ok((page, Some(took))) => {
                self.wait_for_turn(took).await;
                return Ok(page);
            }
            Err(bytes) => bytes,
        };
        if self.may_be_long && bytes > long_bytes && range_stream::check(&request).is_ok() {
            let mut along = along(Some(Room::wait(node, long_bytes).await?));
            along.insert(LongAnswer::measure(node, request).await?);
            return Ok((RangeResponse::default(), along));
        }
        let room = Room::wait(node, bytes).await?;
        Ok((read(node, move |store| store.range(&request)).await?, along(Some(room))))
    }

    /// Waits until a page may leave whose reading `took` so long.
    async fn wait_for_turn(&self, took: Duration) {
        let (clock, revision) = (&self.node.platform().clock, self.node.store().revision());
        let pace = &self.node.shared().pace;
        let wait = pace.lock().expect("no holder panics").wait(took, revision, clock.now());
        if !wait.is_zero() {
            clock.sleep(wait).await;
        }
    }

    /// Runs a transaction that only reads, once there is room for its answer. Also says what the response takes along.
    pub(super) async fn read_txn(
        &self,
        request: TxnRequest,
    ) -> Result<(TxnResponse, Extensions), Status> {
        let node = &self.node;
        if !reads_locally(&request) {
            node.read_index().await.map_err(Refusal::from)?;
        }
        let small_bytes = node.config().limits.watch.response_bytes as u64 / SMALL_PARTS;
        let request = Arc::new(request);
        let (asked, reader) = (Arc::clone(&request), node.clone());
        // Either the answer and its room, or how many bytes it may have.
        let looked = read(node, move |store| {
            let bytes = store.weigh_txn(&asked)?;
            let fits = bytes > small_bytes && bytes <= reader.answers().bytes_max() as u64;
            let room = fits.then(|| Room::take(reader.answers(), bytes)).flatten();
            if bytes > small_bytes && room.is_none() {
                return Ok(Ok(Err(bytes)));
            }
            Ok(store.read_txn(&asked)?.map(|done| Ok((done, room))))
        });
        let (done, room) = match looked.await? {
            Ok(answer) => answer,
            // A single range reads no more than the state, and may answer far less than it reads.
            Err(bytes) if bytes > node.store().size_in_use().max(long_answer::BYTES_MAX as u64) => {
                return Err(long_answer::too_long(bytes as usize));
            }
            Err(bytes) => {
                let room = Room::wait(node, bytes).await?;
                (read(node, move |store| store.read_txn(&request)).await?, Some(room))
            }
        };
        node.metrics().transacted(&done);
        Ok((done, along(room)))
    }
}

/// What a response takes along to keep its room.
fn along(room: Option<Room>) -> Extensions {
    let mut along = Extensions::new();
    if let Some(room) = room {
        along.insert(room);
    }
    along
}

/// An answer, and what its response takes along. An answer that needs room is large enough to be encoded here.
fn with_room(
    node: &Handle,
    mut found: RangeResponse,
    room: Option<Room>,
    encodes: bool,
) -> (RangeResponse, Extensions) {
    let encodes = encodes && room.is_some();
    let mut along = along(room);
    if encodes {
        let header = header(node, found.revision);
        along.insert(Encoded::of(&std::mem::take(&mut found).under(header)));
    }
    (found, along)
}

/// Whether a transaction does nothing but serializable reads. A transaction that only compares waits
/// for a read index all the same; etcd takes such a transaction for serializable, and may answer from
/// old state.
fn reads_locally(request: &TxnRequest) -> bool {
    let mut ops = request.success.iter().chain(&request.failure).peekable();
    ops.peek().is_some() && ops.all(|op| matches!(op, RequestOp::Range(r) if r.serializable))
}
