//! Key-value requests: range, put, delete, transaction and compaction.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The keys in `[key, range_end)`, with etcd's special values for `range_end`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRange {
    /// First key.
    pub key: Bytes,
    /// The exclusive end. Empty means only `key`; `\0` means every key from `key` on.
    pub range_end: Bytes,
}

/// A request to read a key range.
///
/// # Source
/// etcd `rpc.proto`, `RangeRequest`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeRequest {
    /// The keys to read.
    pub range: KeyRange,
    /// The maximum number of keys to return; 0 for no limit.
    pub limit: i64,
    /// The revision to read at; 0 or below for the current one.
    pub revision: i64,
    /// The sort field and direction.
    pub sort: Option<(SortTarget, SortOrder)>,
    /// Whether to read the local store without confirming with a quorum.
    pub serializable: bool,
    /// Whether to omit values.
    pub keys_only: bool,
    /// Whether to return only `count`.
    pub count_only: bool,
    /// The lowest mod revision to return; 0 for no filter.
    pub min_mod_revision: i64,
    /// The highest mod revision to return; 0 for no filter.
    pub max_mod_revision: i64,
    /// The lowest create revision to return; 0 for no filter.
    pub min_create_revision: i64,
    /// The highest create revision to return; 0 for no filter.
    pub max_create_revision: i64,
}

/// The field by which range results are sorted.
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

/// The sort direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SortOrder {
    /// Unspecified. Sorts ascending, but only after truncating the range to `limit + 1` keys.
    ///
    /// # Source
    /// etcd `txn/range.go` defers the limit if a sort order is set, but not for a target alone; 3.4.23 behaves so.
    None,
    /// Smallest first.
    Ascend,
    /// Largest first.
    Descend,
}

/// A request to put a key.
///
/// # Source
/// etcd `rpc.proto`, `PutRequest`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutRequest {
    /// The key.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
    /// The id of the lease to attach; 0 for none.
    pub lease: i64,
    /// Whether to return the previous key-value pair.
    pub prev_kv: bool,
    /// Whether to keep the current value. The put fails if the key does not exist.
    pub ignore_value: bool,
    /// Whether to keep the current lease. The put fails if the key does not exist.
    pub ignore_lease: bool,
}

impl PutRequest {
    /// Returns whether the put or its response needs the key's previous record.
    pub(crate) fn needs_previous(&self) -> bool {
        self.prev_kv || self.ignore_value || self.ignore_lease
    }
}

/// A request to delete a key range.
///
/// # Source
/// etcd `rpc.proto`, `DeleteRangeRequest`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeleteRangeRequest {
    /// The keys to delete.
    pub range: KeyRange,
    /// Whether to return the deleted key-value pairs.
    pub prev_kv: bool,
}

/// A transaction request.
///
/// # Source
/// etcd `rpc.proto`, `TxnRequest`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnRequest {
    /// The comparisons that select the branch.
    pub compare: Vec<Compare>,
    /// The operations to run if all comparisons hold.
    pub success: Vec<RequestOp>,
    /// The operations to run if any comparison fails.
    pub failure: Vec<RequestOp>,
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestOp {
    /// Reads a key range.
    Range(RangeRequest),
    /// Puts a key.
    Put(PutRequest),
    /// Deletes a key range.
    DeleteRange(DeleteRangeRequest),
    /// Runs a nested transaction.
    Txn(TxnRequest),
}

/// One comparison. It must hold for every key in the range; a range without keys compares like a missing key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compare {
    /// The keys to compare.
    pub range: KeyRange,
    /// The comparison operator.
    pub result: CompareResult,
    /// The field to compare and the operand.
    pub target: CompareTarget,
}

/// A comparison operator.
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

/// The compared field and its operand. A missing key has version, revisions and lease 0, and fails value comparisons.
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

/// A request to compact history.
///
/// # Source
/// etcd `rpc.proto`, `CompactionRequest`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CompactRequest {
    /// History below this revision is discarded.
    pub revision: i64,
    /// Whether to respond only after the compacted records have been removed from storage.
    pub physical: bool,
}
