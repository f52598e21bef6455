//! Writes a bbolt file sequentially, from the first page to the last.
//!
//! A large tree needs two passes, because the start of the file must point to the tree's root. [`Measure`] computes
//! the leaf sizes, and [`Tree`] then writes the leaves.

use std::collections::VecDeque;

use super::{
    BRANCH, FREE, IS_BUCKET, ITEM_HEAD, LEAF, MAGIC, META, META_BYTES, NODE_HEAD, PAGE_BYTES,
    VERSION, checksum,
};

/// Target leaf size in bytes. With single-page leaves, a 20 GB store would need millions.
const LEAF_BYTES: usize = 64 << 10;
/// Maximum number of children of a branch node.
const BRANCH_ITEMS: usize = 1000;
/// Maximum size of an inline bucket, in bytes. A larger bucket gets its own pages.
const INLINE_BYTES: usize = PAGE_BYTES / 4;
/// The page of the root bucket, after the two meta pages and the freelist.
const ROOT_PAGE: u64 = 3;

/// The first pass over a tree's items, which divides them into leaves.
#[derive(Debug, Default)]
pub struct Measure {
    leaves: VecDeque<Leaf>,
}

#[derive(Debug)]
struct Leaf {
    first: Vec<u8>,
    items: usize,
    bytes: usize,
}

/// The second pass: a tree whose pages have been assigned, and whose leaves are being written.
#[derive(Debug)]
pub struct Tree {
    root: u64,
    end: u64,
    leaves: VecDeque<Leaf>,
    branches: Vec<u8>,
    /// The first page of the leaf that is being filled.
    page: u64,
    items: Vec<(Vec<u8>, Vec<u8>)>,
}

/// A bucket's entry in the root bucket.
#[derive(Debug)]
pub struct Bucket {
    name: Vec<u8>,
    value: Vec<u8>,
}

impl Measure {
    /// Accounts for the next item. Keys must be added in ascending order.
    pub fn add(&mut self, key: &[u8], value_bytes: usize) {
        let bytes = ITEM_HEAD + key.len() + value_bytes;
        let fits = |leaf: &&mut Leaf| leaf.bytes + bytes <= LEAF_BYTES;
        if let Some(leaf) = self.leaves.back_mut().filter(fits) {
            (leaf.items, leaf.bytes) = (leaf.items + 1, leaf.bytes + bytes);
        } else {
            let first = key.to_vec();
            self.leaves.push_back(Leaf { first, items: 1, bytes: NODE_HEAD + bytes });
        }
    }

    /// Assigns consecutive pages to the tree, starting at `first_page`.
    ///
    /// # Panics
    /// Panics if no item was added. An empty bucket must be written inline.
    #[must_use]
    pub fn place(self, first_page: u64) -> Tree {
        assert!(!self.leaves.is_empty(), "a tree needs at least one item");
        let mut end = first_page;
        let mut level: Vec<(Vec<u8>, u64)> = Vec::new();
        for leaf in &self.leaves {
            level.push((leaf.first.clone(), end));
            end += node_pages(leaf.bytes);
        }
        let mut branches = Vec::new();
        while level.len() > 1 {
            let mut above = Vec::new();
            for children in level.chunks(BRANCH_ITEMS) {
                let branch = branch(end, children);
                above.push((children[0].0.clone(), end));
                end += (branch.len() / PAGE_BYTES) as u64;
                branches.extend(branch);
            }
            level = above;
        }
        let (root, leaves) = (level[0].1, self.leaves);
        Tree { root, end, leaves, branches, page: first_page, items: Vec::new() }
    }
}

impl Tree {
    /// Returns the id of the first page after the tree.
    pub fn end(&self) -> u64 {
        self.end
    }

    /// Adds the next item. Returns the encoded leaf if this item completes one.
    ///
    /// # Panics
    /// Panics if the items differ from those that were measured.
    pub fn write(&mut self, key: Vec<u8>, value: Vec<u8>) -> Option<Vec<u8>> {
        self.items.push((key, value));
        let leaf = self.leaves.front().expect("more items were written than measured");
        if self.items.len() < leaf.items {
            return None;
        }
        let items = std::mem::take(&mut self.items);
        assert_eq!(leaf.first, items[0].0, "the leaf's first key differs from the measured one");
        let pages = leaf_node(self.page, &items, 0);
        assert_eq!(
            node_pages(leaf.bytes),
            (pages.len() / PAGE_BYTES) as u64,
            "the leaf's page count differs from the measured one"
        );
        self.page += (pages.len() / PAGE_BYTES) as u64;
        self.leaves.pop_front();
        Some(pages)
    }

    /// Returns the encoded branch pages, which follow the last leaf.
    ///
    /// # Panics
    /// Panics if a measured item was not written.
    pub fn finish(self) -> Vec<u8> {
        assert!(self.leaves.is_empty(), "{} measured leaves were not written", self.leaves.len());
        self.branches
    }

    /// Returns a bucket entry named `name` that points to this tree.
    pub fn bucket(&self, name: &str) -> Bucket {
        let mut value = self.root.to_le_bytes().to_vec();
        value.extend(0_u64.to_le_bytes());
        Bucket { name: name.into(), value }
    }
}

impl Bucket {
    /// Builds an inline bucket, which needs no pages of its own. Returns `None` if the items are too large for that.
    pub fn small(name: &str, items: &[(Vec<u8>, Vec<u8>)]) -> Option<Bucket> {
        let (mut value, bytes) = (vec![0; 16], leaf_bytes(items));
        // Check before encoding: one node cannot count more than 65,535 items.
        if value.len() + bytes > INLINE_BYTES {
            return None;
        }
        value.extend(&leaf_node(0, items, 0)[..bytes]);
        Some(Bucket { name: name.into(), value })
    }
}

/// Encodes the first four pages (two meta pages, freelist, root bucket) of a file with `end` pages in total.
///
/// # Panics
/// Panics if `buckets` do not fit in one page.
pub fn head(mut buckets: Vec<Bucket>, end: u64) -> Vec<u8> {
    buckets.sort_by(|a, b| a.name.cmp(&b.name));
    let items: Vec<_> = buckets.into_iter().map(|bucket| (bucket.name, bucket.value)).collect();
    let root = leaf_node(ROOT_PAGE, &items, IS_BUCKET);
    assert_eq!(root.len(), PAGE_BYTES, "the root bucket must fit in one page");
    let mut head = Vec::with_capacity(4 * PAGE_BYTES);
    for number in 0..2_u64 {
        let mut page = node_head(number, META, 0, 1);
        for word in [MAGIC, VERSION, PAGE_BYTES as u32, 0] {
            page.extend(word.to_le_bytes());
        }
        // Root page, root bucket sequence, freelist page, page count, transaction id.
        for word in [ROOT_PAGE, 0, 2, end, number] {
            page.extend(word.to_le_bytes());
        }
        let sum = checksum(&page[NODE_HEAD..NODE_HEAD + META_BYTES]);
        page.extend(sum.to_le_bytes());
        page.resize(PAGE_BYTES, 0);
        head.extend(page);
    }
    let mut free = node_head(2, FREE, 0, 1);
    free.resize(PAGE_BYTES, 0);
    head.extend(free);
    head.extend(root);
    head
}

/// Returns the number of pages that a node of `bytes` bytes occupies.
fn node_pages(bytes: usize) -> u64 {
    bytes.div_ceil(PAGE_BYTES) as u64
}

fn node_head(page: u64, kind: u16, items: usize, pages: u64) -> Vec<u8> {
    let mut head = page.to_le_bytes().to_vec();
    head.extend(kind.to_le_bytes());
    head.extend(u16::try_from(items).expect("a node's item count fits in u16").to_le_bytes());
    head.extend((pages as u32 - 1).to_le_bytes());
    head
}

fn leaf_bytes(items: &[(Vec<u8>, Vec<u8>)]) -> usize {
    let item = |(key, value): &(Vec<u8>, Vec<u8>)| ITEM_HEAD + key.len() + value.len();
    NODE_HEAD + items.iter().map(item).sum::<usize>()
}

fn leaf_node(page: u64, items: &[(Vec<u8>, Vec<u8>)], flags: u32) -> Vec<u8> {
    let pages = node_pages(leaf_bytes(items));
    let mut node = node_head(page, LEAF, items.len(), pages);
    // The offset of an item's key, relative to that item's header.
    let mut at = ITEM_HEAD * items.len();
    for (key, value) in items {
        for word in [flags, at as u32, key.len() as u32, value.len() as u32] {
            node.extend(word.to_le_bytes());
        }
        at = at + key.len() + value.len() - ITEM_HEAD;
    }
    for (key, value) in items {
        node.extend(key);
        node.extend(value);
    }
    node.resize(pages as usize * PAGE_BYTES, 0);
    node
}

fn branch(page: u64, children: &[(Vec<u8>, u64)]) -> Vec<u8> {
    let bytes = |(key, _): &(Vec<u8>, u64)| ITEM_HEAD + key.len();
    let pages = node_pages(NODE_HEAD + children.iter().map(bytes).sum::<usize>());
    let mut node = node_head(page, BRANCH, children.len(), pages);
    let mut at = ITEM_HEAD * children.len();
    for (key, child) in children {
        node.extend((at as u32).to_le_bytes());
        node.extend((key.len() as u32).to_le_bytes());
        node.extend(child.to_le_bytes());
        at = at + key.len() - ITEM_HEAD;
    }
    for (key, _) in children {
        node.extend(key);
    }
    node.resize(pages as usize * PAGE_BYTES, 0);
    node
}
