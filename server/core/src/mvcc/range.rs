//! Range reads and comparisons on a view of the store, with etcd's semantics for every option.

use std::cmp::Ordering;

use bytes::Bytes;

use super::index::{Index, IndexEntry};
use super::memory::State;
use super::record::{Record, Revision};
use super::record_cache::RecordCache;
use super::records::Records;
use super::{ApplyResult, StoreError};
use crate::command::{
    Compare, CompareResult, CompareTarget, KeyValue, RangeRequest, RangeResponse, Rejected,
    SortOrder, SortTarget,
};
use crate::planted;

/// A read view of the store. Inside a write request, it includes that request's earlier changes.
pub(crate) struct View<'a> {
    pub(crate) index: &'a Index,
    pub(crate) state: &'a State,
    pub(crate) cluster: &'a super::Cluster,
    pub(crate) values: &'a RecordCache,
    pub(crate) records: &'a Records,
    /// Whether the file may still contain compacted records.
    pub(crate) is_removing: bool,
    /// Whether the index may still contain compacted changes.
    pub(crate) is_pruning: bool,
    /// The newest visible revision.
    pub(crate) revision: i64,
}

impl View<'_> {
    /// Returns whether a past revision cannot be read. A skipped one counts as compacted, so that clients list again.
    pub(crate) fn is_compacted(&self, revision: i64) -> bool {
        revision < self.state.compact_revision
            || revision < self.state.revision && self.cluster.revision_gap().contains(&revision)
    }

    /// Reads the record of an index entry.
    pub(crate) fn record(&self, entry: &IndexEntry) -> Result<Record, StoreError> {
        if let Some(record) = self.values.get(entry.revision) {
            return Ok(record);
        }
        Ok(self.records.get_all(&[entry.revision], entry.bytes as usize)?.remove(0))
    }

    /// Reads the key-value pair of an index entry.
    pub(crate) fn kv(&self, entry: &IndexEntry) -> Result<KeyValue, StoreError> {
        Ok(self.record(entry)?.into_kv(entry.revision.main))
    }

    /// Serves a Range request.
    ///
    /// # Source
    /// etcd `txn/range.go`: the mod and create revision filters apply first, then the sort, then the limit. `count` is
    /// the number of keys in the range, regardless of filters and limit.
    pub(crate) fn range(&self, request: &RangeRequest) -> ApplyResult<RangeResponse> {
        let revision = self.read_revision(request);
        if revision > self.revision {
            return Ok(Err(Rejected::FutureRevision));
        }
        if self.is_compacted(revision) {
            return Ok(Err(Rejected::Compacted));
        }
        let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0);
        let count = self.index.count(&request.range, revision);
        let mut response = RangeResponse {
            revision: self.revision,
            count: count as i64,
            ..RangeResponse::default()
        };
        if request.count_only {
            return Ok(Ok(response));
        }
        let wanted = wanted(request);
        let mut visited = 0;
        let found = self.index.range(&request.range, revision).inspect(|_| visited += 1);
        let mut entries: Vec<IndexEntry> =
            found.filter(|entry| within_bounds(request, entry)).take(wanted).collect();
        records_read(visited);
        if planted!("count_stops_at_limit") {
            response.count = response.count.min(visited as i64);
        }
        if let Some((SortTarget::Value, order)) = request.sort {
            let best = limit.map_or(usize::MAX, |limit| limit.saturating_add(1));
            response.kvs = self.sorted_by_value(&entries, order, best)?;
            response.more = cut(&mut response.kvs, limit);
        } else {
            sort(&mut entries, request.sort);
            response.more = cut(&mut entries, limit);
            if request.keys_only && !request.range.is_single() {
                response.kvs = self.keys_of(&entries)?;
                return Ok(Ok(response));
            }
            response.kvs = self.kvs(&entries)?;
        }
        if request.range.is_single() {
            self.keep(&entries, &response.kvs);
        }
        if request.keys_only {
            response.kvs.iter_mut().for_each(|kv| *kv = without_value(kv));
        }
        Ok(Ok(response))
    }

    /// Returns the `best` first key-value pairs by value, without holding the others.
    fn sorted_by_value(
        &self,
        entries: &[IndexEntry],
        order: SortOrder,
        best: usize,
    ) -> Result<Vec<KeyValue>, StoreError> {
        let mut kvs = Vec::new();
        for step in steps(entries) {
            // The pairs of a step share one buffer, which any survivor would keep.
            let detached = |kv: &KeyValue| KeyValue { value: copy(&kv.value), ..without_value(kv) };
            kvs.extend(self.kvs(step)?.iter().map(detached));
            if kvs.len() > best {
                kvs.sort_by(|a, b| ordered(order, a.value.cmp(&b.value)));
                kvs.truncate(best);
            }
        }
        kvs.sort_by(|a, b| ordered(order, a.value.cmp(&b.value)));
        Ok(kvs)
    }

    /// Returns the key-value pairs of `entries` without their values. Only a record has the key's lease.
    fn keys_of(&self, entries: &[IndexEntry]) -> Result<Vec<KeyValue>, StoreError> {
        let mut kvs = Vec::with_capacity(entries.len());
        for step in steps(entries) {
            kvs.extend(self.kvs(step)?.iter().map(without_value));
        }
        Ok(kvs)
    }

    /// Returns an upper bound on the memory that a range's response takes, in bytes.
    pub(crate) fn weigh(&self, request: &RangeRequest) -> u64 {
        if request.count_only {
            return 0;
        }
        let has_values = !request.keys_only || matches!(request.sort, Some((SortTarget::Value, _)));
        let found = self.index.range_with_keys(&request.range, self.read_revision(request));
        let wanted = found.filter(|(_, entry)| within_bounds(request, entry)).take(wanted(request));
        let (mut total, mut largest) = (0, 0);
        for (key, entry) in wanted {
            let bytes = PAIR_BYTES + if has_values { entry.bytes.into() } else { key.len() as u64 };
            (total, largest) = (total + bytes, bytes.max(largest));
        }
        match u64::try_from(request.limit) {
            Ok(limit @ 1..) => total.min(largest.saturating_mul(limit + 1)),
            _ => total,
        }
    }

    /// Returns the revision at which `request` reads.
    pub(super) fn read_revision(&self, request: &RangeRequest) -> i64 {
        if request.revision <= 0 { self.revision } else { request.revision }
    }

    /// Adds the records just read to the cache.
    fn keep(&self, entries: &[IndexEntry], kvs: &[KeyValue]) {
        for (entry, kv) in entries.iter().zip(kvs) {
            if !self.values.holds(entry.revision) {
                self.values.keep(entry.revision, Record::of(kv));
            }
        }
    }

    /// Reads the key-value pairs of `entries`. Cache misses are read in revision order, which is the file's order.
    fn kvs(&self, entries: &[IndexEntry]) -> Result<Vec<KeyValue>, StoreError> {
        let mut records: Vec<Option<Record>> =
            entries.iter().map(|entry| self.values.get(entry.revision)).collect();
        let places = (0..entries.len()).filter(|place| records[*place].is_none());
        let mut missing: Vec<_> = places.map(|place| (entries[place].revision, place)).collect();
        missing.sort_unstable();
        let revisions: Vec<Revision> = missing.iter().map(|(revision, _)| *revision).collect();
        let bytes = missing.iter().map(|(_, place)| entries[*place].bytes as usize).sum();
        for ((_, place), record) in
            missing.into_iter().zip(self.records.get_all(&revisions, bytes)?)
        {
            records[place] = Some(record);
        }
        let found = records.into_iter().map(|record| record.expect("every cache miss was read"));
        Ok(found.zip(entries).map(|(record, entry)| record.into_kv(entry.revision.main)).collect())
    }

    /// Evaluates a transaction's comparison.
    ///
    /// # Source
    /// etcd `txn/txn.go`: the comparison must hold for every key in the range. If there is no key, a value comparison
    /// fails and all other fields are 0.
    pub(crate) fn holds(&self, compare: &Compare) -> Result<bool, StoreError> {
        let mut any = false;
        for entry in self.index.range(&compare.range, self.revision) {
            any = true;
            let order = match &compare.target {
                CompareTarget::Version(version) => entry.version.cmp(version),
                CompareTarget::Create(revision) => entry.create_revision.cmp(revision),
                CompareTarget::Mod(revision) => entry.revision.main.cmp(revision),
                CompareTarget::Value(value) => self.record(&entry)?.value.cmp(value),
                CompareTarget::Lease(lease) => self.record(&entry)?.lease.cmp(lease),
            };
            if !satisfies(compare.result, order) {
                return Ok(false);
            }
            // Planted bug: only the first key of the range is compared.
            if planted!("compare_first_key_only") {
                return Ok(true);
            }
        }
        Ok(any
            || match &compare.target {
                CompareTarget::Value(_) => false,
                CompareTarget::Version(number)
                | CompareTarget::Create(number)
                | CompareTarget::Mod(number)
                | CompareTarget::Lease(number) => satisfies(compare.result, 0.cmp(number)),
            })
    }

    /// Returns the key's current entry, if the key exists.
    pub(crate) fn current(&self, key: &[u8]) -> Option<IndexEntry> {
        self.index.get(key, self.revision)
    }
}

/// The memory that a key-value pair takes in a response, beside its key and its value.
pub(super) const PAIR_BYTES: u64 = size_of::<KeyValue>() as u64;

/// The bytes of records that a range reads at a time, if it keeps only a part of them.
const STEP_BYTES: usize = 256 << 10;

/// Splits `entries` into runs of about [`STEP_BYTES`].
fn steps(entries: &[IndexEntry]) -> impl Iterator<Item = &[IndexEntry]> {
    let step_bytes = crate::threshold!(STEP_BYTES, 64);
    let step_bytes = if planted!("range_reads_all_values") { usize::MAX } else { step_bytes };
    let mut bytes = 0;
    entries.split_inclusive(move |entry| {
        bytes += entry.bytes as usize;
        bytes >= step_bytes && std::mem::take(&mut bytes) > 0
    })
}

fn copy(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

/// Returns a pair that shares no buffer with the value of `kv`.
fn without_value(kv: &KeyValue) -> KeyValue {
    KeyValue { key: copy(&kv.key), value: Bytes::new(), ..*kv }
}

fn satisfies(result: CompareResult, order: Ordering) -> bool {
    match result {
        CompareResult::Equal => order.is_eq(),
        CompareResult::Greater => order.is_gt(),
        CompareResult::Less => order.is_lt(),
        CompareResult::NotEqual => order.is_ne(),
    }
}

/// Returns how many keys the range must collect: `limit + 1` if the limit applies before sorting, otherwise all.
fn wanted(request: &RangeRequest) -> usize {
    let cuts_first = match request.sort {
        None => true,
        Some((_, order)) => order == SortOrder::None && !has_bounds(request),
    };
    let cuts_first = if planted!("limit_before_sort") { true } else { cuts_first };
    let cuts_first =
        if planted!("sort_before_limit") { request.sort.is_none() } else { cuts_first };
    match usize::try_from(request.limit) {
        Ok(limit) if limit > 0 && cuts_first => limit.saturating_add(1),
        _ => usize::MAX,
    }
}

pub(super) fn has_bounds(request: &RangeRequest) -> bool {
    let bounds = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    bounds != [0; 4]
}

fn within_bounds(request: &RangeRequest, entry: &IndexEntry) -> bool {
    let within = |min: i64, max: i64, revision: i64| {
        (min == 0 || revision >= min) && (max == 0 || revision <= max)
    };
    let (modified, created) = (entry.revision.main, entry.create_revision);
    let created = if planted!("create_filter_uses_mod_revision") { modified } else { created };
    within(request.min_mod_revision, request.max_mod_revision, modified)
        && within(request.min_create_revision, request.max_create_revision, created)
}

/// The number of index keys whose traversal costs about as much as reading one record.
const KEYS_PER_RECORD: u64 = 16;

/// Reports the cost of visiting `keys` index keys to the simulator.
fn records_read(keys: u64) {
    crate::probe::records_read(keys / KEYS_PER_RECORD);
}

/// Stably sorts entries that are in key order.
fn sort(entries: &mut [IndexEntry], sort: Option<(SortTarget, SortOrder)>) {
    let Some((target, order)) = sort else { return };
    match target {
        SortTarget::Key if order == SortOrder::Descend => entries.reverse(),
        SortTarget::Key | SortTarget::Value => {}
        SortTarget::Version => entries.sort_by(|a, b| ordered(order, a.version.cmp(&b.version))),
        SortTarget::Create => {
            entries.sort_by(|a, b| ordered(order, a.create_revision.cmp(&b.create_revision)));
        }
        SortTarget::Mod => {
            entries.sort_by(|a, b| ordered(order, a.revision.main.cmp(&b.revision.main)));
        }
    }
}

fn ordered(order: SortOrder, ordering: Ordering) -> Ordering {
    match order {
        SortOrder::None | SortOrder::Ascend => ordering,
        SortOrder::Descend => ordering.reverse(),
    }
}

/// Truncates `found` to `limit`, and returns whether anything was dropped.
fn cut<T>(found: &mut Vec<T>, limit: Option<usize>) -> bool {
    let more = limit.is_some_and(|limit| found.len() > limit);
    if let Some(limit) = limit {
        found.truncate(limit);
    }
    more
}
