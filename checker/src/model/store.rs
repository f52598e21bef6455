//! The model's multi-version key-value store, with a per-revision change log and undo.

mod invariants;

use std::collections::{BTreeMap, VecDeque};

use super::leases::Leases;
use super::{KeyIndex, View};
use crate::history::{Blob, KeyValue};
use crate::releases::Releases;

/// One version of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    /// The revision that wrote it.
    pub mod_revision: i64,
    /// The revision that created the key.
    pub create_revision: i64,
    /// The number of puts since the key was created. 0 marks a tombstone.
    pub version: i64,
    /// The lease, or 0.
    pub lease: i64,
    /// The value.
    pub value: Blob,
}

impl Version {
    /// Returns whether this version is a tombstone.
    pub fn is_deletion(&self) -> bool {
        self.version == 0
    }

    /// Returns this version of `key` as it appears in a response.
    pub fn of(&self, key: &Blob) -> KeyValue {
        KeyValue {
            key: key.clone(),
            value: self.value.clone(),
            create_revision: self.create_revision,
            mod_revision: self.mod_revision,
            version: self.version,
            lease: self.lease,
        }
    }
}

/// A change to one key in one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change<'a> {
    /// The key.
    pub key: &'a Blob,
    /// The version after the change.
    pub now: &'a Version,
    /// The version immediately before the change, possibly from the same revision. `None` if the key did
    /// not exist.
    pub before: Option<&'a Version>,
    /// The version at the previous revision, or `None` if the key did not exist.
    pub past: Option<&'a Version>,
}

impl Change<'_> {
    /// Returns the key after the change. For a delete, only `key` and `mod_revision` are set.
    pub fn kv(&self) -> KeyValue {
        self.now.of(self.key)
    }

    /// Returns the watch event's `prev_kv`: the key at the previous revision, even if this revision changes
    /// it more than once. Returns `None` if this change created the key.
    ///
    /// # Source
    /// Observed on etcd 3.4.23. A transaction may delete `[k, \0)` and put k, put k and delete `[k, \0)`,
    /// or put and delete k in nested transactions. This yields two events for k. The delete's `prev_kv` is
    /// k before the transaction, and a put that creates k has none.
    pub fn prev_kv(&self) -> Option<KeyValue> {
        self.past.filter(|_| self.now.version != 1).map(|version| version.of(self.key))
    }
}

/// Slack, in keys, before the index is rebuilt to drop the keys that have no versions left.
const INDEX_SLACK: usize = 16;

/// The key space and its history back to revision `floor`. The floor is 1, the initial revision of the
/// recorded history, or the revision passed to [`Store::forget`].
///
/// Invariants, between requests:
/// * `floor <= revision`; each revision above the floor has an entry in `begins` and one or more
///   contiguous entries in `changes`;
/// * each change refers to a version that its revision wrote, and the changes of a key refer to its
///   consecutive versions, up to the latest;
/// * a put increments a live key's `version` and keeps its `create_revision`, a put after a tombstone
///   has `version` 1, and only live keys are deleted;
/// * `all` holds the keys that have a version, and `live` those whose latest version is not a tombstone;
/// * each key in `index` has an entry in `chains`, and `value_bytes` covers every stored value.
///
/// The initial keys come from a recorded history, so their fields may be arbitrary.
#[derive(Clone, Debug)]
pub struct Store {
    revision: i64,
    /// The lowest revision that can be read.
    floor: i64,
    pub(super) index: KeyIndex,
    /// The version chain of each key, by its position in `index`. Empty if all were undone or discarded.
    pub(super) chains: Vec<Vec<Version>>,
    /// For each key: the number of old versions discarded from its chain.
    gone: Vec<u32>,
    /// All keys with a version, in order.
    pub(super) all: BTreeMap<Blob, u32>,
    pub(super) live: BTreeMap<Blob, u32>,
    /// The change log, as (key index, position in the key's chain). Positions include discarded versions.
    changes: VecDeque<(u32, u32)>,
    /// For each revision above the floor: the offset of its first change. Offsets include discarded changes.
    begins: VecDeque<u64>,
    /// The number of entries discarded from the front of `changes`.
    forgotten: u64,
    /// Total size of all stored values.
    value_bytes: u64,
    pub(super) leases: Leases,
    /// The servers' releases, whose known deviations a comparison with a response allows.
    pub(crate) releases: Releases,
    /// The number of requests, undos and discards so far. Paces the invariant checks in debug builds.
    steps: u64,
}

impl Default for Store {
    fn default() -> Self {
        Store {
            revision: 1,
            floor: 1,
            index: KeyIndex::default(),
            chains: Vec::new(),
            gone: Vec::new(),
            all: BTreeMap::new(),
            live: BTreeMap::new(),
            changes: VecDeque::new(),
            begins: VecDeque::new(),
            forgotten: 0,
            value_bytes: 0,
            leases: Leases::default(),
            releases: Releases::default(),
            steps: 0,
        }
    }
}

impl Store {
    /// Creates a store that holds exactly `kvs` at `revision`.
    pub fn starting_at(revision: i64, kvs: &[KeyValue]) -> Self {
        let mut store = Store { revision, floor: revision, ..Store::default() };
        for kv in kvs {
            let version = Version {
                mod_revision: kv.mod_revision,
                create_revision: kv.create_revision,
                version: kv.version,
                lease: kv.lease,
                value: kv.value.clone(),
            };
            store.value_bytes += kv.value.len() as u64;
            let chain = store.chain(&kv.key);
            store.chains[chain as usize] = vec![version];
            store.all.insert(kv.key.clone(), chain);
            store.live.insert(kv.key.clone(), chain);
            store.leases.attach(kv.lease, &kv.key);
        }
        store
    }

    /// Returns the lowest revision that can be read.
    pub fn floor(&self) -> i64 {
        self.floor
    }

    /// Discards the history before `revision`, like a compaction. `revision` itself stays readable.
    pub fn forget(&mut self, revision: i64) {
        let revision = revision.min(self.revision);
        while self.floor < revision {
            self.floor += 1;
            let from =
                self.begins.pop_front().expect("each revision above the floor is in `begins`");
            let to = self.begins.front().copied();
            let to = to.unwrap_or(self.forgotten + self.changes.len() as u64);
            for _ in from..to {
                let (chain, _) =
                    self.changes.pop_front().expect("the revision's changes are in the log");
                self.prune(chain);
            }
            self.forgotten = to;
        }
        self.leases.forget(self.floor);
        if self.index.len() > 2 * self.all.len() + INDEX_SLACK {
            self.renumber();
        }
        self.stepped();
    }

    /// Drops the versions of a key that are not visible at any readable revision.
    fn prune(&mut self, chain: u32) {
        let versions = &mut self.chains[chain as usize];
        let known = versions.partition_point(|version| version.mod_revision <= self.floor);
        let Some(last) = known.checked_sub(1) else { return };
        let gone = if versions[last].is_deletion() { known } else { last };
        let bytes = versions.drain(..gone).map(|version| version.value.len() as u64);
        self.value_bytes -= bytes.sum::<u64>();
        self.gone[chain as usize] += gone as u32;
        if versions.is_empty() {
            self.all.remove(self.index.key(chain));
        }
    }

    /// Rebuilds the index with only the keys that still have a version.
    fn renumber(&mut self) {
        let (mut index, mut moved) = (KeyIndex::default(), vec![0; self.chains.len()]);
        let (mut chains, mut gone) = (Vec::new(), Vec::new());
        for (key, own) in &mut self.all {
            let number = index.enter(key);
            moved[*own as usize] = number;
            chains.push(std::mem::take(&mut self.chains[*own as usize]));
            gone.push(self.gone[*own as usize]);
            *own = number;
        }
        for own in self.live.values_mut() {
            *own = moved[*own as usize];
        }
        for (own, _) in &mut self.changes {
            *own = moved[*own as usize];
        }
        (self.index, self.chains, self.gone) = (index, chains, gone);
    }

    /// Returns the index of the version chain of `key`, creating the chain if needed.
    fn chain(&mut self, key: &Blob) -> u32 {
        let chain = self.index.enter(key);
        if self.chains.len() < self.index.len() {
            self.chains.push(Vec::new());
            self.gone.push(0);
        }
        chain
    }

    /// Returns the current revision.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Returns a view of the current state.
    pub fn now(&self) -> View<'_> {
        View::new(self, None)
    }

    /// Returns a view of the state at `revision`.
    pub fn at(&self, revision: i64) -> View<'_> {
        View::new(self, (revision < self.revision).then_some(revision))
    }

    /// Returns the changes at `revision` in order, or nothing if the revision is out of range.
    pub fn changes(&self, revision: i64) -> impl ExactSizeIterator<Item = Change<'_>> {
        let (from, to) = self.bounds(revision);
        self.changes.range(from..to).map(move |&(chain, version)| {
            let (key, versions) = (self.index.key(chain), &self.chains[chain as usize]);
            let version = (version - self.gone[chain as usize]) as usize;
            let before = version.checked_sub(1).map(|place| &versions[place]);
            let before = before.filter(|version| !version.is_deletion());
            let older = versions[..version].iter().rev();
            let past = older.into_iter().find(|version| version.mod_revision < revision);
            let past = past.filter(|version| !version.is_deletion());
            Change { key, now: &versions[version], before, past }
        })
    }

    /// Estimates the store's heap size in bytes, excluding values, which clones share.
    pub(crate) fn heap_bytes(&self) -> usize {
        /// Bytes per change (version and log entry), and per key (list and tree entries).
        const CHANGE: usize = size_of::<Version>() + 2 * size_of::<(u32, u32)>();
        const KEY: usize = 12 * size_of::<Blob>();
        self.changes.len() * CHANGE + self.begins.len() * 16 + self.index.len() * KEY
    }

    /// Estimates the store's heap size in bytes, including values.
    pub(crate) fn held_bytes(&self) -> u64 {
        self.heap_bytes() as u64 + self.value_bytes
    }

    fn bounds(&self, revision: i64) -> (usize, usize) {
        if revision <= self.floor || revision > self.revision {
            return (0, 0);
        }
        let place = (revision - self.floor) as usize - 1;
        let at = |begin: &u64| (begin - self.forgotten) as usize;
        let end = self.begins.get(place + 1).map_or(self.changes.len(), at);
        (at(&self.begins[place]), end)
    }

    /// Undoes everything after `revision`.
    pub fn undo_to(&mut self, revision: i64) {
        let revision = revision.max(self.floor);
        if revision >= self.revision {
            return;
        }
        let left = (revision - self.floor) as usize;
        let kept = (self.begins[left] - self.forgotten) as usize;
        for (chain, _) in self.changes.drain(kept..).rev() {
            let (key, versions) = (self.index.key(chain), &mut self.chains[chain as usize]);
            let undone = versions.pop();
            self.value_bytes -= undone.as_ref().map_or(0, |version| version.value.len() as u64);
            let was_live = undone.is_some_and(|version| !version.is_deletion());
            match versions.last() {
                Some(version) if !version.is_deletion() => {
                    if !was_live {
                        self.live.insert(key.clone(), chain);
                    }
                }
                Some(_) => {
                    self.live.remove(key);
                }
                None => {
                    self.live.remove(key);
                    self.all.remove(key);
                }
            }
        }
        self.begins.truncate(left);
        self.leases.undo_to(revision);
        self.revision = revision;
        self.stepped();
    }

    /// Returns the length of the change log, to be passed to [`Store::close`].
    pub(super) fn mark(&self) -> usize {
        self.changes.len()
    }

    /// Commits the changes since `mark` as the next revision, if there are any.
    pub(super) fn close(&mut self, mark: usize) {
        if self.changes.len() > mark {
            self.begins.push_back(self.forgotten + mark as u64);
            self.revision += 1;
        }
        self.stepped();
    }

    /// Puts a key as part of the next revision.
    pub(super) fn write(&mut self, key: &Blob, value: Blob, lease: i64) {
        let revision = self.revision + 1;
        let chain = self.chain(key);
        self.leases.attach(lease, key);
        let versions = &mut self.chains[chain as usize];
        let (create_revision, version) = match versions.last() {
            Some(last) if !last.is_deletion() => (last.create_revision, last.version + 1),
            last => {
                if last.is_none() {
                    self.all.insert(key.clone(), chain);
                }
                self.live.insert(key.clone(), chain);
                (revision, 1)
            }
        };
        let number = self.gone[chain as usize] + versions.len() as u32;
        self.changes.push_back((chain, number));
        self.value_bytes += value.len() as u64;
        versions.push(Version { mod_revision: revision, create_revision, version, lease, value });
    }

    /// Deletes a live key as part of the next revision.
    pub(super) fn erase(&mut self, key: &Blob) {
        let Some(chain) = self.live.remove(key) else { return };
        let versions = &mut self.chains[chain as usize];
        let number = self.gone[chain as usize] + versions.len() as u32;
        self.changes.push_back((chain, number));
        versions.push(Version {
            mod_revision: self.revision + 1,
            create_revision: 0,
            version: 0,
            lease: 0,
            value: Blob::default(),
        });
    }
}
