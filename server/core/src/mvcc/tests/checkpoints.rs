//! Tests what the state digest covers, and that restarts and snapshots preserve it.

use std::collections::BTreeSet;

use super::disk::Disk;
use super::{IDENTITY, apply_one, backends, entry_that_adds, exported, put};
use crate::apply::apply_batch;
use crate::command::{
    Alarm, Attributes, AuthChange, Body, CorruptAlarm, DigestReport, LeaseGrant, LeaseNote,
    LeaseRevoke, LeaseVersion, Lineage, PutRequest,
};
use crate::identity::Identity;
use crate::limits::StoreLimits;
use crate::mvcc::Store;

const ALARM: Body = Body::Alarm(Alarm { member: 9, is_raised: true });

fn grant(id: i64, ttl: i64) -> Body {
    Body::LeaseGrant(LeaseGrant { id, ttl })
}

/// Returns a TTL checkpoint for lease 7, which log entry 1 granted.
fn note(remaining: i64) -> Body {
    let seen = LeaseVersion { granted: 1, noted: 0 };
    Body::LeaseNote(LeaseNote { remaining: vec![(7, seen, remaining)], term: 1 })
}

/// Applies no-op commands up to log entry `index`, and returns the digest there.
fn digest_at(store: &Store, index: u64) -> u64 {
    while store.applied().index < index {
        apply_one(store, Body::Audit(DigestReport::after(1, 0, 0))).unwrap();
    }
    store.digest_after(index).unwrap()
}

/// Returns a store and its disk after applying `bodies`, padded with no-ops up to log entry 64.
pub(crate) fn store_after(limits: StoreLimits, bodies: Vec<Body>) -> (Store, Disk) {
    let disk = Disk::default();
    let store = Store::open(disk.file(), IDENTITY, limits).unwrap();
    for body in bodies {
        apply_one(&store, body).unwrap();
    }
    digest_at(&store, 64);
    (store, disk)
}

fn digest_after(bodies: Vec<Body>) -> u64 {
    digest_at(&store_after(StoreLimits::default(), bodies).0, 64)
}

#[test]
fn states_that_differ_in_anything_have_other_digests() {
    let logs = [
        vec![],
        vec![Body::Put(put("key", "1"))],
        vec![Body::Put(put("key", "2"))],
        vec![grant(7, 10)],
        vec![grant(8, 10)],
        vec![grant(7, 11)],
        vec![grant(7, 10), note(5)],
        vec![grant(7, 10), note(6)],
        vec![grant(7, 10), grant(8, 11)],
        vec![grant(7, 11), grant(8, 10)],
        vec![ALARM],
        vec![Body::Corruption(CorruptAlarm { member: 9, is_raised: true })],
        vec![Body::Publish(Attributes { member: 9, ..Attributes::default() })],
    ];
    let mut digests = BTreeSet::new();
    for log in logs {
        assert!(digests.insert(digest_after(log.clone())), "{log:?}");
    }
    for added in [4, 5] {
        let store = Store::open(Disk::default().file(), IDENTITY, StoreLimits::default()).unwrap();
        apply_batch(&store, &[entry_that_adds(1, &[1, 2, 3], added).0]).unwrap();
        assert!(digests.insert(digest_at(&store, 64)), "member {added}");
    }
}

#[test]
fn a_restart_and_a_snapshot_keep_the_digest_in_both_backends() {
    let mut digests = Vec::new();
    for limits in backends() {
        let leased = Body::Put(PutRequest { lease: 7, ..put("key", "1") });
        let revoke = Body::LeaseRevoke(LeaseRevoke { id: 8 });
        let log = vec![grant(7, 10), grant(8, 11), grant(3, 12), note(5), leased, revoke, ALARM];
        let (store, disk) = store_after(limits, log.clone());
        let (_, chunks) = exported(&store).unwrap();
        store.flush().unwrap();
        drop(store);
        let taker = Identity { member_id: 0xb, ..IDENTITY };
        let stores = [
            store_after(limits, log).0,
            Store::open(disk.file(), IDENTITY, limits).unwrap(),
            Store::import(Disk::default().file(), taker, limits, chunks).unwrap(),
        ];
        digests.extend(stores.iter().map(|store| digest_at(store, 128)));
    }
    assert_eq!(digests, [digests[0]; 6]);
}

/// Members on different releases compare digests. If this value changes, increase the version `DigestReport::KIND`.
#[test]
fn the_digest_of_this_version_is_stable() {
    let said = DigestReport::after(1, 64, digest_after(vec![grant(7, 10), ALARM]));
    assert_eq!((said.index, said.digest), (65, 0x475b_f1f9_e41c_1f2f));
}

#[test]
fn the_origin_identifies_the_keys_leases_and_roles_of_the_initial_store() {
    let lineage = |bodies| store_after(StoreLimits::default(), bodies).0.lineage();
    assert_eq!(lineage(vec![]).origin, Lineage::EMPTY);
    assert_eq!(lineage(vec![ALARM]).origin, Lineage::EMPTY);
    let role = |name: &str| Body::Auth(AuthChange::AddRole { role: name.to_owned() });
    let key = |value: &str| Body::Put(put("k", value));
    let mut origins = BTreeSet::new();
    for body in [key("a"), key("b"), grant(7, 10), grant(8, 10), role("a"), role("b")] {
        let found = lineage(vec![body.clone()]);
        assert!(found.is_restored(), "{body:?}");
        assert!(origins.insert(found.origin), "{body:?}");
        assert_eq!(lineage(vec![body, ALARM]), found, "alarms are not part of the origin");
    }
}
