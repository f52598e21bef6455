//! The answers of a watch stream as the body of a response, in small pieces.
//!
//! A piece is written when hyper asks for it. So a client that does not read keeps references to events, and no copy
//! of a whole response. Protobuf takes fields that lie one behind the other for one message: so an answer is all of
//! it but its events, and then these.
//!
//! Where there is much to write, the streams take turns. Otherwise hundreds of them stand ahead of a put in the
//! runtime's queue, at each of its steps.
//!
//! A client that never reads still takes what its window holds. A stream that has written more is *proven*. Proven
//! streams have turns of their own, so they do not wait while hundreds of new streams fill their windows.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::vec;

use bytes::{BufMut as _, Bytes, BytesMut};
use futures_util::{Stream, StreamExt as _};
use http::HeaderMap;
use http_body::Frame;
use mettle_api::etcdserverpb as pb;
use prost::Message as _;
use tokio::sync::Semaphore;
use tonic::Status;

use super::ring::{Part, Ring};
use crate::api::Unfit;
use crate::platform::BoxFuture;
use crate::transport::PREFIX_BYTES;
use crate::watch::SharedEvent;

/// A piece ends with the event that makes it so long.
///
/// # Source
/// tonic's `DEFAULT_YIELD_THRESHOLD`.
const PIECE_BYTES: usize = 32 << 10;

/// With so many bytes waiting in the hub, the streams take turns.
const CROWDED_BYTES: usize = 64 << 10;

/// A stream is proven after so many bytes. hyper's window takes 2 MiB, and grpc-go's begins with 64 KiB.
pub(super) const PROVEN_BYTES: usize = 4 << 20;

/// So many proven streams have their turn at a time, and as many others.
pub(super) const TURNS: usize = 8;

/// What the watch streams of one client address share to write their answers.
pub(super) struct Writing {
    pub(super) ring: Ring,
    pub(super) turns: Semaphore,
    proven_turns: Semaphore,
}

impl Writing {
    pub(super) fn new() -> Arc<Writing> {
        let (turns, proven_turns) = (Semaphore::new(TURNS), Semaphore::new(TURNS));
        Arc::new(Writing { ring: Ring::new(), turns, proven_turns })
    }

    /// Waits for the streams that came earlier, and then for all other tasks that are ready.
    ///
    /// A task of its own waits. So a body that nobody polls any more keeps no turn.
    fn turn(self: Arc<Writing>, is_proven: bool) -> BoxFuture<'static, ()> {
        let waiting = tokio::spawn(async move {
            let turns = if is_proven { &self.proven_turns } else { &self.turns };
            let _turn = turns.acquire().await.expect("nobody closes it");
            tokio::task::yield_now().await;
        });
        Box::pin(async move {
            // It fails only when the runtime ends.
            let _ = waiting.await;
        })
    }
}

/// A response for a client.
pub(super) struct Answer {
    /// All of it but its events.
    pub(super) head: pb::WatchResponse,
    pub(super) events: Vec<SharedEvent>,
    /// What still waited for all streams when the hub gave it.
    pub(super) waiting_bytes: usize,
}

/// See the head of the file.
pub(super) struct Pieces<S> {
    answers: S,
    writing: Arc<Writing>,
    /// The answer that the next piece begins with.
    first: Option<Answer>,
    /// The events that are left of an answer whose head is written.
    rest: vec::IntoIter<Part>,
    turn: Option<BoxFuture<'static, ()>>,
    /// Why the answers have ended. The client is told after the last piece.
    end: Option<Status>,
    is_over: bool,
    written_bytes: usize,
}

impl<S: Stream<Item = Result<Answer, Status>> + Unpin> Pieces<S> {
    pub(super) fn new(answers: S, writing: Arc<Writing>) -> Pieces<S> {
        let rest = vec::IntoIter::default();
        Pieces {
            answers,
            writing,
            first: None,
            rest,
            turn: None,
            end: None,
            is_over: false,
            written_bytes: 0,
        }
    }

    /// The next answer, unless they have ended.
    fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Option<Answer>> {
        if self.end.is_none() {
            match ready!(self.answers.poll_next_unpin(cx)) {
                Some(Ok(answer)) => return Poll::Ready(Some(answer)),
                Some(Err(status)) => self.end = Some(status),
                None => self.end = Some(Status::ok("")),
            }
        }
        Poll::Ready(None)
    }

    /// Writes what is left of the last answer, and then the answers that are there.
    fn piece(&mut self, cx: &mut Context<'_>) -> Bytes {
        let is_begun = !self.rest.as_slice().is_empty();
        let mut piece = BytesMut::with_capacity(if is_begun { 2 * PIECE_BYTES } else { 0 });
        if let Some(first) = self.first.take() {
            self.begin(first, &mut piece);
        }
        loop {
            // A head does not end a piece: the first event goes with it.
            for part in self.rest.by_ref() {
                part.write(&mut piece);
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

    /// Writes the length and the head of an answer.
    fn begin(&mut self, answer: Answer, piece: &mut BytesMut) {
        let parts: Vec<Part> =
            answer.events.iter().map(|event| self.writing.ring.part(event)).collect();
        let length = answer.head.encoded_len() + parts.iter().map(Part::bytes).sum::<usize>();
        let Ok(told) = u32::try_from(length) else {
            self.end = Some(Unfit::LongWatchResponse { bytes: length }.into());
            return;
        };
        piece.reserve((PREFIX_BYTES + length).min(2 * PIECE_BYTES));
        piece.put_u8(0);
        piece.put_u32(told);
        answer.head.encode(piece).expect("the buffer grows");
        self.rest = parts.into_iter();
    }

    fn trailers(&mut self) -> Result<Frame<Bytes>, Status> {
        self.is_over = true;
        let mut trailers = HeaderMap::new();
        self.end.take().expect("the answers have ended").add_header(&mut trailers)?;
        Ok(Frame::trailers(trailers))
    }
}

impl<S: Stream<Item = Result<Answer, Status>> + Unpin> http_body::Body for Pieces<S> {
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
            // The rest of a long answer is much to write too.
            if this.first.as_ref().is_none_or(|first| first.waiting_bytes >= CROWDED_BYTES) {
                let is_proven = this.written_bytes >= PROVEN_BYTES;
                this.turn = Some(Arc::clone(&this.writing).turn(is_proven));
            }
        }
        if let Some(turn) = &mut this.turn {
            ready!(turn.as_mut().poll(cx));
            this.turn = None;
        }
        let piece = this.piece(cx);
        this.written_bytes += piece.len();
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.is_over
    }
}
