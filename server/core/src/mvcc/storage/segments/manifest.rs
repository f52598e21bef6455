//! The commit structures: the manifest, and the superblock that points to it.
//!
//! The superblock has two copies. Each is durable before the other is overwritten, so a power loss always leaves an
//! intact copy, and corruption of one copy loses nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::blob::{self, Blob};
use super::lease_log::LeaseLog;
use super::segment::Location;
use super::space::BLOCK;
use super::tables::LiveRecords;
use crate::mvcc::StoreError;
use crate::mvcc::record::{self, Revision};
use crate::platform::StateFile;
use crate::probe;

/// The file offsets of the two superblock copies, each in its own block.
pub(super) const COPIES: [u64; 2] = [0, BLOCK];
/// The file offset at which the superblock copies end.
pub(super) const SUPERBLOCKS_END: u64 = 2 * BLOCK;
/// The size of a superblock in bytes: one sector.
const SUPERBLOCK_BYTES: usize = 512;
/// The magic bytes at the start of a superblock.
const MAGIC: &[u8; 8] = b"mettle-s";
/// The segment format version. Increase it whenever the encoding of manifests or segments changes.
const VERSION: u32 = 1;
/// The version of a commit whose manifest is followed by the [changes of leases](LeaseLog::changes).
const WITH_LEASE_CHANGES: u32 = 2;

/// The root of one commit: its segments, leases and metadata.
#[derive(Serialize, Deserialize)]
pub(super) struct Manifest {
    /// Each segment's location, last revision and live records, in revision order.
    pub(super) segments: Vec<(Location, Revision, LiveRecords)>,
    /// The lease table. It can be large, so it is a separate blob.
    pub(super) leases: Option<Blob>,
    pub(super) meta: Arc<BTreeMap<String, Bytes>>,
}

/// The superblock, which points to the current manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Superblock {
    version: u32,
    /// The commit's sequence number.
    number: u64,
    pub(super) manifest: Blob,
}

impl Superblock {
    /// Returns the superblock of the commit that follows `before`.
    pub(super) fn after(
        before: Option<Superblock>,
        manifest: Blob,
        leases: &LeaseLog,
    ) -> Superblock {
        Superblock {
            version: if leases.changes.is_empty() { VERSION } else { WITH_LEASE_CHANGES },
            number: before.map_or(1, |superblock| superblock.number + 1),
            manifest,
        }
    }

    /// Decodes both copies from the first blocks of a file. A corrupt copy is `None`.
    pub(super) fn copies(begin: &[u8]) -> [Option<Superblock>; 2] {
        COPIES.map(|at| {
            let (len, rest) = begin.get(at as usize..)?.strip_prefix(MAGIC)?.split_first()?;
            record::open(MAGIC, rest.get(..usize::from(*len))?).ok()
        })
    }

    fn read_copies(file: &dyn StateFile) -> Result<[Option<Superblock>; 2], StoreError> {
        let mut begin = vec![0; SUPERBLOCKS_END as usize];
        blob::read(file, 0, &mut begin)?;
        Ok(Superblock::copies(&begin))
    }

    /// Reads the newest intact copy.
    pub(super) fn newest(file: &dyn StateFile) -> Result<Superblock, StoreError> {
        let newest = Superblock::read_copies(file)?
            .into_iter()
            .flatten()
            .max_by_key(|superblock| superblock.number);
        newest.ok_or_else(|| StoreError::Corrupt("no valid superblock".to_owned()))
    }

    /// Reads the manifest that this superblock points to, and where its leases are.
    pub(super) fn manifest(
        &self,
        file: &dyn StateFile,
    ) -> Result<(Manifest, LeaseLog), StoreError> {
        const WHAT: &str = "the manifest";
        let (manifest, changes): (Manifest, _) = match self.version {
            VERSION => (self.manifest.decode(file, WHAT)?, Vec::new()),
            WITH_LEASE_CHANGES => self.manifest.decode(file, WHAT)?,
            found => return Err(StoreError::Format { expected: WITH_LEASE_CHANGES, found }),
        };
        let leases = LeaseLog { table: manifest.leases, changes, ..LeaseLog::default() };
        Ok((manifest, leases))
    }

    /// Writes one copy.
    pub(super) fn write(&self, file: &dyn StateFile, at: u64) -> Result<(), StoreError> {
        let sealed = record::seal(MAGIC, self);
        let len = u8::try_from(sealed.len()).expect("a superblock is shorter than 256 bytes");
        let mut bytes = [&MAGIC[..], &[len], &sealed].concat();
        bytes.resize(SUPERBLOCK_BYTES, 0);
        file.write(at, &bytes).map_err(StoreError::Storage)
    }

    /// Rewrites any copy that differs from `self`, and returns whether both were intact. The first fsync of the next
    /// commit makes the repair durable.
    pub(super) fn mend(&self, file: &dyn StateFile) -> Result<bool, StoreError> {
        let mut has_both = true;
        for (at, copy) in COPIES.into_iter().zip(Superblock::read_copies(file)?) {
            if copy != Some(*self) {
                probe!("superblock copy rewritten");
                self.write(file, at)?;
                has_both = false;
            }
        }
        Ok(has_both)
    }
}
