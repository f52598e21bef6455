//! Groups failures: first into buckets with equal keys, and then those that probably have one cause.

use std::collections::btree_map::{BTreeMap, Entry};

use mettle_reports::sweep::{Failure, Group, groups};

/// The number of failures with each key, and an example.
#[derive(Debug)]
pub struct Buckets<K, E>(BTreeMap<K, (u64, E)>);

impl<K, E> Default for Buckets<K, E> {
    fn default() -> Self {
        Buckets(BTreeMap::new())
    }
}

impl<K: Ord, E> Buckets<K, E> {
    /// Counts a failure. It becomes the example if it is the first with its key, or if it `beats` the present example.
    /// Returns the one of the two that lost.
    pub fn add(&mut self, key: K, failure: E, beats: impl FnOnce(&E) -> bool) -> Option<E> {
        match self.0.entry(key) {
            Entry::Vacant(entry) => {
                entry.insert((1, failure));
                None
            }
            Entry::Occupied(entry) => {
                let (count, example) = entry.into_mut();
                *count += 1;
                Some(if beats(example) { std::mem::replace(example, failure) } else { failure })
            }
        }
    }

    /// Returns each bucket's key, number of failures and example.
    pub fn all(&self) -> impl ExactSizeIterator<Item = (&K, u64, &E)> {
        self.0.iter().map(|(key, (count, example))| (key, *count, example))
    }
}

/// Combines the buckets that probably have one cause, and returns each group with its best example. The `repro` of a
/// bucket's entry must identify it.
pub fn by_cause<'e, E>(buckets: impl Iterator<Item = (Failure, &'e E)>) -> Vec<(Group, &'e E)> {
    let (entries, examples): (Vec<_>, Vec<_>) = buckets.unzip();
    let with_example = |group: Group| {
        let index = entries.iter().position(|it| it.repro == group.messages[0].repro);
        (group, examples[index.expect("a group consists of the entries")])
    };
    groups(&entries).into_iter().map(with_example).collect()
}
