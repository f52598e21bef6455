//! Tests snapshot export and import.

use bytes::Bytes;

use super::disk::Disk;
use super::{IDENTITY, UNCACHED, apply_one, backends, entry_that_adds, exported, put};
use crate::apply;
use crate::command::{Attributes, Body, CompactRequest, PutRequest};
use crate::identity::{BootId, Identity};
use crate::limits::StoreLimits;
use crate::mvcc::{Store, StoreError};

const OTHER: Identity = Identity { cluster_id: 0xc1, member_id: 0xb };

/// Returns the default chunk size in bytes.
fn chunk_bytes() -> usize {
    StoreLimits::default().snapshot_chunk_bytes
}

/// Returns a store with small and large values, a membership change and an unfinished compaction.
fn filled() -> Store {
    let store = Store::open(Disk::default().file(), IDENTITY, StoreLimits::default()).unwrap();
    let (entry, _) = entry_that_adds(1, &[10], 11);
    apply::apply_batch(&store, &[entry]).unwrap();
    for n in 0..20 {
        apply_one(&store, Body::Put(put("small", &n.to_string()))).unwrap();
    }
    for n in 0..3u8 {
        let mut request = put(&format!("large-{n}"), "");
        request.value = Bytes::from(vec![n; chunk_bytes() + 1000]);
        apply_one(&store, Body::Put(request)).unwrap();
    }
    apply_one(&store, Body::Compact(CompactRequest { revision: 21, physical: false })).unwrap();
    let urls = vec!["http://10.0.0.2:2379".to_owned()];
    let said = Attributes {
        member: 2,
        name: "m2".to_owned(),
        client_urls: urls,
        life: BootId { incarnation: 5, boot: 3 },
    };
    apply_one(&store, Body::Publish(said)).unwrap();
    assert!(!store.memory().unwrap().awaiting_removal.is_empty());
    store
}

#[test]
fn another_member_of_the_cluster_takes_the_state() {
    for limits in backends() {
        let store = filled();
        let (mark, chunks) = exported(&store).unwrap();
        assert_eq!((mark.index, mark.term), (26, 1));
        assert_eq!(mark.membership.voters, [10, 11]);
        assert!(chunks.len() > 3 && chunks.iter().all(|chunk| chunk.len() <= chunk_bytes()));
        let disk = Disk::default();
        let taken = Store::import(disk.file(), OTHER, limits, chunks).unwrap();
        assert_eq!(taken.identity(), OTHER);
        assert_eq!(taken.state_hash().unwrap(), store.state_hash().unwrap());
        assert_eq!(taken.size_in_use(), store.size_in_use());
        assert_eq!(taken.durable_applied().index, 26);
        assert_eq!(taken.cluster().published[&2].name, "m2");
        // The imported store survives a power loss without a flush, and then behaves like the original.
        let left = disk.after_power_loss(|| false);
        let taken = Store::open(left.file(), OTHER, limits).unwrap();
        for store in [&taken, &store] {
            apply_one(store, Body::Put(put("small", "after"))).unwrap();
        }
        assert_eq!(taken.state_hash().unwrap(), store.state_hash().unwrap());
    }
}

#[test]
fn an_export_is_unaffected_by_later_writes() {
    let store = filled();
    let hash = store.state_hash().unwrap();
    let (_, chunks) = exported(&store).unwrap();
    apply_one(&store, Body::Put(put("small", "later"))).unwrap();
    let taken =
        Store::import(Disk::default().file(), OTHER, StoreLimits::default(), chunks).unwrap();
    assert_eq!(taken.state_hash().unwrap(), hash);
}

#[test]
fn a_snapshot_of_another_cluster_is_rejected() {
    let (_, chunks) = exported(&filled()).unwrap();
    let stranger = Identity { cluster_id: 0xc2, member_id: 0xb };
    let error = Store::import(Disk::default().file(), stranger, StoreLimits::default(), chunks)
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        "the snapshot belongs to cluster c1, but this member to cluster c2"
    );
}

#[test]
fn damaged_missing_and_misplaced_chunks_are_refused() {
    for limits in backends() {
        let (_, whole) = exported(&filled()).unwrap();
        let refused = |chunks: Vec<Bytes>| {
            let disk = Disk::default();
            let error = Store::import(disk.file(), OTHER, limits, chunks).unwrap_err();
            assert!(matches!(error, StoreError::Snapshot(_)), "{error}");
            let error = Store::open(disk.file(), OTHER, limits).unwrap_err();
            assert!(matches!(error, StoreError::UnfinishedImport), "{error}");
        };
        refused(vec![]);
        refused(whole[..whole.len() - 1].to_vec());
        refused(whole[1..].to_vec());
        let mut swapped = whole.clone();
        swapped.swap(1, 2);
        refused(swapped);
        let mut twice = whole.clone();
        twice.extend(whole.last().cloned());
        refused(twice);
        for chunk in 0..whole.len() {
            let mut damaged = whole.clone();
            let mut bytes = damaged[chunk].to_vec();
            let middle = bytes.len() / 2;
            bytes[middle] ^= 4;
            damaged[chunk] = bytes.into();
            refused(damaged);
        }
    }
}

/// Returns the error that `read` reports after a bit flip in a record.
fn error_from_corrupt_record<T: std::fmt::Debug>(
    read: impl Fn(&Store) -> Result<T, StoreError>,
) -> StoreError {
    let disk = Disk::default();
    let store = Store::open(disk.file(), IDENTITY, UNCACHED).unwrap();
    let request = PutRequest { value: Bytes::from(vec![0x5a; 3000]), ..put("key", "") };
    apply_one(&store, Body::Put(request)).unwrap();
    store.flush().unwrap();
    read(&store).unwrap();
    disk.flip_bit_of(&[0x5a; 100]);
    read(&store).unwrap_err()
}

#[test]
fn a_corrupt_record_fails_the_export() {
    let error = error_from_corrupt_record(exported);
    assert!(matches!(error, StoreError::Record { .. }), "{error}");
}

#[test]
fn a_record_that_rotted_shows_in_no_hash() {
    let error = error_from_corrupt_record(|store| store.hash_kv(0));
    assert!(matches!(error, StoreError::Record { .. }), "{error}");
}

#[test]
fn a_file_with_a_store_is_not_overwritten() {
    let (_, chunks) = exported(&filled()).unwrap();
    let disk = Disk::default();
    drop(Store::open(disk.file(), OTHER, StoreLimits::default()).unwrap());
    let error = Store::import(disk.file(), OTHER, StoreLimits::default(), chunks).unwrap_err();
    assert!(error.to_string().contains("not empty"), "{error}");
}
