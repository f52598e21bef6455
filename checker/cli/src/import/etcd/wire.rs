//! The JSON types of etcd's robustness tests, as written by their Go packages `report` and `model`.
//!
//! Field names are Go's, and absent values are `null`. A field is missing if it is `omitempty` and zero, or if the
//! report predates it. The fields marked "Present since" therefore reveal the report's format version.

use serde::{Deserialize, Serialize};

use super::unknown::Unknown;
use mettle_checker::history::{Blob, KeyValue};

/// One operation of a client.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Line {
    #[serde(default)]
    pub(crate) client_id: i64,
    pub(crate) input: Input,
    pub(crate) call: i64,
    pub(crate) output: Output,
    /// The return time. For a failed write it is synthetic, or -1.
    #[serde(rename = "Return")]
    pub(crate) returned: i64,
}

#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Input {
    #[serde(rename = "Type")]
    pub(crate) kind: String,
    pub(crate) lease_grant: Option<Lease>,
    pub(crate) lease_revoke: Option<Lease>,
    pub(crate) range: Option<Range>,
    pub(crate) txn: Option<Txn>,
    pub(crate) defragment: Option<Nothing>,
    pub(crate) compact: Option<Compact>,
    #[serde(flatten)]
    pub(crate) unknown: Unknown,
}

#[derive(Serialize, Deserialize, Default)]
pub(crate) struct Nothing {}

#[derive(Serialize, Deserialize, Default)]
pub(crate) struct Lease {
    #[serde(rename = "LeaseID", default)]
    pub(crate) id: i64,
    #[serde(flatten)]
    pub(crate) unknown: Unknown,
}

#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Compact {
    pub(crate) revision: i64,
    #[serde(flatten)]
    pub(crate) unknown: Unknown,
}

#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Range {
    pub(crate) start: String,
    pub(crate) end: String,
    pub(crate) limit: i64,
    /// Present since 2026-05.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) keys_only: Option<bool>,
    pub(crate) revision: i64,
    #[serde(flatten)]
    pub(crate) unknown: Unknown,
}

/// A range request inside a transaction, which has no revision field.
#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct InnerRange {
    pub(crate) start: String,
    pub(crate) end: String,
    pub(crate) limit: i64,
    /// Present since 2026-05.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) keys_only: Option<bool>,
    #[serde(flatten)]
    pub(crate) unknown: Unknown,
}

#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Txn {
    pub(crate) conditions: Option<Vec<Condition>>,
    pub(crate) operations_on_success: Option<Vec<Operation>>,
    pub(crate) operations_on_failure: Option<Vec<Operation>>,
    #[serde(flatten)]
    pub(crate) unknown: Unknown,
}

/// A compare. It checks the version if that is non-zero, and otherwise the mod revision, which may be 0.
#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Condition {
    pub(crate) key: String,
    pub(crate) expected_revision: i64,
    /// Present since 2025-01, when reports also gained key versions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) expected_version: Option<i64>,
    #[serde(flatten)]
    pub(crate) unknown: Unknown,
}

#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Operation {
    #[serde(rename = "Type")]
    pub(crate) kind: String,
    #[serde(default)]
    pub(crate) range: InnerRange,
    #[serde(default)]
    pub(crate) put: Put,
    #[serde(default)]
    pub(crate) delete: Delete,
    #[serde(flatten)]
    pub(crate) unknown: Unknown,
}

#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Put {
    pub(crate) key: String,
    pub(crate) value: Value,
    #[serde(rename = "LeaseID")]
    pub(crate) lease: i64,
    #[serde(flatten)]
    pub(crate) unknown: Unknown,
}

#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Delete {
    pub(crate) key: String,
    #[serde(flatten)]
    pub(crate) unknown: Unknown,
}

/// A value, or the hash of a long value.
#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Value {
    #[serde(rename = "Value")]
    pub(crate) text: String,
    pub(crate) hash: u32,
    #[serde(flatten)]
    pub(crate) unknown: Unknown,
}

/// Length in bytes from which reports store a value as a hash. Puts in transactions keep the full value.
const LONG: usize = 20;

impl Value {
    pub(crate) fn blob(&self) -> Blob {
        if self.hash == 0 && self.text.len() < LONG {
            return Blob::from(&self.text[..]);
        }
        let hash = if self.hash == 0 { hash(self.text.as_bytes()) } else { self.hash };
        Blob::from(format!("#{hash}"))
    }

    /// Converts `blob` to its report form: short text, or a hash.
    pub(crate) fn of(blob: &Blob) -> Self {
        match std::str::from_utf8(blob) {
            Ok(text) if text.len() < LONG => Value { text: text.to_owned(), ..Value::default() },
            _ => Value { hash: hash(blob), ..Value::default() },
        }
    }
}

/// Computes the 32-bit FNV-1a hash.
fn hash(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Output {
    pub(crate) txn: Option<TxnOutput>,
    pub(crate) range: Option<RangeOutput>,
    pub(crate) lease_grant: Option<Lease>,
    pub(crate) lease_revoke: Option<Nothing>,
    pub(crate) defragment: Option<Nothing>,
    pub(crate) compact: Option<Nothing>,
    /// The error of an operation that definitely failed.
    pub(crate) client_error: String,
    /// The store's revision when the request was applied, or -1 if the response does not report that.
    pub(crate) revision: i64,
    /// Set by tests that found the request in the members' WALs. Older reports call it `PartialResponse`.
    #[serde(alias = "PartialResponse")]
    pub(crate) persisted: bool,
    /// Present since 2024-06.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) persisted_revision: Option<i64>,
    /// Present since 2026-01.
    #[serde(rename = "member-id", skip_serializing_if = "Option::is_none")]
    pub(crate) member_id: Option<String>,
    /// The error of an operation with an unknown outcome.
    pub(crate) error: String,
}

#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct TxnOutput {
    pub(crate) failure: bool,
    pub(crate) results: Option<Vec<Found>>,
}

#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct RangeOutput {
    #[serde(rename = "KVs")]
    pub(crate) kvs: Option<Vec<Stored>>,
    pub(crate) count: i64,
}

/// The result of one operation of a transaction.
#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Found {
    #[serde(rename = "KVs")]
    pub(crate) kvs: Option<Vec<Stored>>,
    pub(crate) count: i64,
    pub(crate) deleted: i64,
}

#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Stored {
    pub(crate) key: String,
    pub(crate) value: Value,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) mod_revision: i64,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) version: i64,
}

/// The previous value of a key in a watch event, with its mod revision and version.
#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct PrevValue {
    pub(crate) value: Value,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) mod_revision: i64,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) version: i64,
}

impl Stored {
    pub(crate) fn of(key: String, kv: &KeyValue) -> Self {
        let value = Value::of(&kv.value);
        Stored { key, value, mod_revision: kv.mod_revision, version: kv.version }
    }

    pub(crate) fn kv(&self) -> KeyValue {
        KeyValue {
            key: Blob::from(&self.key[..]),
            value: self.value.blob(),
            mod_revision: self.mod_revision,
            version: self.version,
            ..KeyValue::default()
        }
    }
}

impl PrevValue {
    pub(crate) fn kv(&self, key: Blob) -> KeyValue {
        KeyValue {
            key,
            value: self.value.blob(),
            mod_revision: self.mod_revision,
            version: self.version,
            ..KeyValue::default()
        }
    }

    pub(crate) fn of(kv: &KeyValue) -> Self {
        let value = Value::of(&kv.value);
        PrevValue { value, mod_revision: kv.mod_revision, version: kv.version }
    }
}

/// One watch of a client.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Watch {
    pub(crate) request: WatchRequest,
    pub(crate) responses: Option<Vec<WatchReply>>,
}

#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct WatchRequest {
    pub(crate) key: String,
    pub(crate) revision: i64,
    pub(crate) with_prefix: bool,
    pub(crate) with_progress_notify: bool,
    /// Present since 2024-02, when reports also gained `IsCreate`.
    #[serde(rename = "WithPrevKV", skip_serializing_if = "Option::is_none")]
    pub(crate) with_prev_kv: Option<bool>,
    #[serde(flatten)]
    pub(crate) unknown: Unknown,
}

#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct WatchReply {
    pub(crate) events: Option<Vec<WatchEvent>>,
    pub(crate) is_progress_notify: bool,
    pub(crate) revision: i64,
    pub(crate) time: i64,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) error: String,
}

#[derive(Serialize, Deserialize, Default)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct WatchEvent {
    #[serde(rename = "Type")]
    pub(crate) kind: String,
    pub(crate) key: String,
    pub(crate) value: Value,
    pub(crate) revision: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) is_create: Option<bool>,
    pub(crate) prev_value: Option<PrevValue>,
}

/// Returns whether `value` is the zero value, which reports omit.
fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
