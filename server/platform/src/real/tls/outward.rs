//! The way to a service that is no member of the cluster, such as one for discovery.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::anybody::Anybody;
use super::files::{Reloading, roots, system_roots};
use super::{Files, provider};
use crate::{BoxFuture, Listener, Net, Stream};

/// How a service is verified, and what is shown to the service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trust {
    /// The authority of the service; the authorities of the system count where none is named.
    pub authority: Option<PathBuf>,
    /// The service is not verified at all.
    pub believes_anybody: bool,
    /// The certificate of the caller.
    pub shown: Option<Files>,
}

/// A network in which every address leads to one service.
pub struct Outward {
    host: String,
    port: u16,
    tls: Option<(ServerName<'static>, TlsConnector)>,
}

impl Outward {
    /// The way is encrypted where `trust` is given; `protocol` is offered then, as `h2`.
    ///
    /// # Errors
    /// When a certificate cannot be used.
    pub fn new(host: &str, port: u16, trust: Option<&Trust>, protocol: &str) -> io::Result<Self> {
        let tls = match trust {
            Some(trust) => {
                let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
                Some((name, connector(trust, protocol)?))
            }
            None => None,
        };
        Ok(Outward { host: host.to_owned(), port, tls })
    }

    /// Looks the host up, and connects; callers bring a deadline.
    pub async fn open(&self) -> io::Result<Box<dyn Stream>> {
        let stream = TcpStream::connect((self.host.as_str(), self.port)).await?;
        stream.set_nodelay(true)?;
        Ok(match &self.tls {
            None => Box::new(stream),
            Some((name, tls)) => Box::new(tls.connect(name.clone(), stream).await?),
        })
    }
}

impl Net for Outward {
    fn listen(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Box::pin(async { Err(io::ErrorKind::Unsupported.into()) })
    }

    fn connect(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(self.open())
    }
}

fn connector(trust: &Trust, protocol: &str) -> io::Result<TlsConnector> {
    let builder = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?;
    let builder = match &trust.authority {
        _ if trust.believes_anybody => {
            builder.dangerous().with_custom_certificate_verifier(Arc::new(Anybody))
        }
        Some(path) => builder.with_root_certificates(roots(path)?),
        None => builder.with_root_certificates(system_roots()),
    };
    let mut config = match &trust.shown {
        Some(files) => builder.with_client_cert_resolver(Arc::new(Reloading::new(files.clone())?)),
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![protocol.into()];
    Ok(TlsConnector::from(Arc::new(config)))
}
