//! What clients ask of keys: to read, to put, to delete, to compare, to compact.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Keys `[key, range_end)`; the meaning of special ends is etcd's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRange {
    /// First key.
    pub key: Bytes,
    /// Empty: just `key`. `\0`: every key from `key` on. Else the first key not included.
    pub range_end: Bytes,
}

/// # Source
/// etcd `rpc.proto`, `RangeRequest`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeRequest {
    /// What to read.
    pub range: KeyRange,
    /// 0 for no limit.
    pub limit: i64,
    /// 0 or below for now.
    pub revision: i64,
    /// How to order.
    pub sort: Option<(SortTarget, SortOrder)>,
    /// Answered from the local store without a quorum.
    pub serializable: bool,
    /// Leave values out.
    pub keys_only: bool,
    /// Only `count`.
    pub count_only: bool,
    /// Bounds on mod and create revision; 0 for none.
    pub min_mod_revision: i64,
    /// See above.
    pub max_mod_revision: i64,
    /// See above.
    pub min_create_revision: i64,
    /// See above.
    pub max_create_revision: i64,
}

/// What to sort by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SortTarget {
    /// By key.
    Key,
    /// By version.
    Version,
    /// By create revision.
    Create,
    /// By mod revision.
    Mod,
    /// By value.
    Value,
}

/// Which way to sort.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SortOrder {
    /// Not said: smallest first, but a limit cuts (to itself and one more) before anything is sorted.
    ///
    /// # Source
    /// etcd `txn/range.go` lifts the limit for an order, not for a target; 3.4.23 answers so.
    None,
    /// Smallest first.
    Ascend,
    /// Greatest first.
    Descend,
}

/// # Source
/// etcd `rpc.proto`, `PutRequest`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutRequest {
    /// The key.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// 0 for none.
    pub lease: i64,
    /// Answer with what was there before.
    pub prev_kv: bool,
    /// Keep the key's value (an error if there is no key).
    pub ignore_value: bool,
    /// Keep the key's lease (an error if there is no key).
    pub ignore_lease: bool,
}

impl PutRequest {
    /// Whether the put or its answer takes something from the key's record before it.
    pub fn needs_previous(&self) -> bool {
        self.prev_kv || self.ignore_value || self.ignore_lease
    }
}

/// # Source
/// etcd `rpc.proto`, `DeleteRangeRequest`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteRangeRequest {
    /// What to delete.
    pub range: KeyRange,
    /// Answer with what was there before.
    pub prev_kv: bool,
}

/// # Source
/// etcd `rpc.proto`, `TxnRequest`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnRequest {
    /// All must hold.
    pub compare: Vec<Compare>,
    /// Done when they do.
    pub success: Vec<RequestOp>,
    /// Done when they do not.
    pub failure: Vec<RequestOp>,
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestOp {
    /// Read.
    Range(RangeRequest),
    /// Put.
    Put(PutRequest),
    /// Delete.
    DeleteRange(DeleteRangeRequest),
    /// A transaction inside.
    Txn(TxnRequest),
}

/// One comparison; over a range it must hold for every key in it (and holds for none).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compare {
    /// Which keys.
    pub range: KeyRange,
    /// How.
    pub result: CompareResult,
    /// With what.
    pub target: CompareTarget,
}

/// How to compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompareResult {
    /// `==`
    Equal,
    /// `>`
    Greater,
    /// `<`
    Less,
    /// `!=`
    NotEqual,
}

/// What to compare with. A missing key has version, revisions and lease 0; comparing its value fails.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CompareTarget {
    /// The key's version.
    Version(i64),
    /// The key's create revision.
    Create(i64),
    /// The key's mod revision.
    Mod(i64),
    /// The key's value.
    Value(Bytes),
    /// The key's lease.
    Lease(i64),
}

/// # Source
/// etcd `rpc.proto`, `CompactionRequest`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompactRequest {
    /// History below this goes.
    pub revision: i64,
    /// Answer only when it is physically gone.
    pub physical: bool,
}
