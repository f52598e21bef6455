//! Adds a remedy to the TLS library's terse reasons for rejecting a certificate.

use std::io;

use rustls::{CertificateError, Error};

use super::pinned::is_webpki;

/// Returns the error's text, followed by the cause and the remedy if a certificate was rejected.
pub(in crate::real) fn with_remedy(error: &io::Error) -> String {
    match error.get_ref().and_then(|inner| inner.downcast_ref()).and_then(remedy) {
        Some(remedy) => format!("{error}: {remedy}"),
        None => error.to_string(),
    }
}

fn remedy(error: &Error) -> Option<&'static str> {
    use CertificateError as Cause;
    let cause = match error {
        Error::InvalidCertificate(cause) => cause,
        Error::NoCertificatesPresented => return Some("give the client a certificate and its key"),
        _ => return None,
    };
    Some(match cause {
        Cause::Expired | Cause::ExpiredContext { .. } => {
            "renew the certificate, or correct the clock"
        }
        Cause::NotValidYet | Cause::NotValidYetContext { .. } => {
            "the certificate is not valid yet; compare the clocks of this host and of the CA"
        }
        Cause::UnknownIssuer | Cause::BadSignature => {
            "no trusted CA signed the certificate; add its CA to the trusted CA file, or append the intermediate \
             certificates to the certificate file"
        }
        Cause::NotValidForName | Cause::NotValidForNameContext { .. } => {
            "list the URL's host in the certificate's subjectAltName; the common name does not count"
        }
        Cause::InvalidPurpose | Cause::InvalidPurposeContext { .. } => {
            "reissue the certificate with the extended key usages serverAuth and clientAuth"
        }
        Cause::Revoked => "the certificate is in the revocation list; issue a new one",
        Cause::UnsupportedSignatureAlgorithmContext { .. }
        | Cause::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "reissue the certificate with SHA-256 or better, and an RSA (2048 bits or more), P-256, P-384 or Ed25519 key"
        }
        _ if is_webpki(cause, "CaUsedAsEndEntity") => {
            "the certificate is marked as a CA; add this same certificate to the trusted CA file, or reissue it with \
             basicConstraints CA:FALSE"
        }
        _ if is_webpki(cause, "EndEntityUsedAsCa") => {
            "an issuer in the chain is not marked as a CA; reissue it with basicConstraints CA:TRUE"
        }
        _ if is_webpki(cause, "UnsupportedCertVersion") => {
            "the certificate is X.509 version 1; reissue it with an extension such as subjectAltName, which makes it \
             version 3"
        }
        _ if is_webpki(cause, "UnsupportedCriticalExtension") => {
            "reissue the certificate without the unknown critical extension"
        }
        _ => {
            "inspect the certificate with `openssl x509 -text`, and reissue it as a standard X.509 version 3 certificate"
        }
    })
}
