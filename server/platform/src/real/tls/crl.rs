//! Checks client certificates against a certificate revocation list (CRL) file.
//!
//! The check fails closed: if the file is unreadable, every new client is rejected. The file is opened for each
//! handshake, and once a second for all open connections, but only read if it may have changed.
//!
//! Only serial numbers are compared. The CRL's signature is not verified, because the operator supplies the file.
//!
//! # Source
//! etcd `client/pkg/transport/listener_tls.go`, `checkCRL`.

use std::collections::BTreeSet;
use std::fs::{File, Metadata};
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use tokio::time::Instant;
use x509_parser::num_bigint::BigUint;
use x509_parser::{parse_x509_certificate, parse_x509_crl};

/// Worst-case granularity of file timestamps, in seconds. A second write within this time may leave them unchanged.
const TIMESTAMP_GRANULARITY_SECONDS: u64 = 2;

/// Interval at which open connections are checked, and at which the file is reloaded for them.
pub(super) const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// A CRL file and its cached contents.
#[derive(Debug)]
pub(in crate::real) struct Revoked {
    path: PathBuf,
    /// When the file was last reloaded for the open connections.
    reloaded: Mutex<Option<Instant>>,
    last: Mutex<Option<CachedCrl>>,
}

/// The file's contents at the last read.
#[derive(Debug)]
struct CachedCrl {
    /// `None` if the file had changed too recently for its timestamp to be reliable.
    stamp: Option<Stamp>,
    bytes: Vec<u8>,
    /// The revoked serial numbers, or the parse error.
    serials: Result<BTreeSet<BigUint>, String>,
}

/// The file metadata used to detect a change or replacement.
#[derive(Debug, PartialEq, Eq)]
struct Stamp {
    file: (u64, u64),
    length: u64,
    /// The ctime in seconds and nanoseconds. Unlike mtime, it cannot be preserved when a file is copied.
    changed: (i64, i64),
}

impl Stamp {
    fn of(file: &Metadata) -> Stamp {
        let changed = (file.ctime(), file.ctime_nsec());
        Stamp { file: (file.dev(), file.ino()), length: file.len(), changed }
    }

    /// Returns whether the timestamp is old enough that any later write will change it.
    fn is_settled(&self, now: UnixTime) -> bool {
        now.as_secs().saturating_sub(self.changed.0 as u64) > TIMESTAMP_GRANULARITY_SECONDS
    }
}

impl Revoked {
    /// Loads the CRL file. Fails if it is unreadable or invalid.
    pub(super) fn new(path: &Path) -> io::Result<Revoked> {
        let revoked =
            Revoked { path: path.to_owned(), reloaded: Mutex::default(), last: Mutex::default() };
        revoked.lists_any([], UnixTime::now()).map(|_| revoked)
    }

    /// Returns whether any of `certificates` is revoked. A malformed certificate counts as revoked.
    pub(super) fn lists_any<'a>(
        &self,
        certificates: impl IntoIterator<Item = &'a CertificateDer<'a>>,
        now: UnixTime,
    ) -> io::Result<bool> {
        let named = |why: &str| io::Error::other(format!("{}: {why}", self.path.display()));
        let mut last = self.last.lock().expect("lock poisoned");
        let reading = self.read(last.take(), now).map_err(|error| named(&error.to_string()))?;
        let serials = last.insert(reading).serials.as_ref().map_err(|why| named(why))?;
        Ok(serials_of(certificates).is_none_or(|own| own.iter().any(|it| serials.contains(it))))
    }

    /// Returns whether an open connection's certificates are revoked. An unreadable file closes no connection, because
    /// it may be in the middle of its replacement.
    #[expect(clippy::disallowed_methods, reason = "TLS runs only on the real platform")]
    pub(super) fn still_lists(&self, own: &[BigUint]) -> bool {
        let mut reloaded = self.reloaded.lock().expect("lock poisoned");
        if reloaded.is_none_or(|at| at.elapsed() >= RELOAD_INTERVAL) {
            *reloaded = Some(Instant::now());
            let _ = self.lists_any([], UnixTime::now());
        }
        let last = self.last.lock().expect("lock poisoned");
        let serials = last.as_ref().and_then(|it| it.serials.as_ref().ok());
        serials.is_some_and(|serials| own.iter().any(|it| serials.contains(it)))
    }

    /// Returns the file's current contents, reusing `last` if the file is unchanged.
    fn read(&self, last: Option<CachedCrl>, now: UnixTime) -> io::Result<CachedCrl> {
        let mut file = File::open(&self.path)?;
        let stamp = Stamp::of(&file.metadata()?);
        let last = match last {
            Some(last) if last.stamp.as_ref() == Some(&stamp) => return Ok(last),
            other => other,
        };
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let serials = match last {
            Some(last) if last.bytes == bytes => last.serials,
            _ => serials(&bytes).map_err(|error| error.to_string()),
        };
        Ok(CachedCrl { stamp: stamp.is_settled(now).then_some(stamp), bytes, serials })
    }
}

/// Returns the serial numbers of `certificates`, or `None` if one is malformed.
pub(super) fn serials_of<'a>(
    certificates: impl IntoIterator<Item = &'a CertificateDer<'a>>,
) -> Option<Vec<BigUint>> {
    let serial =
        |der: &CertificateDer<'_>| Some(parse_x509_certificate(der).ok()?.1.serial.clone());
    certificates.into_iter().map(serial).collect()
}

/// Parses the revoked serial numbers from any number of PEM CRLs, or from one DER CRL.
fn serials(bytes: &[u8]) -> io::Result<BTreeSet<BigUint>> {
    let lists = CertificateRevocationListDer::pem_slice_iter(bytes);
    let mut lists: Vec<_> = lists.collect::<Result<_, _>>().map_err(io::Error::other)?;
    if lists.is_empty() {
        lists.push(bytes.to_vec().into());
    }
    let mut serials = BTreeSet::new();
    for list in &lists {
        let (_, list) = parse_x509_crl(list)
            .map_err(|_| io::Error::other("not a valid certificate revocation list"))?;
        serials.extend(list.iter_revoked_certificates().map(|it| it.serial().clone()));
    }
    Ok(serials)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_recent_or_changed_file_is_reread() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("file");
        std::fs::write(&path, "no list").unwrap();
        let written = std::fs::metadata(&path).unwrap().ctime() as u64;
        let at = |seconds| UnixTime::since_unix_epoch(Duration::from_secs(written + seconds));
        let revoked =
            Revoked { path: path.clone(), reloaded: Mutex::default(), last: Mutex::default() };
        // Replace the cached contents with a valid list. The check then fails only if the invalid file is re-read.
        let is_read_again = |first: UnixTime, between: &dyn Fn()| {
            let reading = revoked.read(None, first).unwrap();
            let good = CachedCrl { bytes: Vec::new(), serials: Ok(BTreeSet::new()), ..reading };
            *revoked.last.lock().unwrap() = Some(good);
            between();
            revoked.lists_any([], at(3600)).is_err()
        };
        assert!(is_read_again(at(1), &|| ()));
        assert!(!is_read_again(at(3600), &|| ()));
        assert!(is_read_again(at(3600), &|| std::fs::write(&path, "still no list").unwrap()));
        let replace = || {
            std::fs::copy(&path, path.with_extension("new")).unwrap();
            std::fs::rename(path.with_extension("new"), &path).unwrap();
        };
        assert!(is_read_again(at(3600), &replace));
        assert!(is_read_again(at(3600), &|| std::fs::remove_file(&path).unwrap()));
    }
}
