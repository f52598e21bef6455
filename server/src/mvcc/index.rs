//! The index in memory: for every key, its revisions in order.
//!
//! A clone of the index costs nothing and stays what it was, so whoever reads waits for no writer. A count
//! of the keys in a range costs no walk over the keys ([`tree`]).

mod changes;
mod entry;
mod keyed;
mod tree;

use crate::command::KeyRange;

use super::record::Revision;
use changes::KeyChanges;
pub(crate) use entry::{IndexEntry, share};
use tree::Tree;

/// All entries are looked at after this many were added.
const SCAN_ADDED: u64 = 4096;
/// So many keys are visited in a few steps.
const NEAR_KEYS: usize = 16;

/// Every key with the revisions of it that are still readable or watchable.
///
/// Invariants
/// - The entries of a key rise by revision.
/// - A tombstone has neither a version nor a create revision, and follows a change that is none.
/// - A key begins with version 1 at its create revision, and counts on from there.
/// - `bytes` is the size of all records in the index, `digest` the sum of their shares.
#[derive(Clone, Debug, Default)]
pub(crate) struct Index {
    keys: Tree,
    bytes: u64,
    digest: u64,
    /// Entries ever added.
    added: u64,
}

impl Index {
    /// Adds a change, newer than all others of its key.
    pub(crate) fn add(&mut self, key: &[u8], entry: IndexEntry) {
        self.add_all(std::iter::once((key, entry)));
    }

    /// Adds changes in the order of their keys, each newer than all others of its key. That takes less time than one
    /// after another.
    pub(crate) fn add_all<'a>(&mut self, changes: impl Iterator<Item = (&'a [u8], IndexEntry)>) {
        let Index { keys, bytes, digest, added } = self;
        let scans = *added / SCAN_ADDED;
        keys.add(changes.inspect(|(_, entry)| {
            *bytes += u64::from(entry.bytes);
            *digest = digest.wrapping_add(entry.share());
            *added += 1;
        }));
        if cfg!(any(debug_assertions, madsim)) && self.added / SCAN_ADDED > scans {
            self.check_invariants();
        }
    }

    /// The key as of `revision`, when it exists then.
    pub(crate) fn get(&self, key: &[u8], revision: i64) -> Option<IndexEntry> {
        self.keys.get(key)?.alive_at(revision)
    }

    /// Keys of a range that exist at `revision`, in order.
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

    /// How many keys of a range exist at `revision`.
    pub(crate) fn count(&self, range: &KeyRange, revision: i64) -> u64 {
        if range.is_single() {
            return u64::from(self.get(&range.key, revision).is_some());
        }
        self.keys.count(&range.key, range.end(), revision)
    }

    /// Whether the first so many keys of a range at `revision` and the range's count take a few steps: no key has
    /// appeared or gone since, and few that are gone lie between the first ones.
    pub(crate) fn finds_at_once(&self, range: &KeyRange, revision: i64, first: usize) -> bool {
        if self.keys.turned() > revision || range.is_empty() {
            return false;
        }
        let near: Vec<_> = self.keys.walk(&range.key, range.end()).take(NEAR_KEYS).collect();
        let alive = near.iter().filter(|changes| changes.alive_at(revision).is_some());
        near.len() < NEAR_KEYS || alive.count() >= first
    }

    /// How many keys exist now.
    pub(crate) fn alive(&self) -> u64 {
        self.keys.alive()
    }

    /// All changes of one key from `revision` on, in order.
    pub(crate) fn changes(&self, key: &[u8], revision: i64) -> impl Iterator<Item = &IndexEntry> {
        self.keys.get(key).into_iter().flat_map(move |changes| changes.from(revision))
    }

    /// The key as it was before the revision `main`, when it existed then and is not gone.
    pub(crate) fn before(&self, key: &[u8], main: i64) -> Option<IndexEntry> {
        self.keys.get(key)?.alive_at(main - 1)
    }

    /// Whether a change of a key is still in the index.
    pub(crate) fn holds(&self, key: &[u8], revision: Revision) -> bool {
        let mut of_request =
            self.changes(key, revision.main).take_while(|entry| entry.revision <= revision);
        of_request.any(|entry| entry.revision == revision)
    }

    /// Whether a key changed after one place in history and before another. Visits every key.
    pub(crate) fn changed_between(&self, after: Revision, before: Revision) -> bool {
        self.all().any(|changes| {
            let mut changes = changes.from(after.main);
            changes.any(|entry| after < entry.revision && entry.revision < before)
        })
    }

    /// The newest revision at which a key was put that is still there (planted bug R9).
    pub(crate) fn newest_alive(&self) -> i64 {
        let newest = self.all().filter_map(|changes| changes.alive_at(i64::MAX));
        newest.map(|entry| entry.revision.main).max().unwrap_or(1)
    }

    /// Bytes of all records in the index, each with its revision.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// How many changes were ever added.
    pub(crate) fn added(&self) -> u64 {
        self.added
    }

    /// A digest over all changes in the index, whatever their order.
    pub(crate) fn digest(&self) -> u64 {
        self.digest
    }

    /// Forgets what compaction at `revision` makes unreachable and returns it in order. Only keys that
    /// have something to forget are visited.
    pub(crate) fn compact(&mut self, revision: i64) -> Vec<Revision> {
        self.compact_some(revision, usize::MAX).iter().map(|entry| entry.revision).collect()
    }

    /// The same, but stops soon after it has forgotten `enough` changes. With fewer, nothing is left to forget.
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

    /// Asserts the invariants, entry by entry.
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
        assert_eq!(self.bytes, bytes, "bytes counted and bytes of the entries");
        assert_eq!(self.digest, digest, "digest kept and digest of the entries");
        self.keys.check_invariants();
    }
}

#[cfg(test)]
mod tests;
