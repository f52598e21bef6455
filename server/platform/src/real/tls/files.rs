//! Loads PEM certificates, keys and CAs, and reloads a certificate when its files change.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use rustls::client::ResolvesClientCert;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{RootCertStore, SignatureScheme};

use super::{Files, provider, with_remedy};

fn of(path: &Path) -> impl FnOnce(rustls::pki_types::pem::Error) -> io::Error {
    move |error| io::Error::other(format!("{}: {error}", path.display()))
}

/// Loads the certificates in `path`. Fails if there are none.
pub(super) fn certificates(path: &Path) -> io::Result<Vec<CertificateDer<'static>>> {
    let all = CertificateDer::pem_file_iter(path).map_err(of(path))?;
    let all: Vec<_> = all.collect::<Result<_, _>>().map_err(of(path))?;
    if all.is_empty() {
        return Err(io::Error::other(format!("{}: no certificate found", path.display())));
    }
    Ok(all)
}

/// Loads the private key in `path`.
pub(super) fn private_key(path: &Path) -> io::Result<PrivateKeyDer<'static>> {
    PrivateKeyDer::from_pem_file(path).map_err(of(path))
}

/// Loads the CA certificates in `path`.
pub(super) fn roots(path: &Path) -> io::Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for authority in certificates(path)? {
        roots.add(authority).map_err(io::Error::other)?;
    }
    Ok(roots)
}

/// Loads the system's trusted root CAs.
pub(super) fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    let found = rustls_native_certs::load_native_certs();
    for error in found.errors {
        tracing::warn!(%error, "cannot load a system root certificate");
    }
    roots.add_parsable_certificates(found.certs);
    roots
}

/// A certificate resolver that reloads the certificate and key when their files change.
#[derive(Debug)]
pub(super) struct Reloading {
    files: Files,
    /// The files' latest modification time, and the certificate and key loaded at that time.
    loaded: Mutex<(Option<SystemTime>, Arc<CertifiedKey>)>,
}

impl Reloading {
    pub(super) fn new(files: Files) -> io::Result<Reloading> {
        let loaded = Mutex::new((files.changed(), files.load()?));
        Ok(Reloading { files, loaded })
    }

    /// Returns the current certificate and key, or the previous ones if reloading fails.
    fn now(&self) -> Arc<CertifiedKey> {
        let changed = self.files.changed();
        let mut loaded = self.loaded.lock().expect("lock poisoned");
        if changed != loaded.0 {
            match self.files.load() {
                Ok(new) => *loaded = (changed, new),
                // A rotation may have replaced only one of the two files so far.
                Err(error) => {
                    tracing::warn!(%error, "cannot reload the TLS certificate; keeping the old one");
                }
            }
        }
        loaded.1.clone()
    }
}

/// Returns the file's modification time.
pub(super) fn changed(path: &Path) -> Option<SystemTime> {
    std::fs::metadata(path).and_then(|file| file.modified()).ok()
}

impl Files {
    /// Reads the certificate, and returns whether its subject has a common name, which etcd takes for a user name.
    pub fn has_common_name(&self) -> io::Result<bool> {
        let chain = certificates(&self.certificate)?;
        let (_, leaf) = x509_parser::parse_x509_certificate(&chain[0]).map_err(io::Error::other)?;
        Ok(leaf.subject().iter_common_name().any(|name| !name.as_slice().is_empty()))
    }

    fn changed(&self) -> Option<SystemTime> {
        changed(&self.certificate).max(changed(&self.key))
    }

    fn load(&self) -> io::Result<Arc<CertifiedKey>> {
        let (certificates, key) = (certificates(&self.certificate)?, private_key(&self.key)?);
        let certified = CertifiedKey::from_der(certificates, key, &provider());
        certified.map(Arc::new).map_err(|error| {
            let [certificate, key] = [&self.certificate, &self.key].map(|path| path.display());
            io::Error::other(match error {
                rustls::Error::InvalidCertificate(_) => {
                    format!("{certificate}: {}", with_remedy(&io::Error::other(error)))
                }
                _ => format!("the key {key} does not match the certificate {certificate}: {error}"),
            })
        })
    }
}

impl ResolvesServerCert for Reloading {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.now())
    }
}

impl ResolvesClientCert for Reloading {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.now())
    }

    fn has_certs(&self) -> bool {
        true
    }
}
