//! Client certificate verification: trusted CA, revocation list and allowed names.
//!
//! # Source
//! etcd `client/pkg/transport/listener.go`, for the semantics of `--client-cert-allowed-hostname`,
//! `--peer-cert-allowed-cn` and certificate revocation lists.

use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::crl::Revoked;
use super::files::roots;
use super::pinned::Pinned;
use super::san_check::subjects;
use super::{provider, with_remedy};

/// The requirements that a client certificate must meet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientAuth {
    /// The CA that must have signed the certificate. If `None`, no client certificate is requested.
    pub trusted_ca: Option<PathBuf>,
    /// A certificate revocation list in PEM or DER format. Reloaded when the file changes.
    pub revoked: Option<PathBuf>,
    /// The allowed host names, of which the certificate must match one. An empty list allows any.
    pub hosts: Vec<String>,
    /// The allowed common names, of which the certificate must have one. An empty list allows any.
    pub common_names: Vec<String>,
    /// Whether the certificate's SANs must match the connection's source address.
    pub checks_origin: bool,
}

impl ClientAuth {
    /// Loads the revocation list, if there is one.
    pub(super) fn revocations(&self) -> io::Result<Option<Arc<Revoked>>> {
        self.revoked.as_deref().map(|path| Revoked::new(path).map(Arc::new)).transpose()
    }

    /// Checks the certificate against the allowed host names and common names.
    fn admits(&self, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        if !self.hosts.is_empty() {
            let parsed = ParsedCertificate::try_from(certificate)?;
            let mut names =
                self.hosts.iter().filter_map(|host| ServerName::try_from(host.as_str()).ok());
            if !names.any(|name| verify_server_name(&parsed, &name).is_ok()) {
                let (addresses, names) = subjects(certificate).unwrap_or_default();
                let addresses = addresses.iter().map(ToString::to_string);
                return Err(not_allowed(names.into_iter().chain(addresses).collect()));
            }
        }
        if !self.common_names.is_empty() {
            let name = common_name(certificate);
            if !name.as_ref().is_some_and(|name| self.common_names.contains(name)) {
                return Err(not_allowed(name.iter().map(|name| format!("CN={name}")).collect()));
            }
        }
        Ok(())
    }
}

/// Returns the certificate's common name. If there are several, returns the last, as Go's parser does.
pub(super) fn common_name(certificate: &[u8]) -> Option<String> {
    let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
    let name = parsed.subject().iter_common_name().last()?;
    name.as_str().ok().map(str::to_owned)
}

/// Builds the error for a certificate whose names are not allowed. As with etcd, the client gets `bad_certificate`.
fn not_allowed(presented: Vec<String>) -> Error {
    // rustls's error holds one expected name, but we allow a list. Pass a placeholder; `explain` names the flag.
    let expected = ServerName::from(Ipv4Addr::UNSPECIFIED);
    CertificateError::NotValidForNameContext { expected, presented }.into()
}

/// Describes a handshake failure for the operator. `whose` is `client` or `peer`.
///
/// # Source
/// The prefix "client certificate authentication failed" matches etcd's, so that log searches keep working.
pub(super) fn explain(error: &io::Error, whose: &str) -> String {
    let Some(Error::InvalidCertificate(CertificateError::NotValidForNameContext {
        presented, ..
    })) = error.get_ref().and_then(|inner| inner.downcast_ref())
    else {
        return with_remedy(error);
    };
    let names = if presented.is_empty() { "no name".to_owned() } else { presented.join(", ") };
    let lists = match whose {
        "peer" => "--peer-cert-allowed-cn or --peer-cert-allowed-hostname",
        _ => "--client-cert-allowed-hostname",
    };
    format!(
        "client certificate authentication failed: the certificate is for {names}, which is not allowed by {lists}"
    )
}

/// Verifies the client certificates of incoming connections.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    guests: ClientAuth,
    revoked: Option<Arc<Revoked>>,
    pinned: Pinned,
    verifier: Arc<dyn ClientCertVerifier>,
}

impl ClientVerifier {
    pub(super) fn new(
        guests: &ClientAuth,
        authority: &Path,
        revoked: Option<Arc<Revoked>>,
    ) -> io::Result<ClientVerifier> {
        let roots = Arc::new(roots(authority)?);
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider()).build();
        Ok(ClientVerifier {
            guests: guests.clone(),
            revoked,
            pinned: Pinned::new(authority)?,
            verifier: verifier.map_err(io::Error::other)?,
        })
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.verifier.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified =
            self.verifier.verify_client_cert(certificate, chain, now).or_else(|error| {
                self.pinned.accept(certificate, error).map(|()| ClientCertVerified::assertion())
            })?;
        if let Some(revoked) = &self.revoked {
            let is_listed = revoked.lists_any(chain.iter().chain([certificate]), now);
            if is_listed.map_err(|error| Error::General(error.to_string()))? {
                return Err(CertificateError::Revoked.into());
            }
        }
        self.guests.admits(certificate).map(|()| verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, Error> {
        self.verifier.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<rustls::client::danger::HandshakeSignatureValid, Error> {
        self.verifier.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DnType, KeyPair};

    use super::*;

    #[test]
    fn a_certificate_has_one_of_the_names() {
        let mut params = CertificateParams::new(vec!["m1.test".to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, "first");
        // A second common name.
        params.distinguished_name.push(DnType::CustomDnType(vec![2, 5, 4, 3]), "member");
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let admits = |hosts: &[&str], common_names: &[&str]| {
            let [hosts, common_names] = [hosts, common_names]
                .map(|names| names.iter().map(|&name| name.to_owned()).collect());
            let guests = ClientAuth { hosts, common_names, ..ClientAuth::default() };
            guests.admits(certificate.der()).is_ok()
        };
        assert!(admits(&[], &[]));
        assert!(admits(&["m2.test", "m1.test"], &["another", "member"]));
        assert!(!admits(&["m2.test"], &["member"]));
        assert!(!admits(&["m1.test"], &["m1.test"]));
        assert!(!admits(&["member"], &[]));
        assert!(!admits(&[], &["first"]));
    }

    #[test]
    fn a_rejection_lists_the_names_and_the_flag() {
        let mut params =
            CertificateParams::new(["m1.test", "10.0.0.1"].map(str::to_owned)).unwrap();
        params.distinguished_name.push(DnType::CommonName, "member");
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let said = |guests: ClientAuth, whose| {
            explain(&io::Error::other(guests.admits(certificate.der()).unwrap_err()), whose)
        };
        let other = vec!["m2.test".to_owned()];
        let of_hosts = said(ClientAuth { hosts: other.clone(), ..ClientAuth::default() }, "client");
        assert!(
            of_hosts.contains("for m1.test, 10.0.0.1, which is not allowed by --client-cert-"),
            "{of_hosts}"
        );
        let of_names = said(ClientAuth { common_names: other, ..ClientAuth::default() }, "peer");
        assert!(
            of_names.contains("for CN=member, which is not allowed by --peer-cert-allowed-cn"),
            "{of_names}"
        );
    }
}
