//! Requests and responses of etcd's KV service, using etcd's field names.

use serde::{Deserialize, Serialize};

use super::{Blob, Compare};

/// A response header: the responding member and its revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Header {
    /// The cluster's id.
    #[serde(skip_serializing_if = "super::is_default")]
    pub cluster_id: u64,
    /// The id of the responding member.
    #[serde(skip_serializing_if = "super::is_default")]
    pub member_id: u64,
    /// The store's revision when the request was applied.
    pub revision: i64,
    /// The raft term when the request was applied.
    #[serde(skip_serializing_if = "super::is_default")]
    pub raft_term: u64,
}

/// A stored key-value pair with its metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KeyValue {
    /// The key.
    pub key: Blob,
    /// The value.
    #[serde(skip_serializing_if = "Blob::is_empty")]
    pub value: Blob,
    /// The revision at which the key was created.
    #[serde(skip_serializing_if = "super::is_default")]
    pub create_revision: i64,
    /// The revision of the key's last put.
    #[serde(skip_serializing_if = "super::is_default")]
    pub mod_revision: i64,
    /// The number of puts since the key was created; the creating put counts as 1.
    #[serde(skip_serializing_if = "super::is_default")]
    pub version: i64,
    /// The lease that the key is attached to, 0 for none.
    #[serde(skip_serializing_if = "super::is_default")]
    pub lease: i64,
}

/// The sort order of a range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum SortOrder {
    /// No explicit order: results are ascending by the sort target.
    #[default]
    None,
    /// Ascending order.
    Ascend,
    /// Descending order.
    Descend,
}

/// The field that a range sorts by.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum SortTarget {
    /// By key.
    #[default]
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

/// A request to read a key or a range of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RangeRequest {
    /// The first key of the range.
    pub key: Blob,
    /// The exclusive end of the range. Empty selects only `key`; a single zero byte selects all keys from `key` on.
    #[serde(skip_serializing_if = "Blob::is_empty")]
    pub range_end: Blob,
    /// The maximum number of keys to return; 0 for no limit.
    #[serde(skip_serializing_if = "super::is_default")]
    pub limit: i64,
    /// The revision to read at; 0 or less for the current revision.
    #[serde(skip_serializing_if = "super::is_default")]
    pub revision: i64,
    /// The sort order.
    #[serde(skip_serializing_if = "super::is_default")]
    pub sort_order: SortOrder,
    /// The field to sort by.
    #[serde(skip_serializing_if = "super::is_default")]
    pub sort_target: SortTarget,
    /// Whether to read from the member's local store, without consulting a quorum.
    #[serde(skip_serializing_if = "super::is_default")]
    pub serializable: bool,
    /// Whether to omit values from the response.
    #[serde(skip_serializing_if = "super::is_default")]
    pub keys_only: bool,
    /// Whether to return only the number of keys.
    #[serde(skip_serializing_if = "super::is_default")]
    pub count_only: bool,
    /// The lowest mod revision to return; 0 for no filter.
    #[serde(skip_serializing_if = "super::is_default")]
    pub min_mod_revision: i64,
    /// The highest mod revision to return; 0 for no filter.
    #[serde(skip_serializing_if = "super::is_default")]
    pub max_mod_revision: i64,
    /// The lowest create revision to return; 0 for no filter.
    #[serde(skip_serializing_if = "super::is_default")]
    pub min_create_revision: i64,
    /// The highest create revision to return; 0 for no filter.
    #[serde(skip_serializing_if = "super::is_default")]
    pub max_create_revision: i64,
}

/// The response to a range request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RangeResponse {
    /// The response header; absent inside a transaction's response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<Header>,
    /// The keys, up to the limit.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kvs: Vec<KeyValue>,
    /// Whether the limit truncated the result.
    #[serde(skip_serializing_if = "super::is_default")]
    pub more: bool,
    /// The total number of keys in the range, ignoring the limit.
    pub count: i64,
}

/// A request to write one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PutRequest {
    /// The key.
    pub key: Blob,
    /// The value.
    #[serde(skip_serializing_if = "Blob::is_empty")]
    pub value: Blob,
    /// The lease, 0 for none.
    #[serde(skip_serializing_if = "super::is_default")]
    pub lease: i64,
    /// Whether to return the previous key-value pair.
    #[serde(skip_serializing_if = "super::is_default")]
    pub prev_kv: bool,
    /// Whether to keep the current value; fails if the key does not exist.
    #[serde(skip_serializing_if = "super::is_default")]
    pub ignore_value: bool,
    /// Whether to keep the current lease; fails if the key does not exist.
    #[serde(skip_serializing_if = "super::is_default")]
    pub ignore_lease: bool,
}

/// The response to a put.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PutResponse {
    /// The response header; absent inside a transaction's response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<Header>,
    /// The previous key-value pair, if requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prev_kv: Option<KeyValue>,
}

/// A request to delete a key or a range of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DeleteRangeRequest {
    /// The first key of the range.
    pub key: Blob,
    /// The exclusive end of the range, as in [`RangeRequest`].
    #[serde(skip_serializing_if = "Blob::is_empty")]
    pub range_end: Blob,
    /// Whether to return the deleted key-value pairs.
    #[serde(skip_serializing_if = "super::is_default")]
    pub prev_kv: bool,
}

/// The response to a delete request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DeleteRangeResponse {
    /// The response header; absent inside a transaction's response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<Header>,
    /// The number of keys deleted.
    pub deleted: i64,
    /// The deleted key-value pairs, if requested.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub prev_kvs: Vec<KeyValue>,
}

/// A transaction: evaluates its conditions, then runs the `success` or the `failure` branch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TxnRequest {
    /// The conditions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub compare: Vec<Compare>,
    /// The operations to run if all conditions hold.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub success: Vec<RequestOp>,
    /// The operations to run otherwise.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failure: Vec<RequestOp>,
}

/// One operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestOp {
    /// A range read.
    #[serde(rename = "request_range")]
    Range(RangeRequest),
    /// A put.
    #[serde(rename = "request_put")]
    Put(PutRequest),
    /// A range deletion.
    #[serde(rename = "request_delete_range")]
    DeleteRange(DeleteRangeRequest),
    /// A nested transaction.
    #[serde(rename = "request_txn")]
    Txn(TxnRequest),
}

/// The response to a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct TxnResponse {
    /// The response header; absent in a nested transaction's response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<Header>,
    /// Whether the `success` branch ran.
    pub succeeded: bool,
    /// One response per operation of the branch that ran.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub responses: Vec<ResponseOp>,
}

/// The response to one operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ResponseOp {
    /// The response to a range read.
    #[serde(rename = "response_range")]
    Range(RangeResponse),
    /// The response to a put.
    #[serde(rename = "response_put")]
    Put(PutResponse),
    /// The response to a range deletion.
    #[serde(rename = "response_delete_range")]
    DeleteRange(DeleteRangeResponse),
    /// The response to a nested transaction.
    #[serde(rename = "response_txn")]
    Txn(TxnResponse),
}

/// A request to compact the store's history up to a revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CompactRequest {
    /// The compaction revision; later reads below it fail.
    pub revision: i64,
    /// Whether to respond only after the compacted revisions are physically removed.
    #[serde(skip_serializing_if = "super::is_default")]
    pub physical: bool,
}

/// The response to a compaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CompactResponse {
    /// The response header. Its revision is read after the compaction, so it is only an upper bound.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub header: Option<Header>,
}
