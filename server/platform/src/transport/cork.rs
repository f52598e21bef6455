//! Batches a connection's writes: buffers them while the connection is polled, and flushes when the poll returns.
//!
//! Without this, h2 makes a system call for each frame with at least 256 bytes of data: one per response that holds a
//! value, and one per 16 KiB of a range response.

use std::future::{Future, poll_fn};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::Stream;

/// Maximum buffered bytes. Further writes wait until the buffer is written to the stream.
const HELD_BYTES_MAX: usize = 64 << 10;

/// A buffered stream whose `flush` is a no-op; [`Corked::flushing`] flushes instead. Clones share the stream.
#[derive(Clone)]
pub(super) struct Corked(Arc<Mutex<WriteBuffer>>);

struct WriteBuffer {
    stream: Box<dyn Stream>,
    bytes: BytesMut,
    /// Whether a flush is due. Avoids touching a stream whose TLS handshake failed, which must not be used again.
    has_written: bool,
}

impl WriteBuffer {
    fn poll_written(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.bytes.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.bytes))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.bytes.advance(written),
            }
        }
        Poll::Ready(Ok(()))
    }

    fn poll_flushed(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.has_written {
            ready!(self.poll_written(cx))?;
            ready!(Pin::new(&mut self.stream).poll_flush(cx))?;
            // An idle connection keeps no buffer.
            (self.bytes, self.has_written) = (BytesMut::new(), false);
        }
        Poll::Ready(Ok(()))
    }
}

impl Corked {
    pub(super) fn new(stream: Box<dyn Stream>) -> Corked {
        Corked(Arc::new(Mutex::new(WriteBuffer {
            stream,
            bytes: BytesMut::new(),
            has_written: false,
        })))
    }

    /// Drives `connection`, flushing this stream after each poll. A write error ends the connection.
    pub(super) fn flushing<'a, E: From<io::Error>>(
        &'a self,
        mut connection: Pin<&'a mut (dyn Future<Output = Result<(), E>> + Send)>,
    ) -> impl Future<Output = Result<(), E>> + Send + Unpin {
        poll_fn(move |cx| match (connection.as_mut().poll(cx), self.held().poll_flushed(cx)) {
            (Poll::Pending, Poll::Ready(Err(error))) => Poll::Ready(Err(error.into())),
            (polled, _) => polled,
        })
    }

    fn held(&self) -> MutexGuard<'_, WriteBuffer> {
        self.0.lock().expect("lock poisoned")
    }
}

impl AsyncRead for Corked {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.held().stream).poll_read(cx, into)
    }
}

impl AsyncWrite for Corked {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut held = self.held();
        if held.bytes.len() == HELD_BYTES_MAX {
            ready!(held.poll_written(cx))?;
        }
        held.has_written = true;
        let before = held.bytes.len();
        for part in parts {
            let taken = part.len().min(HELD_BYTES_MAX - held.bytes.len());
            held.bytes.extend_from_slice(&part[..taken]);
        }
        Poll::Ready(Ok(held.bytes.len() - before))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut held = self.held();
        ready!(held.poll_flushed(cx))?;
        Pin::new(&mut held.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
#[cfg(not(madsim))]
mod tests {
    use std::future::pending;
    use std::pin::pin;

    use futures_util::FutureExt as _;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};

    use super::*;

    /// Returns both ends of a pipe with a capacity of 1,000 bytes.
    fn pair() -> (Corked, DuplexStream) {
        let (near, far) = duplex(1000);
        (Corked::new(Box::new(near)), far)
    }

    #[tokio::test]
    async fn bytes_leave_when_the_connection_waits() {
        let ((mut corked, mut far), mut read) = (pair(), [0; 10]);
        for part in [b"one", b"two"] {
            corked.write_all(part).await.unwrap();
            corked.flush().await.unwrap();
        }
        assert!(far.read(&mut read).now_or_never().is_none());
        assert!(corked.flushing::<io::Error>(pin!(pending())).now_or_never().is_none());
        assert_eq!(far.read(&mut read).await.unwrap(), 6);
    }

    #[tokio::test]
    async fn a_full_buffer_blocks_writes_and_loses_nothing() {
        let ((corked, mut far), mut read) = (pair(), Vec::new());
        let bytes: Vec<u8> = (0..3 * HELD_BYTES_MAX).map(|at| (at % 251) as u8).collect();
        let mut near = corked.clone();
        let mut connection = pin!(async {
            near.write_all(&bytes).await?;
            near.shutdown().await
        });
        assert!(corked.flushing(connection.as_mut()).now_or_never().is_none());
        assert!(corked.held().bytes.len() <= HELD_BYTES_MAX);
        tokio::try_join!(corked.flushing(connection), far.read_to_end(&mut read)).unwrap();
        assert_eq!(read, bytes);
    }

    #[tokio::test]
    async fn a_write_that_fails_later_ends_the_connection() {
        let (mut corked, _) = pair();
        corked.write_all(b"lost").await.unwrap();
        let ended = corked.flushing::<io::Error>(pin!(pending())).await;
        assert_eq!(ended.unwrap_err().kind(), io::ErrorKind::BrokenPipe);
    }
}
