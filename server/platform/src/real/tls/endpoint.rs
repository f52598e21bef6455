//! The server side of the TLS handshake, including the logging of rejected connections.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use super::client_auth::{common_name, explain};
use super::crl::Revoked;
use super::revocable;
use super::san_check::{self, Resolver};
use crate::{Stream, TlsSession};

/// The TLS record type of a handshake, which is the first byte that a TLS client sends.
///
/// # Source
/// RFC 8446, section 5.1.
const HANDSHAKE: u8 = 22;

/// The TLS acceptor of one listener, with its admission options.
#[derive(Clone)]
pub(in crate::real) struct TlsEndpoint {
    pub(super) acceptor: TlsAcceptor,
    /// The kind of endpoint, for log messages: `client` or `peer`.
    pub(super) whose: &'static str,
    /// Whether the listener also accepts plaintext connections.
    pub(super) takes_plain: bool,
    /// Whether the client certificate's SANs must match the connection's source address.
    pub(super) checks_origin: bool,
    /// Whether only listed common names are accepted.
    pub(super) lists_names: bool,
    pub(super) revoked: Option<Arc<Revoked>>,
}

impl TlsEndpoint {
    /// Returns true if the listener accepts plaintext and the client does not start with a TLS handshake.
    pub(in crate::real) async fn is_allowed_plaintext(
        &self,
        stream: &TcpStream,
    ) -> io::Result<bool> {
        let mut first = [HANDSHAKE];
        if self.takes_plain {
            stream.peek(&mut first).await?;
        }
        Ok(first != [HANDSHAKE])
    }

    /// Disables the source address check, for Unix sockets.
    pub(in crate::real) fn without_addresses(self) -> TlsEndpoint {
        TlsEndpoint { checks_origin: false, ..self }
    }

    /// Performs the handshake and, if enabled, checks the client certificate against the source address.
    ///
    /// # Source
    /// The log line for a rejected connection matches etcd's (`embed/config_logging.go`), for log-based alerts.
    pub(in crate::real) async fn handshake(
        self,
        stream: impl Stream + 'static,
        from: SocketAddr,
        session: TlsSession,
    ) -> io::Result<Box<dyn Stream>> {
        let admitted = async {
            let stream = self.acceptor.accept(stream).await?;
            let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
            let shown = chain.first();
            if let Some(certificate) = shown.filter(|_| self.checks_origin) {
                san_check::check(certificate, self.lists_names, from.ip(), Resolver::SYSTEM)
                    .await?;
            }
            session.establish(shown.and_then(|certificate| common_name(certificate)));
            revocable::guard(stream, &chain, self.revoked)
        };
        admitted.await.inspect_err(|error| {
            let why = explain(error, self.whose);
            tracing::warn!(remote_addr = %from, error = why, "rejected connection on {} endpoint", self.whose);
        })
    }
}
