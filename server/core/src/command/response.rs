//! Responses to reads and to applied commands.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{DigestReport, Granted};

/// A key with its value and metadata, as in etcd's `mvccpb.KeyValue`.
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
    /// The number of puts since the key was created, starting at 1.
    pub version: i64,
    /// The id of the attached lease; 0 for none.
    pub lease: i64,
}

/// The response to a Range request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeResponse {
    /// The store revision at the time of the read.
    pub revision: i64,
    /// The matching keys, sorted and limited as requested.
    pub kvs: Vec<KeyValue>,
    /// Whether the limit excluded further keys.
    pub more: bool,
    /// The number of keys in the range, regardless of the limit.
    pub count: i64,
}

/// The response to a Put request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PutResponse {
    /// Store revision after the put.
    pub revision: i64,
    /// The previous key-value pair, if requested.
    pub prev_kv: Option<KeyValue>,
}

/// The response to a `DeleteRange` request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeleteRangeResponse {
    /// Store revision after the delete.
    pub revision: i64,
    /// The number of deleted keys.
    pub deleted: i64,
    /// The deleted key-value pairs, if requested.
    pub prev_kvs: Vec<KeyValue>,
}

/// The response to a Txn request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TxnResponse {
    /// Store revision after the transaction.
    pub revision: i64,
    /// Whether the success branch ran.
    pub succeeded: bool,
    /// One response for each operation of the branch that ran.
    pub responses: Vec<ResponseOp>,
}

/// The response to one operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResponseOp {
    /// A Range response.
    Range(RangeResponse),
    /// A Put response.
    Put(PutResponse),
    /// A `DeleteRange` response.
    DeleteRange(DeleteRangeResponse),
    /// The response of a nested transaction.
    Txn(TxnResponse),
}

/// The result of applying one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The command took effect, but its response would have been too large.
    TooLarge,
    /// A Put response.
    Put(PutResponse),
    /// A `DeleteRange` response.
    DeleteRange(DeleteRangeResponse),
    /// A Txn response.
    Txn(TxnResponse),
    /// The store revision after a compaction.
    Compact(i64),
    /// A member's attributes were published.
    Publish(()),
    /// The id of the member that rejoined.
    Rejoin(u64),
    /// The state digest that a member reported.
    Audit(DigestReport),
    /// The granted lease.
    LeaseGrant(Granted),
    /// The store revision after a lease was revoked.
    LeaseRevoke(i64),
    /// Whether a lease expiry revoked the lease; false if the expiry was stale.
    LeaseExpire(bool),
    /// Whether a lease checkpoint was accepted; false if it came from an earlier term.
    LeaseNote(bool),
    /// Whether the set of NOSPACE alarms changed.
    Alarm(bool),
    /// A membership change was applied.
    Member(()),
    /// Whether the set of CORRUPT alarms changed.
    Corruption(bool),
    /// A change to users or roles was applied.
    Auth(()),
    /// The log index of a login.
    Login(u64),
}
