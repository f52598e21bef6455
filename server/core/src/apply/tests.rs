//! Tests that the effect of an entry depends only on the log.

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::command::{Alarm, CompactRequest, DeleteRangeRequest, Header, ProposalId};
use crate::consensus::types::Payload;
use crate::identity::Identity;
use crate::limits::StoreLimits;
use crate::mvcc::tests::disk::Disk;
use crate::mvcc::tests::{IDENTITY, cases, entry, entry_that_adds, put, range};

fn fresh() -> Store {
    Store::open(Disk::default().file(), IDENTITY, StoreLimits::default()).unwrap()
}

#[test]
fn entries_already_applied_are_skipped() {
    let store = fresh();
    let log: Vec<Entry> =
        (1..=3).map(|index| entry(index, Body::Put(put("a", &index.to_string())))).collect();
    assert_eq!(apply_batch(&store, &log[..2]).unwrap().answers.len(), 2);
    let outcome = apply_batch(&store, &log).unwrap();
    assert_eq!((outcome.answers.len(), outcome.events.len()), (1, 1));
    assert_eq!(outcome.events[0].0, 4);
    assert!(apply_batch(&store, &log).unwrap().answers.is_empty());
    assert_eq!(store.revision(), 4);
}

/// A member keeps proposing until it learns of the alarm, so apply must enforce it.
#[test]
fn nospace_rejects_later_entries_that_grow_the_store() {
    let store = fresh();
    let alarm = |is_raised| Body::Alarm(Alarm { member: 1, is_raised });
    let write = || Body::Put(put("a", "1"));
    let delete = DeleteRangeRequest { range: range("a", ""), prev_kv: false };
    let bodies = [write(), alarm(true), write(), Body::DeleteRange(delete), alarm(false), write()];
    let log: Vec<Entry> = (1..).zip(bodies).map(|(index, body)| entry(index, body)).collect();
    let answers = apply_batch(&store, &log).unwrap().answers;
    let refused: Vec<_> = answers.iter().filter_map(|(_, answer)| answer.as_ref().err()).collect();
    assert_eq!((answers.len(), refused), (6, vec![&Rejected::NoSpace]));
    assert_eq!(store.revision(), 4);
}

#[test]
fn a_gap_stops_the_member() {
    let store = fresh();
    let error = apply_batch(&store, &[entry(2, Body::Put(put("a", "")))]).unwrap_err();
    assert_eq!(error.to_string(), "entry 2 cannot be applied after entry 0");
    assert!(matches!(
        apply_batch(&store, &[entry(1, Body::Put(put("a", "")))]),
        Err(StoreError::Failed)
    ));
}

#[test]
fn a_command_that_cannot_be_read_stops_the_member() {
    let payload = Payload::Command(Bytes::from_static(b"\xff\xff"));
    let error = apply_batch(&fresh(), &[Entry { term: 1, index: 1, payload }]).unwrap_err();
    assert!(matches!(error, StoreError::Command { index: 1, .. }), "{error}");
}

#[test]
fn every_entry_advances_the_applied_index_and_membership_is_persisted() {
    let disk = Disk::default();
    let store = Store::open(disk.file(), IDENTITY, StoreLimits::default()).unwrap();
    let (change, membership) = entry_that_adds(2, &[1, 2], 3);
    let log = [Entry { term: 2, index: 1, payload: Payload::Empty }, change];
    let outcome = apply_batch(&store, &log).unwrap();
    assert!(outcome.answers.len() == 1 && outcome.events.is_empty());
    let mark = AppliedMark { index: 2, term: 3 };
    assert_eq!((store.applied(), store.durable_applied()), (mark, AppliedMark::default()));
    assert_eq!(store.flush().unwrap(), mark);
    let left = disk.after_power_loss(|| false);
    let store = Store::open(left.file(), IDENTITY, StoreLimits::default()).unwrap();
    assert_eq!((store.applied(), store.cluster().membership.clone()), (mark, membership));
    assert_eq!(store.revision(), 1);
}

#[test]
fn a_membership_change_applies_after_its_proposer_restarted() {
    let store = fresh();
    let id = ProposalId { member: IDENTITY.member_id, boot: 2, sequence: 1 };
    let command = Command { header: Header::of(id), body: Body::Put(put("a", "")) };
    let payload = Payload::Command(command.encode());
    let (change, membership) = entry_that_adds(2, &[1, 2], 3);
    apply_batch(&store, &[Entry { term: 1, index: 1, payload }, change]).unwrap();
    assert_eq!(store.cluster().membership, membership);
}

fn bodies() -> impl Strategy<Value = Body> {
    let keys = || prop::sample::select(vec!["a", "b", "c", "d"]);
    prop_oneof![
        6 => (keys(), "[a-z]{0,9}").prop_map(|(key, value)| Body::Put(put(key, &value))),
        2 => (keys(), keys()).prop_map(|(key, end)| {
            Body::DeleteRange(DeleteRangeRequest { range: range(key, end), prev_kv: true })
        }),
        1 => (1..40i64, any::<bool>()).prop_map(|(revision, physical)| {
            Body::Compact(CompactRequest { revision, physical })
        }),
    ]
}

proptest! {
    #![proptest_config(cases(100))]

    /// Members with different ids, batch boundaries and flush times reach the same state.
    #[test]
    fn all_members_agree(
        bodies in prop::collection::vec(bodies(), 1..60),
        batches in prop::collection::vec(1..8usize, 1..10),
        flushes in prop::collection::vec(any::<bool>(), 1..10),
    ) {
        let log: Vec<Entry> =
            bodies.into_iter().zip(1..).map(|(body, index)| entry(index, body)).collect();
        let one = fresh();
        let told = apply_batch(&one, &log).unwrap();
        let other = Identity { member_id: 77, ..IDENTITY };
        let other = Store::open(Disk::default().file(), other, StoreLimits::default()).unwrap();
        let (mut answers, mut events, mut from) = (Vec::new(), Vec::new(), 0);
        for (batch, flush) in batches.into_iter().cycle().zip(flushes.into_iter().cycle()) {
            let upto = log.len().min(from + batch);
            let outcome = apply_batch(&other, &log[from..upto]).unwrap();
            answers.extend(outcome.answers);
            events.extend(outcome.events);
            if flush {
                other.flush().unwrap();
            }
            from = upto;
            if from == log.len() {
                break;
            }
        }
        prop_assert_eq!((answers, events), (told.answers, told.events));
        prop_assert_eq!(one.state_hash().unwrap(), other.state_hash().unwrap());
        prop_assert_eq!(one.hash_kv(0).unwrap(), other.hash_kv(0).unwrap());
        prop_assert_eq!(one.size_in_use(), other.size_in_use());
    }
}
