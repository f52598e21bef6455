//! Lets clients in whose `:authority` is none: older ones of etcd send an endpoint's whole URL.
//!
//! etcd serves such requests, while h2 refuses them as malformed and hands them to nobody. So the value is overwritten
//! on its way to h2. No service asks for the authority.
//!
//! The client may keep the field in its HPACK table and name it by a number in later requests (RFC 7541, section 2.3).
//! The numbers stay right, since they count from the newest entry. The new value is never longer than the old one, so
//! h2 drops no entry before the client does.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

use super::slow::Opening;
use crate::Stream;

mod block;
#[cfg(test)]
mod tests;

/// How a connection of HTTP/2 begins.
pub(super) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// A frame begins with its length, kind, flags and stream.
pub(super) const FRAME_HEAD: usize = 9;
/// The kind of the frames that begin a request.
pub(super) const HEADERS: u8 = 1;
/// The longest frame that h2 takes unless it is told otherwise.
pub(super) const FRAME_MAX_BYTES: usize = 16 << 10;
/// Room for one read.
const READ_BYTES: usize = 8 << 10;

/// The connection of a client that may send any `:authority`.
pub(super) struct AnyAuthority {
    stream: Box<dyn Stream>,
    /// None as soon as nothing is left to look for: then the bytes go straight to h2.
    arrived: Option<Arrived>,
    /// Is told when the preface has come.
    opening: Opening,
}

impl AnyAuthority {
    pub(super) fn new(stream: Box<dyn Stream>) -> Self {
        AnyAuthority { stream, arrived: Some(Arrived::default()), opening: Opening::default() }
    }

    pub(super) fn opening(&self) -> Opening {
        self.opening.clone()
    }
}

/// What a client has sent and h2 has not read: at most one frame of headers and one read.
#[derive(Default)]
struct Arrived {
    bytes: BytesMut,
    /// How many of the bytes h2 may read.
    ready: usize,
    /// How many bytes come before the next frame.
    skip: usize,
    stage: Stage,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Preface,
    /// The first request shows whether the client needs any help.
    FirstRequest,
    /// The client does, and may send the value again when its table has lost it.
    EveryRequest,
    Over,
}

impl Arrived {
    /// Makes all bytes ready but those of a frame of headers that is not complete.
    fn look(&mut self) {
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
        while self.stage != Stage::Over && self.look_at_frame().is_some() {}
        if self.stage == Stage::Over {
            self.ready = self.bytes.len();
        }
    }

    /// None where the bytes end before the frame can be judged.
    fn look_at_frame(&mut self) -> Option<()> {
        let before = self.skip.min(self.bytes.len() - self.ready);
        self.ready += before;
        self.skip -= before;
        let (head, rest) = self.bytes[self.ready..].split_first_chunk_mut::<FRAME_HEAD>()?;
        let [high, middle, low, kind, flags, ..] = *head;
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        if kind == HEADERS && length <= FRAME_MAX_BYTES {
            if block::mend(flags, rest.get_mut(..length)?) {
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
            arrived.look();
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
