//! Accepts requests with an invalid HTTP/2 `:authority`, which older etcd clients set to the full endpoint URL.
//!
//! etcd serves such requests, but h2 rejects them as malformed before any service sees them. This module therefore
//! overwrites the value before h2 reads it. No service uses the authority.
//!
//! The client may store the field in its HPACK dynamic table and refer to it by index later (RFC 7541, section 2.3).
//! The indexes stay valid, because they count from the newest entry. The new value is never longer than the old one,
//! so h2 never evicts an entry before the client does.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

use super::read_timeout::Opening;
use crate::Stream;

mod block;
#[cfg(test)]
mod tests;

/// The HTTP/2 connection preface.
pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Size of an HTTP/2 frame header (length, type, flags and stream id), in bytes.
pub(super) const FRAME_HEAD: usize = 9;
/// The frame type of HEADERS, which starts a request.
pub(super) const HEADERS: u8 = 1;
/// h2's default maximum frame size, in bytes.
pub(super) const FRAME_MAX_BYTES: usize = 16 << 10;
/// Buffer space for one read, in bytes.
const READ_BYTES: usize = 8 << 10;

/// A client connection on which invalid `:authority` values are rewritten.
pub(super) struct AnyAuthority {
    stream: Box<dyn Stream>,
    /// The scan state. `None` once scanning has ended and bytes go straight to h2.
    arrived: Option<Scanner>,
    /// Marked as finished when the HTTP/2 preface arrives.
    opening: Opening,
}

impl AnyAuthority {
    pub(super) fn new(stream: Box<dyn Stream>) -> Self {
        AnyAuthority { stream, arrived: Some(Scanner::default()), opening: Opening::default() }
    }

    pub(super) fn opening(&self) -> Opening {
        self.opening.clone()
    }
}

/// Bytes received from the client but not yet read by h2: at most one HEADERS frame plus one read.
#[derive(Default)]
struct Scanner {
    bytes: BytesMut,
    /// The number of leading bytes that h2 may read.
    ready: usize,
    /// The number of bytes until the next frame header.
    skip: usize,
    stage: Stage,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Preface,
    /// Waiting for the first request, which shows whether this client needs rewriting.
    FirstRequest,
    /// Scanning every request: the client sent an invalid `:authority`, and may resend it after an HPACK eviction.
    EveryRequest,
    Over,
}

impl Scanner {
    /// Scans the buffer and releases all bytes to h2, except those of an incomplete HEADERS frame.
    fn scan(&mut self) {
        if self.stage == Stage::Preface {
            let length = self.bytes.len().min(PREFACE.len());
            if self.bytes[..length] != PREFACE[..length] {
                self.stage = Stage::Over;
            } else if length == PREFACE.len() {
                (self.stage, self.skip) = (Stage::FirstRequest, length);
            } else {
                return;
            }
        }
        while self.stage != Stage::Over && self.scan_frame().is_some() {}
        if self.stage == Stage::Over {
            self.ready = self.bytes.len();
        }
    }

    /// Scans the next frame. Returns `None` if more bytes are needed.
    fn scan_frame(&mut self) -> Option<()> {
        let before = self.skip.min(self.bytes.len() - self.ready);
        self.ready += before;
        self.skip -= before;
        let (head, rest) = self.bytes[self.ready..].split_first_chunk_mut::<FRAME_HEAD>()?;
        let [high, middle, low, kind, flags, ..] = *head;
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        if kind == HEADERS && length <= FRAME_MAX_BYTES {
            if block::rewrite_authority(flags, rest.get_mut(..length)?) {
                self.stage = Stage::EveryRequest;
            } else if self.stage == Stage::FirstRequest {
                self.stage = Stage::Over;
            }
        }
        self.skip = FRAME_HEAD + length;
        Some(())
    }
}

impl AsyncRead for AnyAuthority {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let AnyAuthority { stream, arrived: state, opening } = self.get_mut();
        while let Some(arrived) = state {
            if arrived.ready > 0 {
                let count = arrived.ready.min(buffer.remaining());
                buffer.put_slice(&arrived.bytes[..count]);
                arrived.bytes.advance(count);
                arrived.ready -= count;
                return Poll::Ready(Ok(()));
            }
            if arrived.stage == Stage::Over {
                *state = None;
                break;
            }
            arrived.bytes.reserve(READ_BYTES);
            if ready!(pin!(stream.read_buf(&mut arrived.bytes)).poll(cx))? == 0 {
                arrived.stage = Stage::Over;
            }
            arrived.scan();
            if matches!(arrived.stage, Stage::FirstRequest | Stage::EveryRequest) {
                opening.finish();
            }
        }
        Pin::new(stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for AnyAuthority {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
