//! Closes an open connection once the other side's certificate is revoked.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Interval, MissedTickBehavior, interval};
use x509_parser::num_bigint::BigUint;

use super::crl::{RELOAD_INTERVAL, Revoked, serials_of};
use crate::Stream;

/// Returns a stream that fails soon after `revoked` lists a certificate of `chain`, or an error if it does already.
#[expect(clippy::disallowed_methods, reason = "TLS runs only on the real platform")]
pub(in crate::real) fn guard(
    stream: impl Stream + 'static,
    chain: &[CertificateDer<'_>],
    revoked: Option<Arc<Revoked>>,
) -> io::Result<Box<dyn Stream>> {
    let Some(revoked) = revoked else { return Ok(Box::new(stream)) };
    let serials = serials_of(chain).filter(|serials| !revoked.still_lists(serials));
    let mut checks = interval(RELOAD_INTERVAL);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let serials = serials.ok_or_else(refusal)?;
    Ok(Box::new(Revocable { stream, revoked, serials, checks, is_revoked: false }))
}

fn refusal() -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, "the certificate is revoked")
}

struct Revocable<S> {
    stream: S,
    revoked: Arc<Revoked>,
    serials: Vec<BigUint>,
    checks: Interval,
    is_revoked: bool,
}

impl<S: Unpin> Revocable<S> {
    /// Returns the stream, unless it is revoked. The timer also wakes a connection that is idle.
    fn checked(&mut self, cx: &mut Context<'_>) -> io::Result<Pin<&mut S>> {
        while !self.is_revoked && self.checks.poll_tick(cx).is_ready() {
            self.is_revoked = self.revoked.still_lists(&self.serials);
            if self.is_revoked {
                tracing::warn!("closing a connection whose certificate was revoked");
            }
        }
        if self.is_revoked { Err(refusal()) } else { Ok(Pin::new(&mut self.stream)) }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Revocable<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.get_mut().checked(cx)?.poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Revocable<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().checked(cx)?.poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}
