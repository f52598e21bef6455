//! Serves Range requests and read-only transactions under two memory budgets.
//!
//! A running request holds a permit from the read budget, and a large response holds one from the response budget.

use std::sync::Arc;
use std::time::Duration;

use http::Extensions;
use mettle_core::command::{RangeRequest, RangeResponse, RequestOp, TxnRequest, TxnResponse};
use mettle_core::node::Handle;
use mettle_core::peer::BytePermit;
use mettle_core::wire::IntoProto as _;
use tonic::Status;

use super::Kv;
use crate::api::encoded::Encoded;
use crate::api::large_range::StreamedRange;
use crate::api::response::{header, read, trusted};
use crate::api::response_budget::{ResponsePermit, check_size, small_bytes};
use crate::api::{Refusal, range_stream};

/// A response larger than this many chunks is streamed as it is read, and reserves only this many chunks of memory.
const LONG_PIECES: u64 = 4;
/// Approximate memory used by a waiting call, excluding its request.
const CALL_BYTES: usize = 1 << 10;

impl Kv {
    /// Acquires a permit from the read budget for a request of `request_bytes`.
    ///
    /// # Errors
    /// Returns [`Refusal::TooManyRequests`] if the reads in flight have exhausted the budget.
    pub(super) fn admit_read(&self, request_bytes: usize) -> Result<BytePermit, Refusal> {
        let reads = &self.node.shared().reads;
        let permit = reads.take(CALL_BYTES + request_bytes);
        mettle_core::at_limit!("bound-reads-bytes", permit.is_none());
        permit.ok_or(Refusal::TooManyRequests)
    }

    /// Reads a range once memory for its response is available. Cached data is read inline, without a reader thread.
    ///
    /// Also returns the response extensions. If they hold a streamed or pre-encoded body, the `RangeResponse` is empty.
    pub(super) async fn read_range(
        &self,
        request: RangeRequest,
    ) -> Result<(RangeResponse, Extensions), Status> {
        let node = &self.node;
        node.metrics().ranges.add(1);
        let piece_bytes = node.config().limits.watch.response_bytes as u64;
        let small_bytes = small_bytes(node);
        let at_once = node.store().range_at_once(&request);
        if let Some(found) = at_once
            && let Some(found) = trusted(node, found).await?
        {
            let bytes = found.kvs.iter().map(|kv| kv.value.len() as u64).sum();
            let room = if bytes > small_bytes {
                Some(Box::pin(ResponsePermit::wait(node, bytes)).await?)
            } else {
                None
            };
            return Ok((found, extensions(room)));
        }
        // Boxed so that this large future does not enlarge that of a cached read.
        Box::pin(self.read_uncached(request, piece_bytes)).await
    }

    async fn read_uncached(
        &self,
        request: RangeRequest,
        piece_bytes: u64,
    ) -> Result<(RangeResponse, Extensions), Status> {
        let (node, small_bytes) = (&self.node, small_bytes(&self.node));
        let (asked, reader, encodes) = (request.clone(), node.clone(), self.can_stream);
        let long_bytes = LONG_PIECES * piece_bytes;
        // Returns the response (and its read time, if it took a memory permit), or else the permit size to wait for.
        let looked = read(node, move |store| {
            let clock = &reader.platform().clock;
            let began = clock.now();
            let bytes = store.weigh(&asked)?;
            let fits = (small_bytes + 1..=long_bytes).contains(&bytes);
            let room = fits.then(|| ResponsePermit::take(&reader, bytes)).flatten();
            if bytes > small_bytes && room.is_none() {
                return Ok(Ok(Err(bytes)));
            }
            let answer =
                store.range(&asked)?.map(|found| with_permit(&reader, found, room, encodes));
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
        if self.can_stream && bytes > long_bytes && range_stream::check(&request).is_ok() {
            let mut extensions = extensions(Some(ResponsePermit::wait(node, long_bytes).await?));
            extensions.insert(StreamedRange::measure(node, request).await?);
            return Ok((RangeResponse::default(), extensions));
        }
        check_size(bytes)?;
        let room = ResponsePermit::wait(node, bytes).await?;
        Ok((read(node, move |store| store.range(&request)).await?, extensions(Some(room))))
    }

    /// Delays a medium-sized response whose read took `took`, so that list requests do not starve writes of CPU.
    async fn wait_for_turn(&self, took: Duration) {
        let (clock, revision) = (&self.node.platform().clock, self.node.store().revision());
        let pace = &self.node.shared().pace;
        let wait = pace.lock().expect("lock poisoned").wait(took, revision, clock.now());
        mettle_core::at_limit!("bound-pages-percent", !wait.is_zero());
        if !wait.is_zero() {
            clock.sleep(wait).await;
        }
    }

    /// Runs a read-only transaction once memory for its response is available. Also returns the response's extensions.
    pub(super) async fn read_txn(
        &self,
        request: TxnRequest,
    ) -> Result<(TxnResponse, Extensions), Status> {
        let node = &self.node;
        if !reads_locally(&request) {
            node.read_index().await.map_err(Refusal::from)?;
        }
        let small_bytes = small_bytes(node);
        let request = Arc::new(request);
        let (asked, reader) = (Arc::clone(&request), node.clone());
        // Yields the response and its permit, or else an upper bound on its size.
        let looked = read(node, move |store| {
            let bytes = store.weigh_txn(&asked)?;
            let fits = bytes > small_bytes
                && bytes <= reader.answers().bytes_max() as u64
                && check_size(bytes).is_ok();
            let room = fits.then(|| ResponsePermit::take(&reader, bytes)).flatten();
            if bytes > small_bytes && room.is_none() {
                return Ok(Ok(Err(bytes)));
            }
            Ok(store.read_txn(&asked)?.map(|done| Ok((done, room))))
        });
        let (done, room) = match looked.await? {
            Ok(answer) => answer,
            Err(bytes) => {
                check_size(bytes)?;
                let room = ResponsePermit::wait(node, bytes).await?;
                (read(node, move |store| store.read_txn(&request)).await?, Some(room))
            }
        };
        node.metrics().transacted(&done);
        Ok((done, extensions(room)))
    }
}

/// Builds response extensions that keep the memory permit alive.
pub(super) fn extensions(room: Option<ResponsePermit>) -> Extensions {
    let mut extensions = Extensions::new();
    if let Some(room) = room {
        extensions.insert(room);
    }
    extensions
}

/// Pairs a response with its extensions. A response large enough to need a permit is also encoded here, if `encodes`.
fn with_permit(
    node: &Handle,
    mut found: RangeResponse,
    room: Option<ResponsePermit>,
    encodes: bool,
) -> (RangeResponse, Extensions) {
    let encodes = encodes && room.is_some();
    let mut extensions = extensions(room);
    if encodes {
        let header = header(node, found.revision);
        extensions.insert(Encoded::of(&std::mem::take(&mut found).under(header)));
    }
    (found, extensions)
}

/// Returns whether a transaction consists only of serializable reads. A compare-only transaction still waits for a read
/// index, unlike in etcd, which treats it as serializable and may return stale results.
fn reads_locally(request: &TxnRequest) -> bool {
    let mut ops = request.success.iter().chain(&request.failure).peekable();
    ops.peek().is_some() && ops.all(|op| matches!(op, RequestOp::Range(r) if r.serializable))
}
