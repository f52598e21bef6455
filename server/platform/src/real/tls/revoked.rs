//! The list of revoked certificates. The file is read for each connection, and one that cannot be read lets nobody in.
//!
//! Only serial numbers count: the operator vouches for the file, whoever has signed it.
//!
//! # Source
//! etcd `client/pkg/transport/listener_tls.go`, `checkCRL`.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_parser::num_bigint::BigUint;
use x509_parser::{parse_x509_certificate, parse_x509_crl};

/// See the head of the file.
#[derive(Debug)]
pub(super) struct Revoked {
    path: PathBuf,
    /// The bytes that were parsed last, and their serial numbers.
    parsed: Mutex<Option<(Vec<u8>, BTreeSet<BigUint>)>>,
}

impl Revoked {
    /// Fails if the file holds no list now.
    pub(super) fn new(path: &Path) -> io::Result<Revoked> {
        let revoked = Revoked { path: path.to_owned(), parsed: Mutex::default() };
        revoked.lists_any([]).map(|_| revoked)
    }

    /// Whether one of these certificates is revoked. A malformed one counts as revoked.
    pub(super) fn lists_any<'a>(
        &self,
        certificates: impl IntoIterator<Item = &'a CertificateDer<'a>>,
    ) -> io::Result<bool> {
        let named = |error| io::Error::other(format!("{}: {error}", self.path.display()));
        let bytes = std::fs::read(&self.path).map_err(named)?;
        let mut parsed = self.parsed.lock().expect("no holder panics");
        let serials = match parsed.take() {
            Some((before, serials)) if before == bytes => serials,
            _ => serials(&bytes).map_err(named)?,
        };
        let is_listed = certificates.into_iter().any(|der| {
            parse_x509_certificate(der).map_or(true, |(_, it)| serials.contains(&it.serial))
        });
        *parsed = Some((bytes, serials));
        Ok(is_listed)
    }
}

/// The serial numbers in any number of lists as PEM, or in one list as DER.
fn serials(bytes: &[u8]) -> io::Result<BTreeSet<BigUint>> {
    let lists = CertificateRevocationListDer::pem_slice_iter(bytes);
    let mut lists: Vec<_> = lists.collect::<Result<_, _>>().map_err(io::Error::other)?;
    if lists.is_empty() {
        lists.push(bytes.to_vec().into());
    }
    let mut serials = BTreeSet::new();
    for list in &lists {
        let (_, list) = parse_x509_crl(list)
            .map_err(|_| io::Error::other("holds no list of revoked certificates"))?;
        serials.extend(list.iter_revoked_certificates().map(|it| it.serial().clone()));
    }
    Ok(serials)
}
