//! A reader and a one-pass writer for bbolt files, the format of etcd's database and snapshots.
//!
//! A file is a sequence of pages. The first two are meta pages, which point to the root bucket's B+tree; the third is
//! the freelist. A tree node occupies one or more consecutive pages, and its keys are sorted. A nested bucket is an
//! item in its parent, whose value either points to the bucket's root page or holds its only leaf inline.
//!
//! # Source
//! bbolt 1.3, `page.go`, `bucket.go` and `db.go`, for the layouts, page type flags and checksum.

mod read;
#[cfg(test)]
mod tests;
mod write;

pub use read::{File, ReadError, Source};
pub use write::{Bucket, Measure, Tree, head};

/// The page size of files written here, in bytes. Files written by etcd may have larger pages.
pub const PAGE_BYTES: usize = 4096;

/// Size of a node header in bytes: page id (u64), type (u16), item count (u16) and overflow page count (u32).
const NODE_HEAD: usize = 16;
/// Size of the per-item header in a branch or leaf node, in bytes.
const ITEM_HEAD: usize = 16;

/// Page type flags.
const BRANCH: u16 = 0x01;
const LEAF: u16 = 0x02;
const META: u16 = 0x04;
const FREE: u16 = 0x10;

/// The leaf item flag that marks the value as a nested bucket.
const IS_BUCKET: u32 = 1;

const MAGIC: u32 = 0xED0C_DAED;
const VERSION: u32 = 2;
/// The number of meta page bytes that the checksum covers. The checksum follows them.
const META_BYTES: usize = 56;

/// Computes the 64-bit FNV-1a hash.
fn checksum(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3)
    })
}
