//! Lets a client or server present a CA certificate as its leaf certificate, if it is in the trusted CA file.
//!
//! `openssl req -x509` marks its self-signed certificates as CAs, and small clusters often share one. Go accepts it;
//! webpki does not. No path is built here: the certificate must equal a trusted one byte for byte.

use std::io;
use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};

use super::files::{certificates, roots};
use super::provider;

/// Returns whether `error` wraps the webpki error called `name`. For errors that have no rustls variant.
pub(super) fn is_webpki(error: &CertificateError, name: &str) -> bool {
    matches!(error, CertificateError::Other(other) if format!("{other:?}").contains(name))
}

/// The certificates of a CA file.
#[derive(Debug)]
pub(super) struct Pinned(Vec<CertificateDer<'static>>);

impl Pinned {
    pub(super) fn new(authority: &Path) -> io::Result<Pinned> {
        certificates(authority).map(Pinned)
    }

    /// Returns `Ok` if `certificate` is in the file and failed only for being a CA. webpki checks the validity period
    /// before that, so an expired certificate fails with another error.
    pub(super) fn accept(
        &self,
        certificate: &CertificateDer<'_>,
        error: Error,
    ) -> Result<(), Error> {
        let is_ca =
            matches!(&error, Error::InvalidCertificate(it) if is_webpki(it, "CaUsedAsEndEntity"));
        if is_ca && self.0.iter().any(|it| it[..] == certificate[..]) { Ok(()) } else { Err(error) }
    }
}

/// Verifies the certificates of the servers that this process connects to.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pinned: Pinned,
    verifier: Arc<WebPkiServerVerifier>,
}

impl ServerVerifier {
    pub(super) fn new(authority: &Path) -> io::Result<ServerVerifier> {
        let verifier =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots(authority)?), provider());
        let verifier = verifier.build().map_err(io::Error::other)?;
        Ok(ServerVerifier { pinned: Pinned::new(authority)?, verifier })
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verifier.verify_server_cert(certificate, chain, name, ocsp, now).or_else(|error| {
            self.pinned.accept(certificate, error)?;
            verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
            Ok(ServerCertVerified::assertion())
        })
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}
