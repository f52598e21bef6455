//! A stream that performs its TLS handshake on first use.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream whose handshake is driven by the first read or write, so that a slow client cannot block the accept loop.
pub(in crate::real) enum Lazy<F, S> {
    /// The handshake has not completed.
    Handshake(F),
    /// The handshake succeeded.
    Open(S),
    /// The handshake failed with this error kind, and must not be polled again.
    Failed(io::ErrorKind),
}

impl<F, S> Lazy<F, S>
where
    F: Future<Output = io::Result<S>> + Unpin,
    S: Unpin,
{
    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Pin<&mut S>>> {
        if let Lazy::Handshake(handshake) = self {
            let opened = ready!(Pin::new(handshake).poll(cx));
            *self = Lazy::Open(opened.inspect_err(|error| *self = Lazy::Failed(error.kind()))?);
        }
        match self {
            Lazy::Open(stream) => Poll::Ready(Ok(Pin::new(stream))),
            Lazy::Failed(kind) => {
                Poll::Ready(Err(io::Error::new(*kind, "the TLS handshake failed")))
            }
            Lazy::Handshake(_) => unreachable!("the handshake was polled to completion above"),
        }
    }
}

impl<F, S> AsyncRead for Lazy<F, S>
where
    F: Future<Output = io::Result<S>> + Unpin,
    S: AsyncRead + Unpin,
{
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_open(cx))?.poll_read(cx, buffer)
    }
}

impl<F, S> AsyncWrite for Lazy<F, S>
where
    F: Future<Output = io::Result<S>> + Unpin,
    S: AsyncWrite + Unpin,
{
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.get_mut().poll_open(cx))?.poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_open(cx))?.poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_open(cx))?.poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, Empty};

    use super::*;

    #[tokio::test]
    async fn after_a_failed_handshake_everything_fails() {
        let refused = async { Err(io::Error::new(io::ErrorKind::InvalidData, "a stranger")) };
        let mut stream = Lazy::<_, Empty>::Handshake(Box::pin(refused));
        assert_eq!(stream.read_u8().await.unwrap_err().to_string(), "a stranger");
        assert_eq!(stream.read_u8().await.unwrap_err().kind(), io::ErrorKind::InvalidData);
        assert!(stream.write_u8(1).await.is_err());
        assert!(stream.flush().await.is_err());
        assert!(stream.shutdown().await.is_err());
    }
}
