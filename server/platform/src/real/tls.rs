//! TLS below the seam: a server never knows whether a stream is encrypted.
//!
//! Files are read again when they have changed, so certificates are replaced without a restart.

mod anybody;
mod dialect;
mod entrance;
mod files;
mod guests;
mod lazy;
mod origin;
mod outward;
mod revoked;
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

use anybody::Anybody;
use files::{Reloading, roots, system_roots};
use guests::Door;

pub use dialect::{Dialect, Version};
pub(super) use entrance::Entrance;
pub use guests::Guests;
pub(super) use lazy::Lazy;
pub use outward::{Outward, Trust};

/// What a member shows on one kind of its addresses, and what it asks of those who connect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    /// Who connects there: `client` or `peer`.
    pub whose: &'static str,
    /// A certificate; none for one that is made up at each start, which nobody can verify.
    pub certificate: Option<Files>,
    /// The one that is shown where this member connects, if that is another.
    pub abroad: Option<Files>,
    /// What is asked of those who connect; their authority is also that of those this member connects to.
    pub guests: Guests,
    /// What is spoken.
    pub dialect: Dialect,
}

/// A certificate with its chain, and its key, as PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// The certificates.
    pub certificate: PathBuf,
    /// The key.
    pub key: PathBuf,
}

/// Which addresses are encrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Security {
    /// Addresses that this member listens on.
    pub listens: BTreeMap<SocketAddr, Credentials>,
    /// Those of them that take connections in the clear as well.
    pub plain: BTreeSet<SocketAddr>,
    /// Addresses that this member connects to, with the name that each has to prove, and what this
    /// member shows there.
    pub connects: BTreeMap<SocketAddr, (String, Credentials)>,
    /// What this member shows to peers that come later.
    pub peers: Option<Credentials>,
}

/// The same, ready for use.
#[derive(Default)]
pub(super) struct Tls {
    listens: BTreeMap<SocketAddr, Entrance>,
    connects: RwLock<BTreeMap<SocketAddr, Proof>>,
    peers: Option<TlsConnector>,
}

/// The name that somebody has to prove, and who checks that; or why this member cannot connect.
type Proof = Result<(ServerName<'static>, TlsConnector), &'static str>;

impl Tls {
    pub(super) fn new(security: Security) -> io::Result<Tls> {
        let Security { listens, plain, connects, peers } = security;
        let listens = listens.into_iter().map(|(addr, own)| {
            let takes_plain = plain.contains(&addr);
            let (whose, checks_origin) = (own.whose, own.guests.checks_origin);
            Ok((addr, Entrance { acceptor: acceptor(&own)?, whose, takes_plain, checks_origin }))
        });
        let connects = connects.into_iter().map(|(addr, (name, own))| {
            let name = ServerName::try_from(name).map_err(io::Error::other)?;
            Ok((addr, Ok((name, connector(&own)?))))
        });
        Ok(Tls {
            listens: listens.collect::<io::Result<_>>()?,
            connects: RwLock::new(connects.collect::<io::Result<_>>()?),
            peers: peers.map(|own| connector(&own)).transpose()?,
        })
    }

    pub(super) fn entrance(&self, addr: SocketAddr) -> Option<Entrance> {
        self.listens.get(&addr).cloned()
    }

    pub(super) fn connector(&self, addr: SocketAddr) -> Option<Proof> {
        self.connects.read().expect("no holder panics").get(&addr).cloned()
    }

    /// A peer came while the member runs. For an address that the flags name, the flags count.
    pub(super) fn expect(&self, addr: SocketAddr, host: &str) {
        let proof = match (&self.peers, ServerName::try_from(host.to_owned())) {
            (Some(connector), Ok(name)) => Ok((name, connector.clone())),
            (None, _) => {
                Err("the URL asks for TLS: start with --peer-cert-file or --peer-auto-tls")
            }
            (_, Err(_)) => Err("the URL asks for TLS, and no certificate can name its host"),
        };
        self.connects.write().expect("no holder panics").entry(addr).or_insert(proof);
    }

    /// A peer's URL asks for no TLS any more. An address that this member can encrypt stays encrypted.
    pub(super) fn expect_plain(&self, addr: SocketAddr) {
        let mut connects = self.connects.write().expect("no holder panics");
        connects.retain(|known, proof| *known != addr || proof.is_ok());
    }
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

fn acceptor(own: &Credentials) -> io::Result<TlsAcceptor> {
    let builder = ServerConfig::builder_with_provider(own.dialect.provider()?)
        .with_protocol_versions(&own.dialect.versions())
        .map_err(io::Error::other)?;
    let builder = match &own.guests.trusted_ca {
        None => builder.with_no_client_auth(),
        Some(authority) => {
            builder.with_client_cert_verifier(Arc::new(Door::new(&own.guests, authority)?))
        }
    };
    let mut config = if let Some(files) = &own.certificate {
        builder.with_cert_resolver(Arc::new(Reloading::new(files.clone())?))
    } else {
        let (certificates, key) = made_up()?;
        builder.with_single_cert(certificates, key).map_err(io::Error::other)?
    };
    if own.guests.trusted_ca.is_some() {
        // A resumed session shows no certificate, and would outlive the end or the revocation of that certificate.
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
        Some(path) => builder.with_root_certificates(roots(path)?),
        // As Go does: whoever has no authority of his own believes those of the system.
        None if own.certificate.is_some() => builder.with_root_certificates(system_roots()),
        None => builder.dangerous().with_custom_certificate_verifier(Arc::new(Anybody)),
    };
    let mut config = match own.abroad.as_ref().or(own.certificate.as_ref()) {
        Some(files) => builder.with_client_cert_resolver(Arc::new(Reloading::new(files.clone())?)),
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(TlsConnector::from(Arc::new(config)))
}

/// A certificate that signs itself.
fn made_up() -> io::Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>)> {
    let names = vec!["localhost".to_owned()];
    let made = rcgen::generate_simple_self_signed(names).map_err(io::Error::other)?;
    let key =
        PrivateKeyDer::try_from(made.signing_key.serialize_der()).map_err(io::Error::other)?;
    Ok((vec![made.cert.der().clone()], key))
}
