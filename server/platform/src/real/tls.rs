//! TLS inside the platform layer, so that the server handles encrypted and plaintext streams alike.
//!
//! Certificate files are reloaded when they change, which allows rotation without a restart.

mod accept_any;
mod client_auth;
mod crl;
mod endpoint;
mod external;
mod files;
mod lazy_handshake;
mod pinned;
mod policy;
mod remedy;
pub(super) mod revocable;
mod san_check;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, RwLock};

use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::NoServerSessionStorage;
use rustls::{ClientConfig, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use accept_any::AcceptAnyCert;
use client_auth::ClientVerifier;
use crl::Revoked;
use files::{Reloading, system_roots};
use pinned::ServerVerifier;

pub use client_auth::ClientAuth;
pub(super) use endpoint::TlsEndpoint;
pub use external::{ExternalNet, Trust};
pub(super) use lazy_handshake::Lazy;
pub use policy::{TlsPolicy, Version};
pub(super) use remedy::with_remedy;

/// The TLS configuration for one kind of endpoint (client or peer).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    /// The kind of endpoint, for log messages: `client` or `peer`.
    pub whose: &'static str,
    /// The server certificate. If `None`, a self-signed certificate is generated at each start (auto TLS).
    pub certificate: Option<Files>,
    /// The client certificate for outgoing connections, if it differs from `certificate`.
    pub abroad: Option<Files>,
    /// The requirements for client certificates. Its CA also verifies the servers that this member connects to.
    pub guests: ClientAuth,
    /// The allowed TLS versions and cipher suites.
    pub dialect: TlsPolicy,
}

/// The paths of a PEM certificate chain and its private key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// The certificate chain file.
    pub certificate: PathBuf,
    /// The private key file.
    pub key: PathBuf,
}

/// The TLS configuration of a member, by address.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Security {
    /// The listen addresses that use TLS.
    pub listens: BTreeMap<SocketAddr, Credentials>,
    /// The subset of `listens` that also accepts plaintext connections.
    pub plain: BTreeSet<SocketAddr>,
    /// The remote addresses that use TLS, each with the expected server name and this member's credentials.
    pub connects: BTreeMap<SocketAddr, (String, Credentials)>,
    /// The credentials for connections to peers that are added at run time.
    pub peers: Option<Credentials>,
}

/// The acceptors and connectors built from a [`Security`].
#[derive(Default)]
pub(super) struct Tls {
    listens: BTreeMap<SocketAddr, TlsEndpoint>,
    connects: RwLock<BTreeMap<SocketAddr, ServerCheck>>,
    peers: Option<TlsConnector>,
    /// The revoked peer certificates. This member sends nothing to their holders either.
    pub(super) revoked_peers: Option<Arc<Revoked>>,
}

/// The expected server name and the connector that verifies it, or the reason why TLS to an address is impossible.
type ServerCheck = Result<(ServerName<'static>, TlsConnector), &'static str>;

impl Tls {
    pub(super) fn new(security: Security) -> io::Result<Tls> {
        let Security { listens, plain, connects, peers } = security;
        let listens = listens.into_iter().map(|(addr, own)| {
            let takes_plain = plain.contains(&addr);
            let (whose, checks_origin) = (own.whose, own.guests.checks_origin);
            let (lists_names, revoked) =
                (!own.guests.common_names.is_empty(), own.guests.revocations()?);
            let acceptor = acceptor(&own, revoked.clone())?;
            Ok((
                addr,
                TlsEndpoint { acceptor, whose, takes_plain, checks_origin, lists_names, revoked },
            ))
        });
        let connects = connects.into_iter().map(|(addr, (name, own))| {
            let name = ServerName::try_from(name).map_err(io::Error::other)?;
            Ok((addr, Ok((name, connector(&own)?))))
        });
        Ok(Tls {
            listens: listens.collect::<io::Result<_>>()?,
            connects: RwLock::new(connects.collect::<io::Result<_>>()?),
            revoked_peers: peers.as_ref().map_or(Ok(None), |own| own.guests.revocations())?,
            peers: peers.map(|own| connector(&own)).transpose()?,
        })
    }

    pub(super) fn entrance(&self, addr: SocketAddr) -> Option<TlsEndpoint> {
        self.listens.get(&addr).cloned()
    }

    pub(super) fn connector(&self, addr: SocketAddr) -> Option<ServerCheck> {
        self.connects.read().expect("lock poisoned").get(&addr).cloned()
    }

    /// Requires TLS for a peer added at run time. An address that is already configured keeps its settings.
    pub(super) fn expect(&self, addr: SocketAddr, host: &str) {
        let proof = match (&self.peers, ServerName::try_from(host.to_owned())) {
            (Some(connector), Ok(name)) => Ok((name, connector.clone())),
            (None, _) => {
                Err("the peer URL requires TLS: start with --peer-cert-file or --peer-auto-tls")
            }
            (_, Err(_)) => {
                Err("the peer URL requires TLS, but its host is not a valid TLS server name")
            }
        };
        self.connects.write().expect("lock poisoned").entry(addr).or_insert(proof);
    }

    /// Records that a peer's URL no longer uses TLS. An address with a working TLS configuration stays encrypted.
    pub(super) fn expect_plain(&self, addr: SocketAddr) {
        let mut connects = self.connects.write().expect("lock poisoned");
        connects.retain(|known, proof| *known != addr || proof.is_ok());
    }
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

fn acceptor(own: &Credentials, revoked: Option<Arc<Revoked>>) -> io::Result<TlsAcceptor> {
    let builder = ServerConfig::builder_with_provider(own.dialect.provider()?)
        .with_protocol_versions(&own.dialect.versions())
        .map_err(io::Error::other)?;
    let builder = match &own.guests.trusted_ca {
        None => builder.with_no_client_auth(),
        Some(authority) => builder.with_client_cert_verifier(Arc::new(ClientVerifier::new(
            &own.guests,
            authority,
            revoked,
        )?)),
    };
    let mut config = if let Some(files) = &own.certificate {
        builder.with_cert_resolver(Arc::new(Reloading::new(files.clone())?))
    } else {
        let (certificates, key) = self_signed()?;
        builder.with_single_cert(certificates, key).map_err(io::Error::other)?
    };
    if own.guests.trusted_ca.is_some() {
        // A resumed session skips certificate checks, so it would outlive the certificate's expiry or revocation.
        config.session_storage = Arc::new(NoServerSessionStorage {});
    }
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(TlsAcceptor::from(Arc::new(config)))
}

fn connector(own: &Credentials) -> io::Result<TlsConnector> {
    let builder = ClientConfig::builder_with_provider(own.dialect.provider()?)
        .with_protocol_versions(&own.dialect.versions())
        .map_err(io::Error::other)?;
    let builder = match &own.guests.trusted_ca {
        Some(path) => builder
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(ServerVerifier::new(path)?)),
        // As in Go, fall back to the system's root CAs if no CA is configured.
        None if own.certificate.is_some() => builder.with_root_certificates(system_roots()),
        None => builder.dangerous().with_custom_certificate_verifier(Arc::new(AcceptAnyCert)),
    };
    let mut config = match own.abroad.as_ref().or(own.certificate.as_ref()) {
        Some(files) => builder.with_client_cert_resolver(Arc::new(Reloading::new(files.clone())?)),
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(TlsConnector::from(Arc::new(config)))
}

/// Generates a self-signed certificate and its key.
fn self_signed() -> io::Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)> {
    let names = vec!["localhost".to_owned()];
    let made = rcgen::generate_simple_self_signed(names).map_err(io::Error::other)?;
    let key =
        PrivateKeyDer::try_from(made.signing_key.serialize_der()).map_err(io::Error::other)?;
    Ok((vec![made.cert.der().clone()], key))
}
