//! Tests the index against a naive model, and checks that invariant violations are detected.

use std::collections::BTreeSet;

use bytes::Bytes;
use proptest::prelude::*;

use super::changes::KeyChanges;
use super::{Index, IndexEntry};
use crate::command::KeyRange;
use crate::mvcc::record::Revision;
use crate::mvcc::tests::cases;

/// The reference model: every readable change, in insertion order.
#[derive(Clone, Default)]
struct Naive(Vec<(Bytes, IndexEntry)>);

impl Naive {
    fn changes(&self, key: &[u8]) -> Vec<IndexEntry> {
        self.0.iter().filter(|(of, _)| of == key).map(|(_, entry)| *entry).collect()
    }

    fn newest(&self, key: &[u8], is: impl Fn(i64) -> bool) -> Option<IndexEntry> {
        self.changes(key).into_iter().rfind(|entry| is(entry.revision.main))
    }

    fn alive(&self, key: &[u8], is: impl Fn(i64) -> bool) -> Option<IndexEntry> {
        self.newest(key, is).filter(|entry| !entry.is_tombstone())
    }

    fn keys(&self) -> BTreeSet<Bytes> {
        self.0.iter().map(|(key, _)| key.clone()).collect()
    }

    /// Keeps the changes that a read or a watch at revision `at` or later can observe.
    fn compact(&mut self, at: i64) -> Vec<Revision> {
        let kept: Vec<bool> = self
            .0
            .iter()
            .map(|(key, entry)| {
                let changed_there = self.changes(key).iter().any(|e| e.revision.main == at);
                let current = self.alive(key, |main| main < at) == Some(*entry);
                entry.revision.main >= at || (current && !changed_there)
            })
            .collect();
        let mut kept = kept.into_iter();
        let mut gone = Vec::new();
        self.0.retain(|(_, entry)| {
            let stays = kept.next().unwrap();
            if !stays {
                gone.push(entry.revision);
            }
            stays
        });
        gone.sort_unstable();
        gone
    }
}

/// Enough keys for a tree with three levels.
const KEYS: [&str; 24] = [
    "a", "aa", "ab", "ac", "b", "ba", "bb", "bc", "c", "ca", "cb", "cc", "d", "da", "db", "dc",
    "e", "ea", "eb", "ec", "f", "fa", "fb", "fc",
];

/// Returns single keys, intervals whose ends are and are not indexed, unbounded intervals, and an empty interval.
fn ranges() -> Vec<KeyRange> {
    let range = |(key, end): (&'static str, &'static str)| KeyRange {
        key: Bytes::from_static(key.as_bytes()),
        range_end: Bytes::from_static(end.as_bytes()),
    };
    let ranges = [
        ("\0", "\0"),
        ("ab", ""),
        ("x", ""),
        ("a", "b"),
        ("ab", "ca"),
        ("aaa", "dd"),
        ("c", "\0"),
        ("cx", "\0"),
        ("e", "b"),
    ];
    ranges.map(range).to_vec()
}

#[derive(Clone, Debug)]
enum Step {
    /// A put. With `joins`, it shares the main revision of the previous change.
    Put { key: &'static str, joins: bool, bytes: u32 },
    /// A deletion.
    Delete { key: &'static str, joins: bool },
    /// A compaction `below` revisions under the newest one.
    Compact { below: i64 },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let key = || prop::sample::select(KEYS.to_vec());
    let joins = || prop::bool::weighted(0.3);
    let step = prop_oneof![
        6 => (key(), joins(), 1..100u32)
            .prop_map(|(key, joins, bytes)| Step::Put { key, joins, bytes }),
        3 => (key(), joins()).prop_map(|(key, joins)| Step::Delete { key, joins }),
        1 => (0..6i64).prop_map(|below| Step::Compact { below }),
    ];
    prop::collection::vec(step, 1..80)
}

#[derive(Clone)]
struct Harness {
    index: Index,
    naive: Naive,
    /// The revision of the newest change.
    last: Revision,
    compacted: i64,
}

impl Harness {
    fn step(&mut self, step: Step) {
        match step {
            Step::Put { key, joins, bytes } => {
                let before = self.naive.alive(key.as_bytes(), |_| true);
                let revision = self.next(joins);
                let created = before.map_or(revision.main, |entry| entry.create_revision);
                let version = before.map_or(1, |entry| entry.version + 1);
                self.add(
                    key,
                    IndexEntry { revision, create_revision: created, version, bytes, crc: 7 },
                );
            }
            Step::Delete { key, joins } => {
                if self.naive.alive(key.as_bytes(), |_| true).is_some() {
                    let revision = self.next(joins);
                    self.add(key, tombstone(revision));
                }
            }
            Step::Compact { below } => {
                let at = self.last.main - below;
                if at > self.compacted {
                    self.compacted = at;
                    assert_eq!(self.index.compact(at), self.naive.compact(at));
                }
            }
        }
    }

    fn next(&mut self, joins: bool) -> Revision {
        // A compacted revision cannot get further changes.
        if joins && self.last.main > self.compacted.max(1) {
            self.last.sub += 1;
        } else {
            self.last = Revision { main: self.last.main + 1, sub: 0 };
        }
        self.last
    }

    fn add(&mut self, key: &'static str, entry: IndexEntry) {
        self.index.add(key.as_bytes(), entry);
        let key = Bytes::from_static(key.as_bytes());
        self.naive.0.push((key, entry));
    }

    fn compare(&self) {
        self.index.check_invariants();
        let bytes: u64 = self.naive.0.iter().map(|(_, entry)| u64::from(entry.bytes)).sum();
        assert_eq!(self.index.bytes(), bytes);
        for at in self.compacted.max(1)..=self.last.main + 1 {
            let alive =
                |key: Bytes| Some((key.clone(), self.naive.alive(&key, |main| main <= at)?));
            let expected: Vec<_> = self.naive.keys().into_iter().filter_map(alive).collect();
            for range in ranges() {
                let found: Vec<_> = self.index.range(&range, at).collect();
                let wanted = expected.iter().filter(|(key, _)| range.contains(key));
                let wanted: Vec<_> = wanted.map(|(_, entry)| *entry).collect();
                assert_eq!(self.index.count(&range, at), wanted.len() as u64, "{range:?} at {at}");
                assert_eq!(found, wanted, "{range:?} at {at}");
            }
            for key in KEYS.map(str::as_bytes) {
                assert_eq!(self.index.get(key, at), self.naive.alive(key, |main| main <= at));
                assert_eq!(self.index.before(key, at), self.naive.alive(key, |main| main < at));
                let mut from = self.naive.changes(key);
                from.retain(|entry| entry.revision.main >= at);
                let found: Vec<_> = self.index.changes(key, at).copied().collect();
                assert_eq!(found, from, "{key:?} from {at}");
            }
        }
        for (key, entry) in &self.naive.0 {
            assert!(self.index.holds(key, entry.revision));
            assert!(!self.index.holds(b"x", entry.revision));
        }
    }
}

proptest! {
    #![proptest_config(cases(300))]

    #[test]
    #[ignore = "slow: `cargo ci all` runs it"]
    fn the_index_matches_the_naive_model(steps in steps()) {
        let last = Revision { main: 1, sub: 0 };
        let (index, naive) = (Index::default(), Naive::default());
        let mut harness = Harness { index, naive, last, compacted: -1 };
        for step in steps {
            let before = harness.clone();
            harness.step(step);
            harness.compare();
            // A clone taken before the step must be unaffected by it.
            before.compare();
        }
    }
}

proptest! {
    #![proptest_config(cases(300))]

    #[test]
    fn bulk_insertion_builds_the_same_index(
        steps in steps(),
        together in 1..40usize,
    ) {
        let last = Revision { main: 1, sub: 0 };
        let (index, naive) = (Index::default(), Naive::default());
        let mut harness = Harness { index, naive, last, compacted: -1 };
        for step in steps {
            harness.step(step);
        }
        harness.index = Index::default();
        for changes in harness.naive.0.chunks(together) {
            let mut changes = changes.to_vec();
            changes.sort_by(|(key, _), (other, _)| key.cmp(other));
            harness.index.add_all(changes.iter().map(|(key, entry)| (&key[..], *entry)));
        }
        harness.compare();
    }
}

fn tombstone(revision: Revision) -> IndexEntry {
    IndexEntry { revision, create_revision: 0, version: 0, bytes: 20, crc: 0 }
}

/// Returns an index with one key: version 1 at revision 2, and version 2 at revision 3.
fn two_changes() -> Index {
    let mut index = Index::default();
    for (main, version) in [(2, 1), (3, 2)] {
        let revision = Revision { main, sub: 0 };
        let entry = IndexEntry { revision, create_revision: 2, version, bytes: 50, crc: 0 };
        index.add(b"a", entry);
    }
    index.check_invariants();
    index
}

fn broken(change: impl FnOnce(&mut Vec<IndexEntry>)) {
    let mut index = two_changes();
    let changes = index.keys.changes_mut(b"a").unwrap();
    let mut entries = changes.iter().copied().collect();
    change(&mut entries);
    *changes = KeyChanges::of(entries);
    index.check_invariants();
}

#[test]
#[should_panic(expected = "2.0 follows 3.0")]
fn entries_out_of_order_are_noticed() {
    broken(|entries| entries.swap(0, 1));
}

#[test]
#[should_panic(expected = "wrong version or create revision at revision 3.0")]
fn a_version_left_out_is_noticed() {
    broken(|entries| entries[1].version = 3);
}

#[test]
#[should_panic(expected = "3.0 has version 0 after a tombstone")]
fn two_tombstones_in_a_row_are_noticed() {
    broken(|entries| {
        entries[0] = tombstone(entries[0].revision);
        entries[1] = tombstone(entries[1].revision);
    });
}

#[test]
#[should_panic(expected = "2.0 has version 1 but create revision 1")]
fn a_first_version_of_another_revision_is_noticed() {
    broken(|entries| entries[0].create_revision = 1);
}

#[test]
#[should_panic(expected = "cached index size differs")]
fn bytes_that_do_not_add_up_are_noticed() {
    broken(|entries| entries[1].bytes = 7);
}

#[test]
#[should_panic(expected = "2.1 follows 3.0")]
fn an_older_change_cannot_be_added() {
    let mut index = two_changes();
    let revision = Revision { main: 2, sub: 1 };
    let entry = IndexEntry { revision, create_revision: 2, version: 2, bytes: 1, crc: 0 };
    index.add(b"a", entry);
}
