//! The in-memory index, which maps each key to its revisions.
//!
//! The index is copy-on-write: a clone is O(1) and immutable, so readers never wait for the writer. Counting the keys
//! in a range does not visit them ([`tree`]).

mod changes;
mod entry;
mod node_items;
mod tree;

use std::collections::BTreeMap;

use crate::command::KeyRange;

use super::record::Revision;
use changes::KeyChanges;
pub(crate) use entry::{IndexEntry, share};
use tree::Tree;

/// The number of insertions between full invariant checks, in debug and simulator builds.
const CHECK_INTERVAL: u64 = 4096;
/// The maximum number of keys visited by a range that is served inline.
const INLINE_KEYS_MAX: usize = 16;

/// Every key, with its revisions that can still be read or watched.
///
/// Invariants
/// - A key's entries are in ascending revision order.
/// - A tombstone has neither a version nor a create revision, and never follows another tombstone.
/// - A key has version 1 at its create revision, and each put increments the version.
/// - `bytes` is the total size of all indexed records, and `digest` is the sum of their hashes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    keys: Tree,
    bytes: u64,
    digest: u64,
    /// The number of entries ever added.
    added: u64,
}

impl Index {
    /// Adds a change, which must be the newest of its key.
    pub(crate) fn add(&mut self, key: &[u8], entry: IndexEntry) {
        self.add_all(std::iter::once((key, entry)));
    }

    /// Adds changes sorted by key, each the newest of its key. This is faster than adding them one by one.
    pub(crate) fn add_all<'a>(&mut self, changes: impl Iterator<Item = (&'a [u8], IndexEntry)>) {
        let Index { keys, bytes, digest, added } = self;
        let scans = *added / CHECK_INTERVAL;
        keys.add(changes.inspect(|(_, entry)| {
            *bytes += u64::from(entry.bytes);
            *digest = digest.wrapping_add(entry.share());
            *added += 1;
        }));
        if cfg!(any(debug_assertions, madsim)) && self.added / CHECK_INTERVAL > scans {
            self.check_invariants();
        }
    }

    /// Returns the key's entry as of `revision`, if the key exists at that revision.
    pub(crate) fn get(&self, key: &[u8], revision: i64) -> Option<IndexEntry> {
        self.keys.get(key)?.alive_at(revision)
    }

    /// Returns the entries of the keys in `range` that exist at `revision`, in key order.
    pub(crate) fn range<'a>(
        &'a self,
        range: &'a KeyRange,
        revision: i64,
    ) -> impl Iterator<Item = IndexEntry> + 'a {
        let single = range.is_single().then(|| self.get(&range.key, revision)).flatten();
        let walk = (!range.is_single() && !range.is_empty())
            .then(|| self.keys.walk(&range.key, range.end()));
        let walked = walk.into_iter().flatten();
        single.into_iter().chain(walked.filter_map(move |changes| changes.alive_at(revision)))
    }

    /// Like [`Index::range`], but also returns the keys.
    pub(crate) fn range_with_keys<'a>(
        &'a self,
        range: &'a KeyRange,
        revision: i64,
    ) -> impl Iterator<Item = (&'a [u8], IndexEntry)> + 'a {
        let single = range.is_single().then(|| self.get(&range.key, revision)).flatten();
        let mut walk = (!range.is_single() && !range.is_empty())
            .then(|| self.keys.walk(&range.key, range.end()));
        let walked = std::iter::from_fn(move || walk.as_mut()?.next_with_key());
        let alive =
            walked.filter_map(move |(key, changes)| Some((key, changes.alive_at(revision)?)));
        single.map(|entry| (&range.key[..], entry)).into_iter().chain(alive)
    }

    /// Counts the keys in `range` that exist at `revision`.
    pub(crate) fn count(&self, range: &KeyRange, revision: i64) -> u64 {
        if range.is_single() {
            return u64::from(self.get(&range.key, revision).is_some());
        }
        self.keys.count(&range.key, range.end(), revision)
    }

    /// Returns whether it is cheap to count `range` at `revision` and find its `first` keys: no key was created or
    /// deleted since that revision, and few deleted keys precede the first live ones.
    pub(crate) fn is_range_cheap(&self, range: &KeyRange, revision: i64, first: usize) -> bool {
        if self.keys.last_create_or_delete() > revision || range.is_empty() {
            return false;
        }
        let near: Vec<_> = self
            .keys
            .walk(&range.key, range.end())
            .take(crate::threshold!(INLINE_KEYS_MAX, 1))
            .collect();
        let alive = near.iter().filter(|changes| changes.alive_at(revision).is_some());
        near.len() < crate::threshold!(INLINE_KEYS_MAX, 1) || alive.count() >= first
    }

    /// Returns the number of keys that currently exist.
    pub(crate) fn alive(&self) -> u64 {
        self.keys.alive()
    }

    /// Returns the changes of `key` from `revision` on, oldest first.
    pub(crate) fn changes(&self, key: &[u8], revision: i64) -> impl Iterator<Item = &IndexEntry> {
        self.keys.get(key).into_iter().flat_map(move |changes| changes.from(revision))
    }

    /// Returns the key's entry just before revision `main`, if the key existed then and the entry is not pruned.
    pub(crate) fn before(&self, key: &[u8], main: i64) -> Option<IndexEntry> {
        self.keys.get(key)?.alive_at(main - 1)
    }

    /// Returns whether the index still contains the change of `key` at `revision`.
    pub(crate) fn holds(&self, key: &[u8], revision: Revision) -> bool {
        let mut of_request =
            self.changes(key, revision.main).take_while(|entry| entry.revision <= revision);
        of_request.any(|entry| entry.revision == revision)
    }

    /// Returns whether any key changed strictly between two revisions. Visits every key.
    pub(crate) fn changed_between(&self, after: Revision, before: Revision) -> bool {
        self.all().any(|changes| {
            let mut changes = changes.from(after.main);
            changes.any(|entry| after < entry.revision && entry.revision < before)
        })
    }

    /// Returns the highest mod revision of any live key. Used only by planted bug R9.
    pub(crate) fn newest_alive(&self) -> i64 {
        let newest = self.all().filter_map(|changes| changes.alive_at(i64::MAX));
        newest.map(|entry| entry.revision.main).max().unwrap_or(1)
    }

    /// Returns the total size of all indexed records in bytes, including their revisions.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the number of changes ever added.
    pub(crate) fn added(&self) -> u64 {
        self.added
    }

    /// Returns an order-independent digest of all changes in the index.
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns each key, with a digest of its changes.
    pub(crate) fn key_digests(&self) -> BTreeMap<Vec<u8>, u64> {
        let digest =
            |changes: &KeyChanges| changes.iter().map(IndexEntry::share).fold(0, u64::wrapping_add);
        let mut walk = self.keys.walk(&[], None);
        std::iter::from_fn(|| walk.next_with_key())
            .map(|(key, changes)| (key.to_vec(), digest(changes)))
            .collect()
    }

    /// Prunes the changes that compaction at `revision` makes unreachable, and returns their revisions in order. Visits
    /// only keys that have something to prune.
    pub(crate) fn compact(&mut self, revision: i64) -> Vec<Revision> {
        self.compact_some(revision, usize::MAX).iter().map(|entry| entry.revision).collect()
    }

    /// Like [`Index::compact`], but stops soon after `enough` changes. A shorter result means that pruning is complete.
    pub(crate) fn compact_some(&mut self, revision: i64, enough: usize) -> Vec<IndexEntry> {
        let mut gone = self.keys.compact(revision, enough);
        self.bytes -= gone.iter().map(|entry| u64::from(entry.bytes)).sum::<u64>();
        self.digest = gone.iter().fold(self.digest, |sum, entry| sum.wrapping_sub(entry.share()));
        gone.sort_unstable_by_key(|entry| entry.revision);
        if cfg!(any(debug_assertions, madsim)) && gone.len() < enough {
            self.check_invariants();
        }
        gone
    }

    fn all(&self) -> impl Iterator<Item = &KeyChanges> {
        self.keys.walk(&[], None)
    }

    /// Asserts the invariants for every entry.
    pub(crate) fn check_invariants(&self) {
        let (mut bytes, mut digest) = (0, 0u64);
        for changes in self.all() {
            let mut before = None;
            for entry in changes.iter() {
                entry.check_follows(before);
                bytes += u64::from(entry.bytes);
                digest = digest.wrapping_add(entry.share());
                before = Some(entry);
            }
        }
        assert_eq!(self.bytes, bytes, "cached index size differs from the sum of its entries");
        assert_eq!(self.digest, digest, "cached index digest differs from that of its entries");
        self.keys.check_invariants();
    }
}

#[cfg(test)]
mod tests;
