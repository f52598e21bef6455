//! Decides which inbound HTTP/2 frames go to h2 now, and which DATA payloads are held back.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::{replace, take};
use std::task::Waker;

use bytes::{Buf as _, BufMut as _, BytesMut};
use futures_util::task::AtomicWaker;
use tokio::io::ReadBuf;

use crate::transport::authority::{FRAME_HEAD, FRAME_MAX_BYTES, HEADERS, PREFACE};

/// Frame types and flags (RFC 9113, section 6).
const DATA: u8 = 0;
const RST_STREAM: u8 = 3;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 0x1;
const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;

/// A DATA frame with a shorter payload counts against h2's limit on unread small frames, unless it ends the stream.
///
/// # Source
/// h2 `proto/mod.rs`, `DEFAULT_DATA_FRAME_OVERHEAD_THRESHOLD`.
const SMALL_BYTES: usize = 256;

/// New streams wait while this many cancelled calls are still running, since the stream limit does not count them.
const CANCELLED_MAX: usize = 10_000;

/// The connection's next action, once h2 has read the buffered output.
#[derive(Clone, Copy)]
pub(super) enum Next {
    /// Read more input.
    Read,
    /// Let hyper dispatch the newest stream, because another stream follows.
    Dispatch,
    /// Wait until a cancelled call ends.
    Wait,
    /// Hand the remaining bytes to hyper unchanged.
    PassThrough,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Preface,
    Frames,
    /// Between HEADERS and the last CONTINUATION, where no other frame may be inserted.
    HeaderBlock,
    PassThrough,
}

#[derive(Clone, Copy)]
struct Head {
    length: usize,
    kind: u8,
    flags: u8,
    id: u32,
}

impl Head {
    fn parse(bytes: &[u8]) -> Option<Head> {
        let [high, middle, low, kind, flags, id @ ..] = *bytes.first_chunk::<FRAME_HEAD>()?;
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        Some(Head { length, kind, flags, id: u32::from_be_bytes(id) & (u32::MAX >> 1) })
    }
}

/// A stream whose request body has not been dropped.
#[derive(Default)]
struct Request {
    /// Payload not yet passed to h2; shorter than [`SMALL_BYTES`].
    held: Vec<u8>,
    /// The number of small frames passed to h2 but not yet read by the service.
    small_frames: usize,
    /// Whether the service has read everything passed to h2 and is waiting for more.
    is_waiting: bool,
    is_cancelled: bool,
}

/// The inbound frames of one connection.
#[derive(Default)]
pub(super) struct Frames {
    stage: Stage,
    /// Bytes that h2 may read.
    output: BytesMut,
    requests: BTreeMap<u32, Request>,
    /// Streams whose service is waiting while a payload is held back.
    starved: BTreeSet<u32>,
    /// Payloads for dropped request bodies. h2 must still receive them for flow control, and they are merged too,
    /// because even discarded small frames count against its budget.
    unwanted: BTreeMap<u32, Vec<u8>>,
    /// The sum of `small_frames` over `requests`.
    small_total: usize,
    /// The number of unread small frames that h2 accepts. Any request may use the first quarter, and only waiting
    /// requests the next half. The last quarter is reserved for payloads that must precede trailers or a reset.
    budget: usize,
    cancelled: usize,
    newest_id: u32,
    /// The newest stream, until hyper dispatches its request.
    undispatched: Option<u32>,
    /// Whether hyper has had a chance to dispatch the newest stream.
    is_offered: bool,
    connection: AtomicWaker,
}

impl Frames {
    pub(super) fn new(connection_window_bytes: u32) -> Frames {
        let budget = (connection_window_bytes as usize / 2 / SMALL_BYTES).max(100);
        Frames { budget, ..Frames::default() }
    }

    pub(super) fn register(&self, connection: &Waker) {
        self.connection.register(connection);
    }

    /// Moves complete frames from `input` to the output, together with the held payloads that are due.
    pub(super) fn scan(&mut self, input: &mut BytesMut) -> Next {
        let next = loop {
            if let Some(next) = self.step(input) {
                break next;
            }
        };
        if self.stage == Stage::Frames {
            self.flush_unwanted();
            while self.small_total < self.budget / 4 * 3
                && let Some(id) = self.starved.pop_first()
            {
                self.flush(id, 0);
            }
        }
        next
    }

    /// Copies output into `buffer`. Returns false if there is no output.
    pub(super) fn read(&mut self, buffer: &mut ReadBuf<'_>) -> bool {
        if self.output.is_empty() {
            return false;
        }
        let count = self.output.len().min(buffer.remaining());
        buffer.put_slice(&self.output[..count]);
        self.output.advance(count);
        if self.output.is_empty() {
            self.output = BytesMut::new();
        }
        true
    }

    /// Releases all held payloads at the end of the input.
    pub(super) fn finish(&mut self) {
        let ids: Vec<u32> = self.requests.keys().copied().collect();
        for id in ids {
            self.flush(id, 0);
        }
        self.stage = Stage::PassThrough;
    }

    /// Gives hyper one chance to dispatch the newest stream: the first call returns true. If the stream is still
    /// undispatched at the next call, h2 has refused it, so it is closed.
    pub(super) fn offer(&mut self) -> bool {
        if !replace(&mut self.is_offered, true) {
            return true;
        }
        if let Some(id) = self.undispatched.take() {
            self.close(id);
        }
        false
    }

    /// Returns the stream id of the request that hyper is dispatching.
    pub(super) fn dispatch(&mut self) -> Option<u32> {
        self.undispatched.take()
    }

    /// Records that the service is waiting for more of the body of stream `id`.
    pub(super) fn wait(&mut self, id: u32) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        request.is_waiting = true;
        if !request.held.is_empty() && self.starved.insert(id) {
            self.connection.wake();
        }
    }

    /// Records that the service has read a frame of `bytes` bytes.
    pub(super) fn consume(&mut self, id: u32, bytes: usize) {
        if bytes < SMALL_BYTES
            && let Some(request) = self.requests.get_mut(&id)
            && request.small_frames > 0
        {
            request.small_frames -= 1;
            self.small_total -= 1;
            if !self.starved.is_empty() {
                self.connection.wake();
            }
        }
    }

    /// Records that the request body was dropped, which also frees the frames that h2 had buffered for it.
    pub(super) fn close(&mut self, id: u32) {
        let Some(request) = self.requests.remove(&id) else { return };
        let was_blocked = self.cancelled >= CANCELLED_MAX;
        self.small_total -= request.small_frames;
        self.cancelled -= usize::from(request.is_cancelled);
        self.starved.remove(&id);
        if !request.held.is_empty() {
            self.unwanted.insert(id, request.held);
        }
        if was_blocked || !self.starved.is_empty() || !self.unwanted.is_empty() {
            self.connection.wake();
        }
    }

    /// Handles the preface or one frame. Returns `Some` when the scan cannot continue.
    fn step(&mut self, input: &mut BytesMut) -> Option<Next> {
        if self.stage == Stage::PassThrough {
            self.output.unsplit(take(input));
            return Some(Next::PassThrough);
        }
        if self.stage == Stage::Preface {
            if input.starts_with(PREFACE) {
                self.output.unsplit(input.split_to(PREFACE.len()));
                self.stage = Stage::Frames;
            } else if PREFACE.starts_with(&input[..]) {
                return Some(Next::Read);
            } else {
                self.stage = Stage::PassThrough;
            }
            return None;
        }
        let Some(head) = Head::parse(&input[..]) else { return Some(Next::Read) };
        if head.length > FRAME_MAX_BYTES {
            // Pass the oversized frame through; h2 will close the connection when it reads it.
            self.stage = Stage::PassThrough;
            return None;
        }
        if input.len() < FRAME_HEAD + head.length {
            return Some(Next::Read);
        }
        if head.kind == HEADERS && head.id > self.newest_id {
            if self.undispatched.is_some() {
                return Some(Next::Dispatch);
            }
            if self.cancelled >= CANCELLED_MAX {
                return Some(Next::Wait);
            }
            (self.newest_id, self.undispatched, self.is_offered) = (head.id, Some(head.id), false);
            self.requests.insert(head.id, Request::default());
        }
        let frame = input.split_to(FRAME_HEAD + head.length);
        // Padding counts for flow control, so a padded frame is not rewritten.
        if self.stage == Stage::Frames && head.kind == DATA && head.flags & PADDED == 0 {
            self.data(head, frame);
        } else {
            self.forward(head, frame);
        }
        None
    }

    /// Passes a frame on unchanged, after the payloads that must precede the frame.
    fn forward(&mut self, head: Head, frame: BytesMut) {
        if self.stage == Stage::Frames {
            self.flush_unwanted();
            if matches!(head.kind, DATA | HEADERS | RST_STREAM) {
                self.flush(head.id, 0);
            }
        }
        if head.kind == RST_STREAM
            && let Some(request) = self.requests.get_mut(&head.id)
            && !replace(&mut request.is_cancelled, true)
        {
            self.cancelled += 1;
        }
        let is_open = matches!(head.kind, HEADERS | CONTINUATION) && head.flags & END_HEADERS == 0;
        self.stage = if is_open { Stage::HeaderBlock } else { Stage::Frames };
        self.output.unsplit(frame);
    }

    fn data(&mut self, head: Head, frame: BytesMut) {
        let flags = head.flags & END_STREAM;
        let Some(request) = self.requests.get_mut(&head.id) else {
            let payload = self.unwanted.entry(head.id).or_default();
            payload.extend_from_slice(&frame[FRAME_HEAD..]);
            if flags == END_STREAM || payload.len() >= FRAME_MAX_BYTES / 2 {
                write_data(&mut self.output, head.id, flags, &take(payload));
            }
            return;
        };
        let is_small = flags == 0 && head.length < SMALL_BYTES;
        // h2 accepts only 100 empty DATA frames per connection.
        let fits = head.length > 0 && self.small_total < self.budget / 4;
        if request.held.is_empty() && (fits || !is_small) {
            request.is_waiting = false;
            request.small_frames += usize::from(is_small);
            self.small_total += usize::from(is_small);
            self.output.unsplit(frame);
            return;
        }
        request.held.extend_from_slice(&frame[FRAME_HEAD..]);
        if flags == END_STREAM || request.held.len() >= SMALL_BYTES {
            self.flush(head.id, flags);
        } else if request.is_waiting {
            self.starved.insert(head.id);
        }
    }

    /// Passes the held payload of stream `id`, if any, to h2.
    fn flush(&mut self, id: u32, flags: u8) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        if request.held.is_empty() {
            return;
        }
        let payload = take(&mut request.held);
        let is_small = flags == 0 && payload.len() < SMALL_BYTES;
        request.is_waiting = false;
        request.small_frames += usize::from(is_small);
        self.small_total += usize::from(is_small);
        self.starved.remove(&id);
        write_data(&mut self.output, id, flags, &payload);
    }

    fn flush_unwanted(&mut self) {
        while let Some((id, payload)) = self.unwanted.pop_first() {
            if !payload.is_empty() {
                write_data(&mut self.output, id, 0, &payload);
            }
        }
    }
}

/// Writes a DATA frame. An oversized payload is split in half, so that neither frame counts as small.
fn write_data(output: &mut BytesMut, id: u32, flags: u8, payload: &[u8]) {
    if payload.len() > FRAME_MAX_BYTES {
        let (first, second) = payload.split_at(payload.len() / 2);
        write_data(output, id, 0, first);
        write_data(output, id, flags, second);
    } else {
        output.put_uint(payload.len() as u64, 3);
        output.put_slice(&[DATA, flags]);
        output.put_u32(id);
        output.put_slice(payload);
    }
}
