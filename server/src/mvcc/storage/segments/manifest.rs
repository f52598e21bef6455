//! What a commit writes: the manifest, and the mark that points to it.
//!
//! The first copy of a mark is durable before the second one is written, and the second one before the first is
//! written again. So a power loss leaves a whole copy, and rot in one copy costs nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::blob::{self, Blob};
use super::segment::Label;
use super::space::BLOCK;
use super::tables::Alive;
use crate::mvcc::StoreError;
use crate::mvcc::record::{self, Revision};
use crate::platform::StateFile;
use crate::probe;

/// Where the copies of the mark lie, each in a block of its own.
pub(super) const COPIES: [u64; 2] = [0, BLOCK];
/// The marks end here.
pub(super) const MARKS_END: u64 = 2 * BLOCK;
/// What is written for a mark: a sector.
const MARK_BYTES: usize = 512;
/// A mark begins with this.
const MAGIC: &[u8; 8] = b"mettle-s";
/// Changes with every change of what the bytes of a manifest or a segment mean.
const VERSION: u32 = 1;

/// All that a commit keeps.
#[derive(Serialize, Deserialize)]
pub(super) struct Manifest {
    /// In the order of their revisions, each with the revision of its last record.
    pub(super) segments: Vec<(Label, Revision, Alive)>,
    /// Leases may be many, and are written only when one has changed.
    pub(super) leases: Option<Blob>,
    pub(super) meta: Arc<BTreeMap<String, Bytes>>,
}

/// Says where the manifest lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Mark {
    version: u32,
    /// Commits are counted.
    number: u64,
    pub(super) manifest: Blob,
}

impl Mark {
    /// The mark of the commit after `before`.
    pub(super) fn after(before: Option<Mark>, manifest: Blob) -> Mark {
        Mark { version: VERSION, number: before.map_or(1, |mark| mark.number + 1), manifest }
    }

    /// The copies that are whole, in the first blocks of a file.
    pub(super) fn copies(begin: &[u8]) -> [Option<Mark>; 2] {
        COPIES.map(|at| {
            let (len, rest) = begin.get(at as usize..)?.strip_prefix(MAGIC)?.split_first()?;
            record::open(MAGIC, rest.get(..usize::from(*len))?).ok()
        })
    }

    fn read_copies(file: &dyn StateFile) -> Result<[Option<Mark>; 2], StoreError> {
        let mut begin = vec![0; MARKS_END as usize];
        blob::read(file, 0, &mut begin)?;
        Ok(Mark::copies(&begin))
    }

    /// The newer one of the copies that are whole.
    pub(super) fn newest(file: &dyn StateFile) -> Result<Mark, StoreError> {
        let newest = Mark::read_copies(file)?.into_iter().flatten().max_by_key(|mark| mark.number);
        newest.ok_or_else(|| StoreError::Corrupt("it has no mark".to_owned()))
    }

    /// The manifest that the mark points to.
    pub(super) fn manifest(&self, file: &dyn StateFile) -> Result<Manifest, StoreError> {
        if self.version != VERSION {
            return Err(StoreError::Format { expected: VERSION, found: self.version });
        }
        self.manifest.decode(file, "the manifest")
    }

    /// Writes one copy.
    pub(super) fn write(&self, file: &dyn StateFile, at: u64) -> Result<(), StoreError> {
        let sealed = record::seal(MAGIC, self);
        let len = u8::try_from(sealed.len()).expect("a mark has five numbers");
        let mut bytes = [&MAGIC[..], &[len], &sealed].concat();
        bytes.resize(MARK_BYTES, 0);
        file.write(at, &bytes).map_err(StoreError::Storage)
    }

    /// Writes the copies that the file does not hold; says whether it held both. The first sync of the next commit
    /// makes them durable.
    pub(super) fn mend(&self, file: &dyn StateFile) -> Result<bool, StoreError> {
        let mut has_both = true;
        for (at, copy) in COPIES.into_iter().zip(Mark::read_copies(file)?) {
            if copy != Some(*self) {
                probe!("copy of the state's mark written anew");
                self.write(file, at)?;
                has_both = false;
            }
        }
        Ok(has_both)
    }
}
