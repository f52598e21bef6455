//! A client's request as a log holds it, so that a call can be found among the entries.

use std::fmt;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::request_op::Request as Op;
use mettle_checker::history::{Record, Request, RequestOp, Response};
use mettle_observe::violation::shown_key;
use twox_hash::XxHash3_128;

use crate::to_wire;

/// A request that goes through the log. The tags are those of etcd's `InternalRaftRequest`.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Write {
    #[prost(message, tag = "4")]
    Put(pb::PutRequest),
    #[prost(message, tag = "5")]
    Delete(pb::DeleteRangeRequest),
    #[prost(message, tag = "6")]
    Txn(pb::TxnRequest),
    #[prost(message, tag = "7")]
    Compact(pb::CompactionRequest),
    #[prost(message, tag = "8")]
    Grant(pb::LeaseGrantRequest),
    #[prost(message, tag = "9")]
    Revoke(pb::LeaseRevokeRequest),
}

impl Write {
    /// Returns what the log holds if a call took effect, unless it is a read or the server completes its request.
    pub(super) fn of(record: &Record) -> Option<Write> {
        let is_read = |op: &RequestOp| matches!(op, RequestOp::Range(_));
        Some(match (&record.request, &record.response) {
            (Request::Put(put), _) => Write::Put(to_wire::put(put)),
            (Request::DeleteRange(keys), _) => Write::Delete(to_wire::delete_range(keys)),
            (Request::Txn(txn), _) if !txn.success.iter().chain(&txn.failure).all(is_read) => {
                Write::Txn(to_wire::txn(txn))
            }
            (Request::Compact(compact), _) => Write::Compact(to_wire::compact(compact)),
            (Request::LeaseGrant(grant), Some(Response::LeaseGrant(granted))) => {
                Write::Grant(pb::LeaseGrantRequest { id: granted.id, ttl: grant.ttl })
            }
            (Request::LeaseRevoke(lease), _) => {
                Write::Revoke(pb::LeaseRevokeRequest { id: lease.id })
            }
            _ => return None,
        })
    }

    /// Returns a hash that only equal requests share.
    pub(super) fn hash(&self) -> u64 {
        let mut bytes = Vec::new();
        self.encode(&mut bytes);
        XxHash3_128::oneshot(&bytes) as u64
    }

    /// Returns whether it may put or delete `key`.
    pub(super) fn may_change(&self, key: &[u8]) -> bool {
        match self {
            Write::Put(put) => put.key == key,
            Write::Delete(keys) => covers(keys, key),
            Write::Txn(txn) => may_change(txn, key),
            Write::Compact(_) | Write::Grant(_) | Write::Revoke(_) => false,
        }
    }
}

fn covers(keys: &pb::DeleteRangeRequest, key: &[u8]) -> bool {
    match &*keys.range_end {
        [] => keys.key == key,
        end => *keys.key <= *key && (end == [0] || key < end),
    }
}

fn may_change(txn: &pb::TxnRequest, key: &[u8]) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match &op.request {
        Some(Op::RequestPut(put)) => put.key == key,
        Some(Op::RequestDeleteRange(keys)) => covers(keys, key),
        Some(Op::RequestTxn(inner)) => may_change(inner, key),
        _ => false,
    })
}

impl fmt::Display for Write {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Write::Put(put) => write!(f, "put {}", shown_key(&put.key)),
            Write::Delete(keys) => write!(f, "delete {}", shown_key(&keys.key)),
            Write::Txn(_) => f.write_str("txn"),
            Write::Compact(compact) => write!(f, "compact {}", compact.revision),
            Write::Grant(grant) => write!(f, "grant lease {:x}", grant.id),
            Write::Revoke(lease) => write!(f, "revoke lease {:x}", lease.id),
        }
    }
}
