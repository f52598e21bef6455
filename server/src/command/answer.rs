//! The answers: what a read found, and what a command did when it was applied.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{Granted, Statement};

/// A key with all that etcd says of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyValue {
    /// The key.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// Revision of the put that created the key.
    pub create_revision: i64,
    /// Revision of the last change.
    pub mod_revision: i64,
    /// Puts since creation, from 1.
    pub version: i64,
    /// 0 for none.
    pub lease: i64,
}

/// Answer of a Range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeResponse {
    /// Store revision when it was read.
    pub revision: i64,
    /// What was found, ordered and limited.
    pub kvs: Vec<KeyValue>,
    /// Whether the limit cut something off.
    pub more: bool,
    /// How many keys lie in the range, whatever the limit.
    pub count: i64,
}

/// Answer of a Put.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PutResponse {
    /// Store revision after the put.
    pub revision: i64,
    /// What was there before, when asked for.
    pub prev_kv: Option<KeyValue>,
}

/// Answer of a DeleteRange.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeleteRangeResponse {
    /// Store revision after the delete.
    pub revision: i64,
    /// How many keys were deleted.
    pub deleted: i64,
    /// What was there before, when asked for.
    pub prev_kvs: Vec<KeyValue>,
}

/// Answer of a Txn.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TxnResponse {
    /// Store revision after the transaction.
    pub revision: i64,
    /// Which branch ran.
    pub succeeded: bool,
    /// One answer for each operation of the branch that ran.
    pub responses: Vec<ResponseOp>,
}

/// Answer of one operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResponseOp {
    /// Of a Range.
    Range(RangeResponse),
    /// Of a Put.
    Put(PutResponse),
    /// Of a DeleteRange.
    DeleteRange(DeleteRangeResponse),
    /// Of a transaction inside.
    Txn(TxnResponse),
}

/// What applying one command answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// Of a Put.
    Put(PutResponse),
    /// Of a DeleteRange.
    DeleteRange(DeleteRangeResponse),
    /// Of a Txn.
    Txn(TxnResponse),
    /// Of a Compact: the store's revision afterwards.
    Compact(i64),
    /// Of a Publish, which says nothing.
    Publish(()),
    /// Of a Rejoin: who was taken in.
    Rejoin(u64),
    /// Of an Audit: what was said.
    Audit(Statement),
    /// Of a LeaseGrant: which lease.
    LeaseGrant(Granted),
    /// Of a LeaseRevoke: the store's revision afterwards.
    LeaseRevoke(i64),
    /// Of a LeaseExpire: whether the lease is over.
    LeaseExpire(bool),
    /// Of a LeaseNote: whether it counts.
    LeaseNote(bool),
    /// Of an Alarm: whether it changed anything.
    Alarm(bool),
    /// Of a change of a member, which says nothing.
    Member(()),
    /// Of a Corruption: whether it changed anything.
    Corruption(bool),
}
