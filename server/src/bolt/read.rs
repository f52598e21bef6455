//! Reads the items of a bbolt bucket in key order. The file is untrusted, so every offset and length is validated.

use std::io;

use super::{
    BRANCH, IS_BUCKET, ITEM_HEAD, LEAF, MAGIC, META_BYTES, NODE_HEAD, PAGE_BYTES, VERSION, checksum,
};

/// Maximum tree depth.
const DEPTH_MAX: usize = 32;
/// Maximum node size in bytes; far above etcd's largest value.
const NODE_BYTES_MAX: u64 = 1 << 30;

/// Maximum file size in bytes, so that every offset fits in an `i64`.
const FILE_BYTES_MAX: u64 = i64::MAX as u64;

/// Random read access to the bytes of a file.
pub trait Source {
    /// Reads exactly `bytes` bytes at `offset`.
    fn read_at(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>>;
}

/// An in-memory file.
impl Source for Vec<u8> {
    fn read_at(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        let part = self.get(offset as usize..offset as usize + bytes);
        part.map(<[u8]>::to_vec).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }
}

/// A bbolt file opened for reading.
#[derive(Debug)]
pub struct File<S> {
    source: S,
    page_bytes: u64,
    pages: u64,
    root: u64,
}

/// Limits a tree traversal, so that it terminates even if the pages form a cycle.
struct Visits {
    /// The number of pages that may still be visited.
    left: u64,
    /// The number of branch nodes above the current page.
    depth: usize,
}

/// An error from reading a bbolt file. Its message is meant to follow the file's name.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// An I/O error occurred, or the file is truncated.
    #[error("cannot be read: {0}")]
    Io(#[from] io::Error),
    /// Neither meta page is valid.
    #[error("is not an etcd database or snapshot: it has no valid bbolt meta page")]
    Foreign,
    /// A page is corrupt.
    #[error("is corrupt: page {page} {what}")]
    Damaged {
        /// The id of the corrupt page.
        page: u64,
        /// A description of the defect.
        what: &'static str,
    },
    /// The caller rejected the file's contents, for the given reason.
    #[error("{0}")]
    Refused(String),
}

/// A callback that receives a key and its value.
type Visitor<'t> = &'t mut dyn FnMut(&[u8], &[u8]) -> Result<(), ReadError>;
/// A callback that receives a key, its value and the item's flags.
type ItemVisitor<'t> = &'t mut dyn FnMut(&[u8], &[u8], u32) -> Result<(), ReadError>;

impl<S: Source> File<S> {
    /// Opens the file, using the valid meta page with the highest transaction id.
    pub fn open(source: S) -> Result<File<S>, ReadError> {
        let first = Meta::read(&source, 0)?;
        // The page size is that of the machine that wrote the file, so try each size for the second meta page.
        let sizes = (12..=16).map(|power| 1_u64 << power);
        let second =
            sizes.map(|size| Meta::read(&source, size)).find(|meta| !matches!(meta, Ok(None)));
        let second = second.transpose().ok().flatten().flatten();
        let meta = first.into_iter().chain(second).max_by_key(|meta| meta.transaction);
        let Meta { page_bytes, root, pages, .. } = meta.ok_or(ReadError::Foreign)?;
        if pages > FILE_BYTES_MAX / page_bytes {
            return Err(ReadError::Damaged {
                page: 0,
                what: "declares more pages than a file can hold",
            });
        }
        Ok(File { source, page_bytes, pages, root })
    }

    /// Calls `take` for each item of `bucket`, in key order. Does nothing if the bucket does not exist.
    pub fn items(&self, bucket: &str, take: Visitor<'_>) -> Result<(), ReadError> {
        let mut found = None;
        self.tree(self.root, &mut self.visits(), &mut |name, value, flags| {
            if name == bucket.as_bytes() && flags & IS_BUCKET != 0 {
                found = Some(value.to_vec());
            }
            Ok(())
        })?;
        let Some(value) = found else { return Ok(()) };
        let take = &mut |key: &[u8], value: &[u8], _| take(key, value);
        match u64_at(&value, 0) {
            None => {
                Err(ReadError::Damaged { page: self.root, what: "has a bucket without a root" })
            }
            Some(0) => leaf(self.root, value.get(16..).unwrap_or_default(), take),
            Some(root) => self.tree(root, &mut self.visits(), take),
        }
    }

    /// Returns the limits for a new traversal. A valid tree visits each page at most once.
    fn visits(&self) -> Visits {
        Visits { left: self.pages, depth: 0 }
    }

    fn tree(&self, page: u64, visits: &mut Visits, take: ItemVisitor<'_>) -> Result<(), ReadError> {
        let damaged = |what| ReadError::Damaged { page, what };
        if page >= self.pages || visits.left == 0 || visits.depth > DEPTH_MAX {
            return Err(damaged("is outside the file, or part of a cycle"));
        }
        visits.left -= 1;
        let at = page * self.page_bytes;
        let head = self.source.read_at(at, NODE_HEAD)?;
        let further = u64::from(u32_at(&head, 12).ok_or(damaged("is truncated"))?);
        let bytes = (further + 1) * self.page_bytes;
        if u64_at(&head, 0) != Some(page) || page + further >= self.pages || bytes > NODE_BYTES_MAX
        {
            return Err(damaged("has a wrong page id or overflow count"));
        }
        let node = self.source.read_at(at, bytes as usize)?;
        match kind(&node) {
            Some((LEAF, _)) => leaf(page, &node, take),
            Some((BRANCH, items)) => {
                visits.depth += 1;
                for item in 0..usize::from(items) {
                    let child = u64_at(&node, NODE_HEAD + item * ITEM_HEAD + 8);
                    self.tree(child.ok_or(damaged("is truncated"))?, visits, take)?;
                }
                visits.depth -= 1;
                Ok(())
            }
            _ => Err(damaged("is neither a branch nor a leaf")),
        }
    }
}

fn leaf(page: u64, node: &[u8], take: ItemVisitor<'_>) -> Result<(), ReadError> {
    let items = kind(node).filter(|(kind, _)| *kind == LEAF).map_or(0, |(_, items)| items);
    for item in 0..usize::from(items) {
        let at = NODE_HEAD + item * ITEM_HEAD;
        let words = [0, 4, 8, 12].map(|place| u32_at(node, at + place));
        let [Some(flags), Some(start), Some(key), Some(value)] = words else {
            return Err(ReadError::Damaged { page, what: "is truncated" });
        };
        let key_at = at + start as usize;
        let value_at = key_at + key as usize;
        let parts = (node.get(key_at..value_at), node.get(value_at..value_at + value as usize));
        let (Some(key), Some(value)) = parts else {
            return Err(ReadError::Damaged { page, what: "has an item that extends past its end" });
        };
        take(key, value, flags)?;
    }
    Ok(())
}

struct Meta {
    page_bytes: u64,
    root: u64,
    pages: u64,
    transaction: u64,
}

impl Meta {
    /// Reads the meta page at `offset`. Returns `None` if there is no valid one.
    fn read(source: &impl Source, offset: u64) -> Result<Option<Meta>, ReadError> {
        let page = match source.read_at(offset, NODE_HEAD + META_BYTES + 8) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            page => page?,
        };
        let meta = &page[NODE_HEAD..];
        let is_one = u32_at(meta, 0) == Some(MAGIC)
            && u32_at(meta, 4) == Some(VERSION)
            && u64_at(meta, META_BYTES) == Some(checksum(&meta[..META_BYTES]));
        let page_bytes = u64::from(u32_at(meta, 8).unwrap_or(0));
        let fields = (u64_at(meta, 16), u64_at(meta, 40), u64_at(meta, 48));
        let (Some(root), Some(pages), Some(transaction)) = fields else { return Ok(None) };
        let is_one = is_one && page_bytes >= PAGE_BYTES as u64;
        Ok(is_one.then_some(Meta { page_bytes, root, pages, transaction }))
    }
}

fn kind(node: &[u8]) -> Option<(u16, u16)> {
    let short = |at: usize| Some(u16::from_le_bytes(*node.get(at..)?.first_chunk()?));
    Some((short(8)?, short(10)?))
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}
