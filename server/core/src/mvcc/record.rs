//! The on-disk record of one change, and the checksummed ("sealed") encoding of all stored values.

use std::fmt;
use std::ops::Deref;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::StoreError;
use crate::command::KeyValue;
use crate::{encoding, planted};

/// Identifies one change by the revision of its request and its position within that request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Revision {
    /// The request's revision.
    pub main: i64,
    /// The position within the request, starting at 0.
    pub sub: u32,
}

impl Revision {
    /// Returns the highest possible revision below this one. There may be no change at that revision.
    pub(crate) fn before(self) -> Revision {
        match self.sub.checked_sub(1) {
            Some(sub) => Revision { sub, ..self },
            None => Revision { main: self.main - 1, sub: u32::MAX },
        }
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.main, self.sub)
    }
}

/// One change of one key. A tombstone has version 0 and no value. Key and value are either owned or borrowed from a
/// read buffer ([`Record::look`]).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(serialize = "B: Deref<Target = [u8]>"))]
pub struct Record<B = Bytes> {
    #[serde(serialize_with = "crate::encoding::at_once")]
    pub key: B,
    #[serde(serialize_with = "crate::encoding::at_once")]
    pub value: B,
    pub create_revision: i64,
    pub version: i64,
    pub lease: i64,
}

impl Record {
    /// Returns the record of a live key-value pair.
    pub fn of(kv: &KeyValue) -> Record {
        let KeyValue { key, value, create_revision, version, lease, .. } = kv.clone();
        Record { key, value, create_revision, version, lease }
    }

    pub fn into_kv(self, mod_revision: i64) -> KeyValue {
        KeyValue {
            key: self.key,
            value: self.value,
            create_revision: self.create_revision,
            mod_revision,
            version: self.version,
            lease: self.lease,
        }
    }

    /// Decodes a record that was just sealed, without verifying or copying it.
    pub(crate) fn of_new(sealed: &Bytes) -> Record {
        let record = postcard::from_bytes::<Record<&[u8]>>(&sealed[4..]);
        record.expect("a sealed record decodes").within(sealed)
    }

    /// Returns this record's outline. `sealed` must be the output of [`Record::seal`] for the same revision.
    pub(crate) fn outline(&self, revision: Revision, sealed: &[u8]) -> Outline<'_> {
        let Record { create_revision, version, lease, .. } = *self;
        let (key, value) = (&self.key[..], &self.value[..]);
        Outline::with(revision, sealed, &Record { key, value, create_revision, version, lease })
    }

    /// Verifies and decodes the output of [`Record::seal`] for the same revision.
    pub fn open(revision: Revision, sealed: &[u8]) -> Result<Record, StoreError> {
        open(&salt(revision), sealed).map_err(|reason| damaged(revision, &reason))
    }

    /// Like [`Record::open`], but borrows key and value from `sealed`.
    pub fn look(revision: Revision, sealed: &[u8]) -> Result<Record<&[u8]>, StoreError> {
        open(&salt(revision), sealed).map_err(|reason| damaged(revision, &reason))
    }

    /// Verifies a sealed record and returns its checksum.
    pub fn crc(revision: Revision, sealed: &[u8]) -> Result<u32, StoreError> {
        let checked = checked(&salt(revision), sealed).map_err(|reason| damaged(revision, &reason));
        checked.map(|_| crc_of(sealed))
    }
}

impl Record<&[u8]> {
    /// Converts to an owned record without copying. Key and value must be slices of `memory`.
    pub fn within(self, memory: &Bytes) -> Record {
        let Record { key, value, create_revision, version, lease } = self;
        let (key, value) = (memory.slice_ref(key), memory.slice_ref(value));
        Record { key, value, create_revision, version, lease }
    }
}

impl<B: Default + Deref<Target = [u8]>> Record<B> {
    pub(crate) fn tombstone(key: B) -> Record<B> {
        Record { key, value: B::default(), create_revision: 0, version: 0, lease: 0 }
    }

    /// Encodes the record for storage, prefixed with a checksum over the revision and the record.
    pub(crate) fn seal(&self, revision: Revision) -> Vec<u8> {
        seal(&salt(revision), self)
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        self.version == 0
    }
}

/// A record's metadata without its value, which is enough to rebuild the index at startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Outline<'a> {
    pub(crate) revision: Revision,
    #[serde(serialize_with = "crate::encoding::at_once")]
    pub(crate) key: &'a [u8],
    pub(crate) create_revision: i64,
    pub(crate) version: i64,
    pub(crate) lease: i64,
    /// The size of the sealed record in bytes.
    pub(crate) len: u32,
    /// The sealed record's checksum.
    pub(crate) crc: u32,
}

impl<'a> Outline<'a> {
    /// Verifies a sealed record and returns its outline.
    pub(crate) fn of(revision: Revision, sealed: &'a [u8]) -> Result<Outline<'a>, StoreError> {
        Record::look(revision, sealed).map(|record| Outline::with(revision, sealed, &record))
    }

    /// Like [`Outline::of`] without verification, for a record that has stayed in memory since it was checksummed.
    pub(crate) fn of_new(revision: Revision, sealed: &'a [u8]) -> Result<Outline<'a>, StoreError> {
        let record: Record<&[u8]> = postcard::from_bytes(sealed.get(4..).unwrap_or_default())
            .map_err(|error| damaged(revision, &error.to_string()))?;
        Ok(Outline::with(revision, sealed, &record))
    }

    fn with(revision: Revision, sealed: &[u8], record: &Record<&'a [u8]>) -> Outline<'a> {
        let Record { key, create_revision, version, lease, .. } = *record;
        let len = u32::try_from(sealed.len()).expect("a record is far smaller than 4 GiB");
        Outline { revision, key, create_revision, version, lease, len, crc: crc_of(sealed) }
    }
}

fn damaged(revision: Revision, reason: &str) -> StoreError {
    StoreError::Record { revision, reason: reason.to_owned() }
}

/// Returns the checksum salt of a revision. Salting detects a valid record that is stored at the wrong revision.
fn salt(revision: Revision) -> [u8; 12] {
    let mut salt = [0; 12];
    salt[..8].copy_from_slice(&revision.main.to_le_bytes());
    salt[8..].copy_from_slice(&revision.sub.to_le_bytes());
    salt
}

/// Encodes `value`, prefixed with a CRC32C over `salt` and the encoding. The salt identifies where the value belongs.
pub fn seal<T: Serialize>(salt: &[u8], value: &T) -> Vec<u8> {
    let mut sealed = encoding::behind(4, value);
    let crc = crc32c::crc32c_append(crc32c::crc32c(salt), &sealed[4..]);
    sealed[..4].copy_from_slice(&crc.to_le_bytes());
    sealed
}

/// Returns the checksum stored by [`seal`], without verifying it.
pub(crate) fn crc_of(sealed: &[u8]) -> u32 {
    sealed.first_chunk::<4>().map_or(0, |crc| u32::from_le_bytes(*crc))
}

/// Verifies and decodes the output of [`seal`].
pub fn open<'a, T: Deserialize<'a>>(salt: &[u8], sealed: &'a [u8]) -> Result<T, String> {
    postcard::from_bytes(checked(salt, sealed)?).map_err(|error| error.to_string())
}

/// Verifies the output of [`seal`] and returns the payload after the checksum.
fn checked<'a>(salt: &[u8], sealed: &'a [u8]) -> Result<&'a [u8], String> {
    crate::probe::records_read(1);
    let (crc, body) = sealed.split_first_chunk::<4>().ok_or("too short to hold a checksum")?;
    let (stored, computed) =
        (u32::from_le_bytes(*crc), crc32c::crc32c_append(crc32c::crc32c(salt), body));
    let stored = if planted!("record_checksum_ignored") { computed } else { stored };
    if stored != computed {
        return Err(format!("checksum mismatch: computed {computed:08x}, stored {stored:08x}"));
    }
    Ok(body)
}
