//! Outgoing connections to a service outside the cluster, such as a discovery service.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::accept_any::AcceptAnyCert;
use super::files::{Reloading, system_roots};
use super::pinned::ServerVerifier;
use super::{Files, provider};
use crate::{BoxFuture, Listener, Net, Stream};

/// The TLS client settings for an external service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trust {
    /// The CA that verifies the service. If `None`, the system's root CAs are used.
    pub authority: Option<PathBuf>,
    /// Whether to skip verification of the service's certificate.
    pub believes_anybody: bool,
    /// The client certificate to present.
    pub shown: Option<Files>,
}

/// A [`Net`] that connects to one fixed host and port, whatever address is requested.
pub struct ExternalNet {
    host: String,
    port: u16,
    tls: Option<(ServerName<'static>, TlsConnector)>,
}

impl ExternalNet {
    /// Creates a connector for `host:port`. If `trust` is set, it uses TLS and offers `protocol` (such as `h2`) by
    /// ALPN.
    ///
    /// # Errors
    /// Fails if a certificate cannot be loaded, or if `host` is not a valid TLS server name.
    pub fn new(host: &str, port: u16, trust: Option<&Trust>, protocol: &str) -> io::Result<Self> {
        let tls = match trust {
            Some(trust) => {
                let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
                Some((name, connector(trust, protocol)?))
            }
            None => None,
        };
        Ok(ExternalNet { host: host.to_owned(), port, tls })
    }

    /// Resolves the host and connects. Callers must apply their own deadline.
    pub async fn open(&self) -> io::Result<Box<dyn Stream>> {
        let stream = TcpStream::connect((self.host.as_str(), self.port)).await?;
        stream.set_nodelay(true)?;
        Ok(match &self.tls {
            None => Box::new(stream),
            Some((name, tls)) => Box::new(tls.connect(name.clone(), stream).await?),
        })
    }
}

impl Net for ExternalNet {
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
            builder.dangerous().with_custom_certificate_verifier(Arc::new(AcceptAnyCert))
        }
        Some(path) => builder
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(ServerVerifier::new(path)?)),
        None => builder.with_root_certificates(system_roots()),
    };
    let mut config = match &trust.shown {
        Some(files) => builder.with_client_cert_resolver(Arc::new(Reloading::new(files.clone())?)),
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![protocol.into()];
    Ok(TlsConnector::from(Arc::new(config)))
}
