//! One version of a file's data, and the changes to it.

use std::ops::Range;

use bytes::Bytes;

use super::inode::Access;
use super::sparse::Sparse;
use super::{PAGE, SECTOR};

#[derive(Clone, Debug)]
pub(super) enum Change {
    Write { offset: u64, bytes: Bytes },
    SetLen(u64),
    Punch(Range<u64>),
    Reserve(Range<u64>),
    Shift { from: u64, to: u64 },
    SetAccess(Access),
}

impl Change {
    /// Returns the offsets that no longer have their old bytes afterwards.
    pub(super) fn replaced(&self) -> Range<u64> {
        match self {
            Change::Write { offset, bytes } => *offset..offset + bytes.len() as u64,
            Change::SetLen(len) => *len..u64::MAX,
            Change::Punch(range) => range.clone(),
            Change::Shift { from, to } => *from.min(to)..u64::MAX,
            Change::Reserve(_) | Change::SetAccess(_) => 0..0,
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Data {
    /// A file of Mettle's server. Its checks read whole files as slices, and every byte takes space.
    Dense(Vec<u8>),
    Sparse(Box<Sparse>),
}

impl Default for Data {
    fn default() -> Data {
        Data::Dense(Vec::new())
    }
}

impl Clone for Data {
    fn clone(&self) -> Data {
        match self {
            Data::Dense(bytes) => Data::Dense(bytes.clone()),
            Data::Sparse(sparse) => Data::Sparse(sparse.clone()),
        }
    }

    fn clone_from(&mut self, source: &Data) {
        match (self, source) {
            (Data::Dense(bytes), Data::Dense(source)) => bytes.clone_from(source),
            (data, _) => *data = source.clone(),
        }
    }
}

impl Data {
    pub(super) fn len(&self) -> u64 {
        match self {
            Data::Dense(bytes) => bytes.len() as u64,
            Data::Sparse(sparse) => sparse.len,
        }
    }

    pub(super) fn sparse(&self) -> Option<&Sparse> {
        if let Data::Sparse(sparse) = self { Some(sparse) } else { None }
    }

    fn make_sparse(&mut self) -> &mut Sparse {
        match self {
            Data::Sparse(sparse) => sparse,
            Data::Dense(bytes) => {
                let mut sparse = Box::<Sparse>::default();
                sparse.write(0, bytes);
                *self = Data::Sparse(sparse);
                self.make_sparse()
            }
        }
    }

    pub(super) fn as_slice(&self) -> &[u8] {
        match self {
            Data::Dense(bytes) => bytes,
            Data::Sparse(sparse) => sparse.as_slice(),
        }
    }

    pub(super) fn into_vec(self) -> Vec<u8> {
        if let Data::Dense(bytes) = self { bytes } else { self.read(0..self.len()) }
    }

    /// Returns the part of `range` that is within the file.
    pub(super) fn read(&self, range: Range<u64>) -> Vec<u8> {
        let (start, end) = (range.start.min(self.len()), range.end.min(self.len()));
        match self {
            Data::Dense(bytes) => bytes[start as usize..end as usize].to_vec(),
            Data::Sparse(sparse) => sparse.read(start..end),
        }
    }

    /// Returns up to `len` bytes at `at`, within one page. A hole has none.
    pub(super) fn stored(&self, at: u64, len: u64) -> &[u8] {
        let len = len.min(self.len().saturating_sub(at)) as usize;
        let rest = match self {
            Data::Dense(bytes) => bytes.get(at as usize..),
            Data::Sparse(sparse) => {
                sparse.pages.get(&(at / PAGE * PAGE)).map(|page| &page[(at % PAGE) as usize..])
            }
        };
        rest.map_or(&[], |rest| &rest[..len])
    }

    /// Returns the offsets of the pages that are no holes, beginning with the page of `from`.
    pub(super) fn pages(&self, from: u64) -> Box<dyn Iterator<Item = u64> + '_> {
        let first = from / PAGE * PAGE;
        match self {
            Data::Dense(_) => Box::new((first..self.len()).step_by(PAGE as usize)),
            Data::Sparse(sparse) => Box::new(sparse.pages.range(first..).map(|(at, _)| *at)),
        }
    }

    /// Returns the numbers of the sectors outside holes.
    pub(super) fn sectors(&self) -> impl Iterator<Item = u64> {
        self.pages(0).flat_map(|at| at / SECTOR..self.len().min(at + PAGE).div_ceil(SECTOR))
    }

    pub(super) fn memory_bytes(&self) -> u64 {
        self.sparse().map_or(self.len(), |sparse| sparse.pages.len() as u64 * PAGE)
    }

    pub(super) fn used_bytes(&self) -> u64 {
        self.sparse().map_or(self.len(), Sparse::used_bytes)
    }

    /// Returns the space needed to fill `range`. An empty range only sets the length.
    pub(super) fn growth(&self, range: Range<u64>) -> u64 {
        match self {
            Data::Dense(_) => range.end.saturating_sub(self.len()),
            Data::Sparse(_) if range.is_empty() => 0,
            Data::Sparse(sparse) => sparse.growth(range),
        }
    }

    pub(super) fn apply(&mut self, change: &Change) {
        match (change, self) {
            (Change::Write { offset, bytes }, data) => data.write(*offset, bytes),
            (Change::SetLen(len), Data::Dense(bytes)) => bytes.resize(*len as usize, 0),
            (Change::SetLen(len), Data::Sparse(sparse)) => sparse.set_len(*len),
            (Change::Punch(range), data) => data.make_sparse().punch(range.clone()),
            (Change::Reserve(range), data) => data.make_sparse().reserve(range.clone()),
            (Change::Shift { from, to }, data) => data.make_sparse().shift(*from, *to),
            (Change::SetAccess(access), data) => data.make_sparse().access = *access,
        }
    }

    /// Writes `bytes` at `offset`, extending the file with zeros if needed.
    pub(super) fn write(&mut self, offset: u64, bytes: &[u8]) {
        match self {
            Data::Sparse(sparse) => sparse.write(offset, bytes),
            Data::Dense(all) if offset as usize == all.len() => all.extend_from_slice(bytes),
            Data::Dense(all) => {
                let end = offset as usize + bytes.len();
                all.resize(end.max(all.len()), 0);
                all[offset as usize..end].copy_from_slice(bytes);
            }
        }
    }
}
