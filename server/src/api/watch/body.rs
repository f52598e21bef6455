//! Encodes a watch stream's responses into an HTTP body, in small chunks.
//!
//! A chunk is encoded only when hyper polls for it, so a client that stops reading holds references to events rather
//! than a copy of a whole response. Protobuf fields can be concatenated, so a response is written as all its other
//! fields followed by its events.
//!
//! Under load, streams take turns to write. Otherwise every step of a put would wait behind hundreds of them in the
//! runtime's run queue.
//!
//! Even a client that never reads accepts one flow control window of data. A stream that has written more than that is
//! *proven* to have a reader. Such streams queue separately, so new streams filling their windows cannot delay them.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::vec;

use bytes::{BufMut as _, Bytes, BytesMut};
use futures_util::{Stream, StreamExt as _};
use http::HeaderMap;
use http_body::Frame;
use mettle_api::etcdserverpb as pb;
use mettle_core::meters::{Meters, WatchChunk};
use mettle_core::platform::BoxFuture;
use mettle_core::transport::PREFIX_BYTES;
use mettle_core::watch::SharedEvent;
use prost::Message as _;
use tokio::sync::Semaphore;
use tonic::Status;

use super::event_cache::{Part, Ring};
use crate::api::ProtocolError;

/// Target chunk size in bytes. A chunk ends with the event that reaches this size.
///
/// # Source
/// tonic's `DEFAULT_YIELD_THRESHOLD`.
const PIECE_BYTES: usize = 32 << 10;

/// Streams take turns to write once the hub has this many bytes queued.
const CROWDED_BYTES: usize = 64 << 10;

/// A stream that has written this many bytes must have a client that reads: it exceeds the flow control window of hyper
/// (2 MiB) and the initial one of grpc-go (64 KiB).
pub(super) const PROVEN_BYTES: usize = 4 << 20;

/// Number of streams that may have a write turn at once, counted separately for proven and new streams.
pub(super) const TURNS: usize = 8;

/// The encoded-event cache and write scheduler shared by the watch streams of one client listener.
pub(super) struct WriteState {
    pub(super) ring: Ring,
    pub(super) turns: Semaphore,
    proven_turns: Semaphore,
}

impl WriteState {
    pub(super) fn new() -> Arc<WriteState> {
        let (turns, proven_turns) = (Semaphore::new(TURNS), Semaphore::new(TURNS));
        Arc::new(WriteState { ring: Ring::new(), turns, proven_turns })
    }

    /// Waits for the streams that queued earlier, then yields to all other runnable tasks.
    ///
    /// The wait runs in its own task, so a body that is no longer polled does not hold a turn.
    fn turn(self: Arc<WriteState>, is_proven: bool) -> BoxFuture<'static, ()> {
        let waiting = tokio::spawn(async move {
            let turns = if is_proven { &self.proven_turns } else { &self.turns };
            let _turn = turns.acquire().await.expect("the semaphore is never closed");
            tokio::task::yield_now().await;
        });
        Box::pin(async move {
            // The join fails only when the runtime shuts down.
            let _ = waiting.await;
        })
    }
}

/// A watch response that has not been encoded yet.
pub(super) struct PendingResponse {
    /// All fields except the events.
    pub(super) head: pb::WatchResponse,
    pub(super) events: Vec<SharedEvent>,
    /// Bytes queued across the hub's streams when this response was dequeued.
    pub(super) waiting_bytes: usize,
}

/// An HTTP body that encodes a stream of watch responses in small chunks.
pub(super) struct ChunkedBody<S> {
    answers: S,
    writing: Arc<WriteState>,
    /// The response with which the next chunk starts.
    first: Option<PendingResponse>,
    /// The remaining events of a partly written response.
    rest: vec::IntoIter<Part>,
    turn: Option<BoxFuture<'static, ()>>,
    /// The final status of the stream, sent after the last chunk.
    end: Option<Status>,
    is_over: bool,
    written_bytes: usize,
    meters: Option<Arc<Meters>>,
    chunk: WatchChunk,
}

impl<S: Stream<Item = Result<PendingResponse, Status>> + Unpin> ChunkedBody<S> {
    pub(super) fn new(answers: S, writing: Arc<WriteState>) -> ChunkedBody<S> {
        let rest = vec::IntoIter::default();
        ChunkedBody {
            answers,
            writing,
            first: None,
            rest,
            turn: None,
            end: None,
            is_over: false,
            written_bytes: 0,
            meters: None,
            chunk: WatchChunk::default(),
        }
    }

    /// Records the time that each chunk takes in `meters`.
    pub(super) fn metered(self, meters: &Arc<Meters>) -> ChunkedBody<S> {
        ChunkedBody { meters: Some(Arc::clone(meters)), ..self }
    }

    /// Polls for the next response. Returns `None` once the stream has ended.
    fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Option<PendingResponse>> {
        if self.end.is_none() {
            match ready!(self.answers.poll_next_unpin(cx)) {
                Some(Ok(answer)) => return Poll::Ready(Some(answer)),
                Some(Err(status)) => self.end = Some(status),
                None => self.end = Some(Status::ok("")),
            }
        }
        Poll::Ready(None)
    }

    /// Encodes one chunk from the rest of the current response and any further responses that are ready.
    fn piece(&mut self, cx: &mut Context<'_>) -> Bytes {
        let is_begun = !self.rest.as_slice().is_empty();
        let mut piece = BytesMut::with_capacity(if is_begun { 2 * PIECE_BYTES } else { 0 });
        if let Some(first) = self.first.take() {
            self.begin(first, &mut piece);
        }
        loop {
            // Check the size only after an event, so that the first event shares a chunk with its header.
            for part in self.rest.by_ref() {
                part.write(&mut piece);
                self.chunk.events += 1;
                if piece.len() >= PIECE_BYTES {
                    return piece.freeze();
                }
            }
            self.rest = vec::IntoIter::default();
            if piece.len() < PIECE_BYTES
                && let Poll::Ready(Some(answer)) = self.poll_answer(cx)
            {
                self.begin(answer, &mut piece);
            } else {
                return piece.freeze();
            }
        }
    }

    /// Writes a response's length prefix and all its fields except the events.
    fn begin(&mut self, answer: PendingResponse, piece: &mut BytesMut) {
        let parts: Vec<Part> =
            answer.events.iter().map(|event| self.writing.ring.part(event)).collect();
        let length = answer.head.encoded_len() + parts.iter().map(Part::bytes).sum::<usize>();
        let Ok(told) = u32::try_from(length) else {
            let error = self.end.insert(ProtocolError::LongWatchResponse { bytes: length }.into());
            if let Some(meters) = &self.meters {
                meters.readings.streams.watch_send_failures.count(error);
            }
            return;
        };
        let is_control = answer.head.created || answer.head.canceled;
        self.chunk.has_control |= is_control;
        self.chunk.has_progress |= !is_control && parts.is_empty();
        piece.reserve((PREFIX_BYTES + length).min(2 * PIECE_BYTES));
        piece.put_u8(0);
        piece.put_u32(told);
        answer.head.encode(piece).expect("writing to a growable buffer cannot fail");
        self.rest = parts.into_iter();
    }

    fn trailers(&mut self) -> Result<Frame<Bytes>, Status> {
        self.is_over = true;
        let mut trailers = HeaderMap::new();
        self.end.take().expect("the stream has a final status").add_header(&mut trailers)?;
        Ok(Frame::trailers(trailers))
    }
}

impl<S: Stream<Item = Result<PendingResponse, Status>> + Unpin> http_body::Body for ChunkedBody<S> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        if this.is_over {
            return Poll::Ready(None);
        }
        if this.turn.is_none() {
            if this.rest.as_slice().is_empty() {
                let Some(answer) = ready!(this.poll_answer(cx)) else {
                    return Poll::Ready(Some(this.trailers()));
                };
                this.first = Some(answer);
            }
            this.chunk = WatchChunk {
                began: this.meters.as_deref().map(Meters::now),
                ..WatchChunk::default()
            };
            // Continuing a response that spans several chunks also requires a turn.
            if this
                .first
                .as_ref()
                .is_none_or(|first| first.waiting_bytes >= crate::threshold!(CROWDED_BYTES, 256))
            {
                let is_proven = this.written_bytes >= PROVEN_BYTES;
                this.turn = Some(Arc::clone(&this.writing).turn(is_proven));
            }
        }
        if let Some(turn) = &mut this.turn {
            ready!(turn.as_mut().poll(cx));
            this.turn = None;
        }
        let piece = this.piece(cx);
        if let Some(meters) = &this.meters {
            meters.watch_chunk_encoded(&this.chunk);
        }
        this.written_bytes += piece.len();
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.is_over
    }
}
