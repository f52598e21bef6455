//! Selection of TLS versions and cipher suites.

use std::io;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::version::{TLS12, TLS13};
use rustls::{ProtocolVersion, SupportedProtocolVersion};

use super::provider;

/// The allowed TLS versions and cipher suites. The default allows everything that rustls considers safe.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsPolicy {
    /// The allowed TLS 1.2 cipher suites by IANA name, such as `TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256`. An empty list
    /// allows all. TLS 1.3 cipher suites are not configurable.
    pub ciphers: Vec<String>,
    /// The disabled TLS versions.
    pub left_out: Vec<Version>,
}

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// TLS 1.2.
    Tls12,
    /// TLS 1.3.
    Tls13,
}

impl TlsPolicy {
    pub(super) fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        let all = [(Version::Tls13, &TLS13), (Version::Tls12, &TLS12)];
        let spoken = all.into_iter().filter(|(version, _)| !self.left_out.contains(version));
        spoken.map(|(_, version)| version).collect()
    }

    /// Returns the default crypto provider, restricted to the allowed cipher suites.
    pub(super) fn provider(&self) -> io::Result<Arc<CryptoProvider>> {
        let usual = provider();
        if self.ciphers.is_empty() {
            return Ok(usual);
        }
        let name = |suite: &rustls::SupportedCipherSuite| format!("{:?}", suite.suite());
        let mut chosen = (*usual).clone();
        // Go also accepts the two ChaCha20 suites without the `_SHA256` suffix.
        let full = |name: &String| match name.strip_suffix("_CHACHA20_POLY1305") {
            Some(_) => format!("{name}_SHA256"),
            None => name.clone(),
        };
        let offered = usual.cipher_suites.iter().map(name);
        // rustls prefixes TLS 1.3 suites with `TLS13_`, but the flag uses their IANA names.
        let offered: Vec<String> = offered.map(|name| name.replace("TLS13_", "TLS_")).collect();
        let (ciphers, left_out): (Vec<String>, Vec<String>) =
            self.ciphers.iter().map(full).partition(|wanted| offered.contains(wanted));
        if ciphers.is_empty() {
            let why = format!("unknown or insecure cipher suites: {}", left_out.join(", "));
            return Err(io::Error::new(io::ErrorKind::InvalidInput, why));
        }
        for cipher in left_out {
            tracing::warn!(cipher, "ignoring an unknown or insecure cipher suite");
        }
        chosen.cipher_suites.retain(|suite| {
            suite.version().version == ProtocolVersion::TLSv1_3 || ciphers.contains(&name(suite))
        });
        Ok(Arc::new(chosen))
    }
}
