//! Certificates, keys and authorities as PEM; a certificate is read again when its file has changed.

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

use super::{Files, provider};

fn of(path: &Path) -> impl FnOnce(rustls::pki_types::pem::Error) -> io::Error {
    move |error| io::Error::other(format!("{}: {error}", path.display()))
}

/// The certificates of a file, at least one.
pub(super) fn certificates(path: &Path) -> io::Result<Vec<CertificateDer<'static>>> {
    let all = CertificateDer::pem_file_iter(path).map_err(of(path))?;
    let all: Vec<_> = all.collect::<Result<_, _>>().map_err(of(path))?;
    if all.is_empty() {
        return Err(io::Error::other(format!("{}: holds no certificate", path.display())));
    }
    Ok(all)
}

/// The key of a file.
pub(super) fn private_key(path: &Path) -> io::Result<PrivateKeyDer<'static>> {
    PrivateKeyDer::from_pem_file(path).map_err(of(path))
}

/// The authorities of a file.
pub(super) fn roots(path: &Path) -> io::Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for authority in certificates(path)? {
        roots.add(authority).map_err(io::Error::other)?;
    }
    Ok(roots)
}

/// The authorities that the system believes.
pub(super) fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    let found = rustls_native_certs::load_native_certs();
    for error in found.errors {
        tracing::warn!(%error, "an authority of the system is not used");
    }
    roots.add_parsable_certificates(found.certs);
    roots
}

/// Shows the certificate that lies in the files now.
#[derive(Debug)]
pub(super) struct Reloading {
    files: Files,
    /// When the files were written last, and what they held.
    loaded: Mutex<(Option<SystemTime>, Arc<CertifiedKey>)>,
}

impl Reloading {
    pub(super) fn new(files: Files) -> io::Result<Reloading> {
        let loaded = Mutex::new((files.changed(), files.load()?));
        Ok(Reloading { files, loaded })
    }

    /// What the files hold now; what they held before, if that cannot be read.
    fn now(&self) -> Arc<CertifiedKey> {
        let changed = self.files.changed();
        let mut loaded = self.loaded.lock().expect("no holder panics");
        if changed != loaded.0 {
            match self.files.load() {
                Ok(new) => *loaded = (changed, new),
                // One of two files may have been replaced so far.
                Err(error) => tracing::warn!(%error, "changed files of TLS are not used"),
            }
        }
        loaded.1.clone()
    }
}

/// When a file was written last.
pub(super) fn changed(path: &Path) -> Option<SystemTime> {
    std::fs::metadata(path).and_then(|file| file.modified()).ok()
}

impl Files {
    fn changed(&self) -> Option<SystemTime> {
        changed(&self.certificate).max(changed(&self.key))
    }

    fn load(&self) -> io::Result<Arc<CertifiedKey>> {
        let (certificates, key) = (certificates(&self.certificate)?, private_key(&self.key)?);
        let certified = CertifiedKey::from_der(certificates, key, &provider());
        certified.map(Arc::new).map_err(|error| {
            let [certificate, key] = [&self.certificate, &self.key].map(|path| path.display());
            io::Error::other(format!(
                "the key {key} does not fit the certificate {certificate}: {error}"
            ))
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
