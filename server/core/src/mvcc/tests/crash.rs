//! Tests that the store fails on corruption and disk errors instead of returning wrong data.

use bytes::Bytes;

use super::disk::Disk;
use super::{IDENTITY, UNCACHED, all, apply_one, backends, events_in, put};
use crate::command::{Body, CompactRequest, DeleteRangeRequest, KeyRange, RangeRequest};
use crate::identity::Identity;
use crate::limits::StoreLimits;
use crate::mvcc::{Store, StoreError, record};

fn read_all() -> RangeRequest {
    RangeRequest { range: all(), ..RangeRequest::default() }
}

fn delete(key: &'static str) -> Body {
    Body::DeleteRange(DeleteRangeRequest { range: KeyRange::single(key), prev_kv: false })
}

fn compact(revision: i64) -> Body {
    Body::Compact(CompactRequest { revision, physical: false })
}

/// Returns the disk of a flushed and closed store with 40 keys.
fn filled(limits: StoreLimits) -> Disk {
    let disk = Disk::default();
    let store = Store::open(disk.file(), IDENTITY, limits).unwrap();
    for n in 0..40 {
        let mut request = put(&format!("key-{n:02}"), "");
        request.value = Bytes::from(vec![n as u8; 100]);
        apply_one(&store, Body::Put(request)).unwrap();
    }
    store.flush().unwrap();
    drop(store);
    disk
}

#[test]
fn another_members_file_is_refused_with_both_names() {
    for limits in backends() {
        let disk = filled(limits);
        let other = Identity { cluster_id: 0xc1, member_id: 0xb };
        let error = Store::open(disk.file(), other, limits).unwrap_err();
        assert_eq!(
            error.to_string(),
            "the state file belongs to member a of cluster c1, but this is member b of cluster c1"
        );
        assert!(error.is_corruption());
    }
}

#[test]
fn a_journal_file_is_rejected_with_a_specific_error() {
    let mark = record::seal(&[], &(u64::from_le_bytes(*b"mettle-j"), 4u64, 8192u64, 77u32));
    let disk = Disk::default();
    disk.file().set_len(16 << 10).unwrap();
    disk.file().write(0, &[&[mark.len() as u8], &mark[..]].concat()).unwrap();
    let error = Store::open(disk.file(), IDENTITY, StoreLimits::default()).unwrap_err();
    assert!(error.to_string().contains("--state-journal"), "{error}");
}

#[test]
fn any_flipped_bit_is_found_or_harmless() {
    for limits in backends() {
        let disk = filled(limits);
        let whole = Store::open(disk.file(), IDENTITY, limits).unwrap();
        let (hash, answer) = (whole.state_hash().unwrap(), whole.range(&read_all()).unwrap());
        drop(whole);
        let mut refused = 0;
        let bits = disk.len_bytes() * 8;
        for turn in 0..200 {
            let damaged = disk.after_power_loss(|| true);
            // A prime stride visits all parts of the file.
            damaged.flip_bit((turn * 1_000_003 + 17) % bits);
            let opened = Store::open(damaged.file(), IDENTITY, limits);
            // redb verifies everything on open. The segment backend verifies values in the first scrub pass.
            let scrubbed = opened.and_then(|store| {
                if store.has_parts() {
                    store.scrub(None, usize::MAX)?;
                }
                Ok(store)
            });
            match scrubbed {
                Ok(store) => {
                    assert_eq!(store.state_hash().unwrap(), hash);
                    assert_eq!(store.range(&read_all()).unwrap(), answer);
                }
                Err(error) => {
                    assert!(
                        error.is_corruption() || matches!(error, StoreError::Storage(_)),
                        "{error}"
                    );
                    refused += 1;
                }
            }
        }
        assert!(refused > 0, "no bit flip was detected");
    }
}

#[test]
fn a_value_damaged_while_open_is_found_when_it_is_read() {
    for is_redb in [false, true] {
        let disk = Disk::default();
        let store =
            Store::open(disk.file(), IDENTITY, StoreLimits { is_redb, ..UNCACHED }).unwrap();
        let mut request = put("key", "");
        request.value = Bytes::from(vec![0x5a; 3000]);
        apply_one(&store, Body::Put(request)).unwrap();
        // More than one page: redb keeps the first page of an open table in memory.
        for key in ["b", "c", "d"] {
            apply_one(&store, Body::Put(put(key, &"v".repeat(3000)))).unwrap();
        }
        store.flush().unwrap();
        disk.flip_bit_of(&[0x5a; 100]);
        let error = store.range(&read_all()).unwrap_err();
        // With redb, the block checksum fails first, so the error cannot name a record.
        let names_the_record = matches!(error, StoreError::Record { .. });
        assert!(error.is_corruption() && names_the_record != is_redb, "{error}");
        assert!(error.to_string().contains("checksum"), "{error}");
    }
}

#[test]
fn a_failed_sync_leaves_the_store_failed() {
    for limits in backends() {
        let disk = Disk::default();
        let store = Store::open(disk.file(), IDENTITY, limits).unwrap();
        apply_one(&store, Body::Put(put("key", "value"))).unwrap();
        disk.fail_syncs();
        assert!(matches!(store.flush(), Err(StoreError::Storage(_))));
        assert!(matches!(store.flush(), Err(StoreError::Failed)));
        assert!(matches!(store.range(&read_all()), Err(StoreError::Failed)));
        assert!(matches!(store.state_hash(), Err(StoreError::Failed)));
        assert_eq!(store.durable_applied().index, 0);
    }
}

/// etcd #17780: the newest revision is a tombstone that compaction removes.
#[test]
fn the_revision_stays_when_its_record_is_compacted() {
    for limits in backends() {
        let disk = Disk::default();
        let store = Store::open(disk.file(), IDENTITY, limits).unwrap();
        apply_one(&store, Body::Put(put("key", "1"))).unwrap();
        apply_one(&store, delete("key")).unwrap();
        apply_one(&store, Body::Put(put("other", "2"))).unwrap();
        apply_one(&store, delete("other")).unwrap();
        apply_one(&store, compact(5)).unwrap();
        store.flush().unwrap();
        let left = disk.after_power_loss(|| false);
        let store = Store::open(left.file(), IDENTITY, limits).unwrap();
        assert_eq!((store.revision(), store.compact_revision()), (5, 5));
        assert_eq!(store.range(&read_all()).unwrap().unwrap().count, 0);
    }
}

/// etcd #18089 and #19179: a deletion at the compact revision stays watchable, also after a restart in the middle of a
/// multi-step compaction.
#[test]
fn a_deletion_at_the_compact_revision_stays_watchable() {
    for limits in backends() {
        let disk = Disk::default();
        let store = Store::open(disk.file(), IDENTITY, limits).unwrap();
        for n in 2..=9 {
            apply_one(&store, Body::Put(put("key", &n.to_string()))).unwrap();
        }
        apply_one(&store, delete("key")).unwrap();
        apply_one(&store, Body::Put(put("other", "11"))).unwrap();
        apply_one(&store, compact(10)).unwrap();
        let told = |store: &Store| events_in(store, &all(), 10, 100).unwrap().unwrap().changes;
        let expected = told(&store);
        assert_eq!(expected.len(), 2, "expected the deletion and the put after it");
        store.flush().unwrap();
        // Only one of three compaction steps has run.
        assert!(!store.memory().unwrap().awaiting_removal.is_empty());
        let mut left = disk;
        for _ in 0..4 {
            left = left.after_power_loss(|| false);
            let store = Store::open(left.file(), IDENTITY, limits).unwrap();
            assert_eq!(told(&store), expected);
            store.flush().unwrap();
        }
        assert!(
            Store::open(left.file(), IDENTITY, limits)
                .unwrap()
                .memory()
                .unwrap()
                .awaiting_removal
                .is_empty()
        );
    }
}

/// Each unsynced sector independently survives the power loss or not.
#[test]
fn a_flush_is_atomic_under_power_loss() {
    for limits in backends() {
        let disk = Disk::default();
        let store = Store::open(disk.file(), IDENTITY, limits).unwrap();
        let mut coins = 0x9e37_79b9_7f4a_7c15_u64;
        let mut toss = || {
            coins ^= coins << 13;
            coins ^= coins >> 7;
            coins ^= coins << 17;
            coins >> 63 == 0
        };
        let mut durable = 0;
        for n in 0..20 {
            let value = "v".repeat(3000);
            apply_one(&store, Body::Put(put(&format!("key-{n:02}"), &value))).unwrap();
            let moments = disk.before_syncs(|| store.flush().map(drop).unwrap());
            let last = store.applied().index;
            for moment in moments.iter().filter(|_| n > 0) {
                for _ in 0..8 {
                    let left = moment.after_power_loss(&mut toss);
                    let found = Store::open(left.file(), IDENTITY, limits).unwrap();
                    let found = found.applied().index;
                    assert!(
                        (durable..=last).contains(&found),
                        "applied index {found} is outside {durable}..={last}"
                    );
                }
            }
            durable = last;
        }
    }
}
