//! The list of revoked certificates. A file that cannot be read lets nobody in.
//!
//! Each connection opens the file, and reads it only if it may have changed.
//!
//! Only serial numbers count: the operator vouches for the file, whoever has signed it.
//!
//! # Source
//! etcd `client/pkg/transport/listener_tls.go`, `checkCRL`.

use std::collections::BTreeSet;
use std::fs::{File, Metadata};
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, UnixTime};
use x509_parser::num_bigint::BigUint;
use x509_parser::{parse_x509_certificate, parse_x509_crl};

/// The clock of a file system may stand still for so many seconds. A write within them may leave no trace.
const COARSE_SECONDS: u64 = 2;

/// See the head of the file.
#[derive(Debug)]
pub(super) struct Revoked {
    path: PathBuf,
    last: Mutex<Option<Reading>>,
}

/// What the file held when it was read last.
#[derive(Debug)]
struct Reading {
    /// None if the file was too young for its stamp to be trusted.
    stamp: Option<Stamp>,
    bytes: Vec<u8>,
    /// The serial numbers, or why the bytes are no list.
    serials: Result<BTreeSet<BigUint>, String>,
}

/// Tells a file from its successors.
#[derive(Debug, PartialEq, Eq)]
struct Stamp {
    file: (u64, u64),
    length: u64,
    /// Seconds and nanoseconds of the last change. A copy can keep the time of writing, and not this one.
    changed: (i64, i64),
}

impl Stamp {
    fn of(file: &Metadata) -> Stamp {
        let changed = (file.ctime(), file.ctime_nsec());
        Stamp { file: (file.dev(), file.ino()), length: file.len(), changed }
    }

    /// Whether every write from now on changes the stamp.
    fn is_settled(&self, now: UnixTime) -> bool {
        now.as_secs().saturating_sub(self.changed.0 as u64) > COARSE_SECONDS
    }
}

impl Revoked {
    /// Fails if the file holds no list now.
    pub(super) fn new(path: &Path) -> io::Result<Revoked> {
        let revoked = Revoked { path: path.to_owned(), last: Mutex::default() };
        revoked.lists_any([], UnixTime::now()).map(|_| revoked)
    }

    /// Whether one of these certificates is revoked. A malformed one counts as revoked.
    pub(super) fn lists_any<'a>(
        &self,
        certificates: impl IntoIterator<Item = &'a CertificateDer<'a>>,
        now: UnixTime,
    ) -> io::Result<bool> {
        let named = |why: &str| io::Error::other(format!("{}: {why}", self.path.display()));
        let mut last = self.last.lock().expect("no holder panics");
        let reading = self.read(last.take(), now).map_err(|error| named(&error.to_string()))?;
        let serials = last.insert(reading).serials.as_ref().map_err(|why| named(why))?;
        Ok(certificates.into_iter().any(|der| {
            parse_x509_certificate(der).map_or(true, |(_, it)| serials.contains(&it.serial))
        }))
    }

    /// What the file holds now.
    fn read(&self, last: Option<Reading>, now: UnixTime) -> io::Result<Reading> {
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
        Ok(Reading { stamp: stamp.is_settled(now).then_some(stamp), bytes, serials })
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_file_is_read_while_it_is_young_and_when_it_has_changed() {
        let path = std::env::temp_dir().join(format!("mettle-stamp-{}", std::process::id()));
        std::fs::write(&path, "no list").unwrap();
        let written = std::fs::metadata(&path).unwrap().ctime() as u64;
        let at = |seconds| UnixTime::since_unix_epoch(Duration::from_secs(written + seconds));
        let revoked = Revoked { path: path.clone(), last: Mutex::default() };
        // A good list takes the place of what was read. It stays until the broken file is read again.
        let is_read_again = |first: UnixTime, between: &dyn Fn()| {
            let reading = revoked.read(None, first).unwrap();
            let good = Reading { bytes: Vec::new(), serials: Ok(BTreeSet::new()), ..reading };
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
