//! Benchmarks puts and range reads on a store with 100,000 keys.

use std::path::PathBuf;

use bytes::Bytes;
use criterion::{Criterion, Throughput};
use mettle_server::apply::apply_batch;
use mettle_server::command::{
    Body, Command, Header, KeyRange, ProposalId, PutRequest, RangeRequest,
};
use mettle_server::consensus::types::{Entry, Payload};
use mettle_server::identity::Identity;
use mettle_server::limits::StoreLimits;
use mettle_server::mvcc::Store;
use mettle_server::platform::real;

const KEYS: u64 = 100_000;
const VALUE_BYTES: usize = 256;
/// The page size of a Kubernetes list, in keys.
const PAGE: i64 = 500;

pub(crate) fn store(criterion: &mut Criterion) {
    for (name, is_redb) in [("segments", false), ("redb", true)] {
        let mut filled = Filled::new(name, is_redb);
        let mut group = criterion.benchmark_group(format!("store in {name}"));
        for puts in [1, 64] {
            group.throughput(Throughput::Elements(puts));
            group.bench_function(format!("puts, {puts} in a batch"), |bencher| {
                bencher.iter(|| filled.put(puts));
            });
        }
        group.throughput(Throughput::Elements(1));
        let pinned = filled.store.revision();
        for (name, limit, revision) in
            [("page of 500", PAGE, 0), ("pinned page of 500", PAGE, pinned), ("limit 1", 1, 0)]
        {
            group.bench_function(name, |bencher| {
                bencher.iter(|| {
                    let first = filled.draw();
                    let request = range(key(first), Bytes::from_static(b"\0"), limit, revision);
                    let page = filled.store.range(&request).unwrap().unwrap();
                    assert_eq!(page.count as u64, KEYS - first);
                });
            });
        }
        group.bench_function("one key", |bencher| {
            bencher.iter(|| {
                let request = range(key(filled.draw()), Bytes::new(), 0, 0);
                assert_eq!(filled.store.range(&request).unwrap().unwrap().count, 1);
            });
        });
        group.finish();
    }
}

/// A populated store in a temporary directory, which is deleted on drop.
struct Filled {
    store: Store,
    dir: PathBuf,
    drawn: u64,
}

impl Filled {
    fn new(name: &str, is_redb: bool) -> Filled {
        let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("store-{name}"));
        let _ = std::fs::remove_dir_all(&dir);
        let file = real::platform(&dir).unwrap().disk.state_file("state").unwrap();
        let identity = Identity { cluster_id: 1, member_id: 2 };
        let limits = StoreLimits { is_redb, ..StoreLimits::default() };
        let store = Store::open(file, identity, limits).unwrap();
        let filled = Filled { store, dir, drawn: 1 };
        for first in (0..KEYS).step_by(1000) {
            filled.apply((first..first + 1000).map(key));
        }
        filled
    }

    /// Returns the next pseudorandom key number.
    fn draw(&mut self) -> u64 {
        self.drawn = self.drawn.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.drawn >> 33) % KEYS
    }

    fn put(&mut self, puts: u64) {
        let keys: Vec<Bytes> = (0..puts).map(|_| key(self.draw())).collect();
        self.apply(keys.into_iter());
    }

    fn apply(&self, keys: impl Iterator<Item = Bytes>) {
        let next = self.store.applied().index + 1;
        let entries: Vec<Entry> = keys.zip(next..).map(|(key, index)| put(key, index)).collect();
        let outcome = apply_batch(&self.store, &entries).unwrap();
        assert_eq!(outcome.answers.len(), entries.len());
    }
}

impl Drop for Filled {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

fn key(number: u64) -> Bytes {
    format!("/registry/pods/default/{number:08}").into()
}

fn put(key: Bytes, index: u64) -> Entry {
    let body = Body::Put(PutRequest {
        key,
        value: vec![index as u8; VALUE_BYTES].into(),
        lease: 0,
        prev_kv: false,
        ignore_value: false,
        ignore_lease: false,
    });
    let header = Header::of(ProposalId { member: 2, boot: 1, sequence: index });
    Entry { term: 1, index, payload: Payload::Command(Command { header, body }.encode()) }
}

fn range(key: Bytes, range_end: Bytes, limit: i64, revision: i64) -> RangeRequest {
    let range = KeyRange { key, range_end };
    RangeRequest { range, limit, revision, serializable: true, ..RangeRequest::default() }
}
