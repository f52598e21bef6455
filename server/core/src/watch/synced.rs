//! An index from keys to the synced watchers that match them.
//!
//! A range is indexed under the common prefix of its bounds. A lookup probes only the key's own prefixes, and only for
//! prefix lengths in use, so watchers of other prefixes cost nothing.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::stream::StreamId;
use crate::command::KeyRange;

/// A watcher's stream and id.
pub(crate) type WatcherKey = (StreamId, i64);

/// The synced watchers, indexed by key or range.
#[derive(Debug, Default)]
pub(crate) struct Synced {
    keys: BTreeMap<Bytes, BTreeSet<WatcherKey>>,
    /// Range watchers, by the length of the range's common prefix and then by the prefix.
    ranges: BTreeMap<usize, BTreeMap<Bytes, BTreeMap<WatcherKey, KeyRange>>>,
}

impl Synced {
    pub(crate) fn add(&mut self, name: WatcherKey, range: &KeyRange) {
        if range.is_single() {
            self.keys.entry(range.key.clone()).or_default().insert(name);
            return;
        }
        let prefix = shared_prefix(range);
        let of_length = self.ranges.entry(prefix.len()).or_default();
        of_length.entry(prefix).or_default().insert(name, range.clone());
    }

    pub(crate) fn remove(&mut self, name: WatcherKey, range: &KeyRange) {
        if range.is_single() {
            remove_from(&mut self.keys, &range.key, BTreeSet::is_empty, |names| {
                names.remove(&name);
            });
            return;
        }
        let prefix = shared_prefix(range);
        remove_from(&mut self.ranges, &prefix.len(), BTreeMap::is_empty, |of_length| {
            remove_from(of_length, &prefix, BTreeMap::is_empty, |names| {
                names.remove(&name);
            });
        });
    }

    /// Returns the number of synced watchers.
    pub(crate) fn len(&self) -> usize {
        let ranges = self.ranges.values().flat_map(BTreeMap::values);
        ranges.map(BTreeMap::len).sum::<usize>()
            + self.keys.values().map(BTreeSet::len).sum::<usize>()
    }

    /// Returns the watchers whose range contains `key`.
    pub(crate) fn watching<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = WatcherKey> + 'a {
        let ranges = self.ranges.range(..=key.len());
        let ranges = ranges.filter_map(|(&length, prefixes)| prefixes.get(&key[..length]));
        let ranges = ranges.flatten().filter(|(_, range)| range.contains(key));
        self.keys.get(key).into_iter().flatten().copied().chain(ranges.map(|(name, _)| *name))
    }
}

/// Returns the common prefix of a range's bounds, which all keys in the range share.
fn shared_prefix(range: &KeyRange) -> Bytes {
    let end = range.end().unwrap_or_default();
    let shared = range.key.iter().zip(end).take_while(|(one, other)| one == other).count();
    range.key.slice(..shared)
}

/// Applies `change` to a map entry, and removes the entry if it becomes empty.
fn remove_from<K: Ord, V>(
    map: &mut BTreeMap<K, V>,
    key: &K,
    is_empty: impl Fn(&V) -> bool,
    change: impl FnOnce(&mut V),
) {
    let Some(value) = map.get_mut(key) else { return };
    change(value);
    if is_empty(value) {
        map.remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_matches_the_watchers_whose_range_contains_it() {
        let ranges = [
            ("a/1/", "a/10"),
            ("a/2/", "a/20"),
            ("a/", "a0"),
            ("\0", "\0"),
            ("a/1/x", ""),
            ("a/1/w", "b"),
            ("a/1/x", "\0"),
            ("z", "\0"),
            ("a/1/x", "a/1/x\0"),
        ];
        let ranges = ranges.map(|(key, end)| KeyRange {
            key: Bytes::from_static(key.as_bytes()),
            range_end: Bytes::from_static(end.as_bytes()),
        });
        let mut synced = Synced::default();
        let name = |id: usize| (StreamId(0), id as i64);
        for (id, range) in ranges.iter().enumerate() {
            synced.add(name(id), range);
        }
        assert_eq!(synced.len(), ranges.len());
        for key in ["a/1/x", "a/1/", "a/2/x", "a", "b", "zz", "a/1/x0", "", "a0"] {
            let mut heard: Vec<WatcherKey> = synced.watching(key.as_bytes()).collect();
            heard.sort_unstable();
            let holds = |id: &usize| ranges[*id].contains(key.as_bytes());
            let expected: Vec<WatcherKey> = (0..ranges.len()).filter(holds).map(name).collect();
            assert_eq!(heard, expected, "{key:?}");
        }
        for (id, range) in ranges.iter().enumerate() {
            synced.remove(name(id), range);
        }
        assert!(synced.keys.is_empty() && synced.ranges.is_empty(), "{synced:?}");
    }
}
