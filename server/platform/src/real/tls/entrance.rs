//! The entrance to an encrypted address: who comes in, and what is said of those who do not.

use std::io;
use std::net::SocketAddr;

use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use super::guests::explain;
use super::origin::{self, Resolver};
use crate::Stream;

/// The first byte of a handshake.
///
/// # Source
/// RFC 8446, section 5.1.
const HANDSHAKE: u8 = 22;

/// See the head of the file.
#[derive(Clone)]
pub(in crate::real) struct Entrance {
    pub(super) acceptor: TlsAcceptor,
    /// Who connects there: `client` or `peer`.
    pub(super) whose: &'static str,
    /// Whether connections in the clear are taken as well.
    pub(super) takes_plain: bool,
    /// Whether a certificate has to be for the address from which it is shown.
    pub(super) checks_origin: bool,
}

impl Entrance {
    /// Whether whoever came speaks in the clear, and may.
    pub(in crate::real) async fn is_passed_by(&self, stream: &TcpStream) -> io::Result<bool> {
        let mut first = [HANDSHAKE];
        if self.takes_plain {
            stream.peek(&mut first).await?;
        }
        Ok(first != [HANDSHAKE])
    }

    /// The same entrance for a socket file: nobody has an address there.
    pub(in crate::real) fn without_addresses(self) -> Entrance {
        Entrance { checks_origin: false, ..self }
    }

    /// Makes the handshake, and looks where the certificate comes from.
    ///
    /// # Source
    /// etcd `embed/config_logging.go`: what is logged of a connection that is refused, for whoever watches the log.
    pub(in crate::real) async fn greet(
        self,
        stream: impl Stream + 'static,
        from: SocketAddr,
    ) -> io::Result<Box<dyn Stream>> {
        let admitted = async {
            let stream = self.acceptor.accept(stream).await?;
            let shown = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
            if let Some(certificate) = shown.filter(|_| self.checks_origin) {
                origin::check(certificate, from.ip(), Resolver::SYSTEM).await?;
            }
            io::Result::Ok(stream)
        };
        match admitted.await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => {
                let why = explain(&error, self.whose);
                tracing::warn!(remote_addr = %from, error = why, "rejected connection on {} endpoint", self.whose);
                Err(error)
            }
        }
    }
}
