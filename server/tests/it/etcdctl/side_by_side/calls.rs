//! Generates random requests that cover every option, and occasionally invalid ones.

use bytes::Bytes;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::compare::TargetUnion;
use mettle_api::etcdserverpb::request_op::Request;
use proptest::prelude::*;

use super::maintenance::{Other, other};

/// The highest revision in a request, roughly the revision at which a run ends.
const REVISION_MAX: i64 = 2500;

#[derive(Clone, Debug)]
pub(super) enum Call {
    Range(pb::RangeRequest),
    Put(pb::PutRequest),
    DeleteRange(pb::DeleteRangeRequest),
    Txn(pb::TxnRequest),
    Compact(pb::CompactionRequest),
    Grant(pb::LeaseGrantRequest),
    Revoke(pb::LeaseRevokeRequest),
    Renew(pb::LeaseKeepAliveRequest),
    TimeLeft(pb::LeaseTimeToLiveRequest),
    Leases(pb::LeaseLeasesRequest),
    Other(Other),
}

fn key() -> impl Strategy<Value = Bytes> {
    let keys: Vec<&str> = vec!["a", "ab", "b", "c", "d", "e"];
    prop_oneof![40 => prop::sample::select(keys), 1 => Just("")].prop_map(Bytes::from)
}

fn range_end() -> impl Strategy<Value = Bytes> {
    let ends: Vec<&str> = vec!["b", "d", "z", "\0", "a"];
    prop_oneof![3 => Just(""), 2 => prop::sample::select(ends)].prop_map(Bytes::from)
}

fn revision() -> impl Strategy<Value = i64> {
    prop_oneof![6 => Just(0), 3 => 1..REVISION_MAX, 1 => Just(-1_i64)]
}

fn bound() -> impl Strategy<Value = i64> {
    prop_oneof![8 => Just(0), 1 => 1..REVISION_MAX]
}

pub(super) fn range() -> impl Strategy<Value = pb::RangeRequest> {
    let which = (key(), range_end(), -1_i64..4, revision());
    let flags = (any::<bool>(), any::<bool>(), prop::bool::weighted(0.1), 0..3, 0..5);
    let bounds = (bound(), bound(), bound(), bound());
    (which, flags, bounds).prop_map(|(which, flags, bounds)| pb::RangeRequest {
        key: which.0,
        range_end: which.1,
        limit: which.2,
        revision: which.3,
        serializable: flags.0,
        keys_only: flags.1,
        count_only: flags.2,
        sort_order: flags.3,
        sort_target: flags.4,
        min_mod_revision: bounds.0,
        max_mod_revision: bounds.1,
        min_create_revision: bounds.2,
        max_create_revision: bounds.3,
    })
}

pub(super) fn put() -> impl Strategy<Value = pb::PutRequest> {
    let rare = || prop::bool::weighted(0.1);
    let lease = prop_oneof![10 => Just(0), 4 => lease()];
    let value = prop::sample::select(vec!["", "1", "2", "3"]);
    (key(), value, lease, any::<bool>(), rare(), rare()).prop_map(
        |(key, value, lease, prev_kv, ignore_value, ignore_lease)| pb::PutRequest {
            key,
            value: value.into(),
            lease,
            prev_kv,
            ignore_value,
            ignore_lease,
        },
    )
}

/// Draws from a few lease ids, so that they are reused often. No lease expires during a run.
fn lease() -> impl Strategy<Value = i64> {
    prop_oneof![6 => 6..10_i64, 1 => Just(-8_i64)]
}

pub(super) fn lease_call() -> impl Strategy<Value = Call> {
    let ttl = prop_oneof![20 => 500..1000_i64, 1 => Just(9_000_000_001)];
    let grant = (lease(), ttl).prop_map(|(id, ttl)| pb::LeaseGrantRequest { ttl, id });
    let time_left = (lease(), any::<bool>());
    let time_left = time_left.prop_map(|(id, keys)| pb::LeaseTimeToLiveRequest { id, keys });
    prop_oneof![
        6 => grant.prop_map(Call::Grant),
        2 => lease().prop_map(|id| Call::Revoke(pb::LeaseRevokeRequest { id })),
        2 => lease().prop_map(|id| Call::Renew(pb::LeaseKeepAliveRequest { id })),
        3 => time_left.prop_map(Call::TimeLeft),
        1 => Just(Call::Leases(pb::LeaseLeasesRequest {})),
    ]
}

fn delete_range() -> impl Strategy<Value = pb::DeleteRangeRequest> {
    (key(), range_end(), any::<bool>())
        .prop_map(|(key, range_end, prev_kv)| pb::DeleteRangeRequest { key, range_end, prev_kv })
}

fn compare() -> impl Strategy<Value = pb::Compare> {
    let union = prop_oneof![
        (0_i64..4).prop_map(TargetUnion::Version),
        (0..REVISION_MAX).prop_map(TargetUnion::CreateRevision),
        (0..REVISION_MAX).prop_map(TargetUnion::ModRevision),
        prop::sample::select(vec!["", "1", "2"]).prop_map(|v| TargetUnion::Value(v.into())),
        (0_i64..2).prop_map(TargetUnion::Lease),
    ];
    // Occasionally the compared value does not match the comparison's target.
    let target = prop::option::weighted(0.1, 0..5);
    (key(), range_end(), 0..4, union, target).prop_map(|(key, range_end, result, union, target)| {
        let fitting = match union {
            TargetUnion::Version(_) => 0,
            TargetUnion::CreateRevision(_) => 1,
            TargetUnion::ModRevision(_) => 2,
            TargetUnion::Value(_) => 3,
            TargetUnion::Lease(_) => 4,
        };
        let target = target.unwrap_or(fitting);
        pb::Compare { result, target, key, range_end, target_union: Some(union) }
    })
}

pub(super) fn txn() -> impl Strategy<Value = pb::TxnRequest> {
    let op = prop_oneof![
        8 => range().prop_map(|r| Some(Request::RequestRange(r))),
        8 => put().prop_map(|r| Some(Request::RequestPut(r))),
        4 => delete_range().prop_map(|r| Some(Request::RequestDeleteRange(r))),
        1 => Just(None),
    ];
    let op = op.prop_map(|request| pb::RequestOp { request });
    let op = op.prop_recursive(2, 8, 3, |op| {
        let ops = || prop::collection::vec(op.clone(), 0..3);
        let compare = prop::collection::vec(compare(), 0..2);
        (compare, ops(), ops()).prop_map(|(compare, success, failure)| {
            let txn = pb::TxnRequest { compare, success, failure };
            pb::RequestOp { request: Some(Request::RequestTxn(txn)) }
        })
    });
    let ops = || prop::collection::vec(op.clone(), 0..4);
    (prop::collection::vec(compare(), 0..3), ops(), ops())
        .prop_map(|(compare, success, failure)| pb::TxnRequest { compare, success, failure })
}

pub(super) fn call() -> impl Strategy<Value = Call> {
    prop_oneof![
        30 => range().prop_map(Call::Range),
        30 => put().prop_map(Call::Put),
        10 => delete_range().prop_map(Call::DeleteRange),
        40 => txn().prop_map(Call::Txn),
        12 => lease_call(),
        4 => other().prop_map(Call::Other),
        1 => (-1..REVISION_MAX, any::<bool>())
            .prop_map(|(revision, physical)| pb::CompactionRequest { revision, physical })
            .prop_map(Call::Compact),
    ]
}
