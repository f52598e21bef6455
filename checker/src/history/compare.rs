//! One condition of a transaction.

use serde::{Deserialize, Serialize};

use super::Blob;

/// A condition on one key, or on every key of a range.
///
/// # Source
/// etcd `rpc.proto`, `Compare`. In a file: `{"key", "range_end", "result", "target"}` and the
/// operand under the target's field name (`version`, `create_revision`, `mod_revision`, `value`
/// or `lease`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Wire", into = "Wire")]
pub struct Compare {
    /// The first key of the range.
    pub key: Blob,
    /// The exclusive end of the range, as in [`RangeRequest`](super::RangeRequest).
    pub range_end: Blob,
    /// The comparison operator.
    pub result: CompareResult,
    /// The field that is compared, and the operand.
    pub operand: Operand,
}

/// A comparison operator, with the stored value on the left and the operand on the right.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum CompareResult {
    /// The stored value equals the operand.
    #[default]
    Equal,
    /// The stored value is greater than the operand.
    Greater,
    /// The stored value is less than the operand.
    Less,
    /// The stored value differs from the operand.
    NotEqual,
}

/// The field to compare and its operand. The numeric fields of a missing key compare as 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operand {
    /// The key's version: the number of puts since it was created.
    Version(i64),
    /// The revision at which the key was created.
    CreateRevision(i64),
    /// The revision of the key's last put.
    ModRevision(i64),
    /// The key's value. A value comparison is always false for a missing key.
    Value(Blob),
    /// The lease, 0 for none.
    Lease(i64),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
enum CompareTarget {
    #[default]
    Version,
    Create,
    Mod,
    Value,
    Lease,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Wire {
    key: Blob,
    #[serde(skip_serializing_if = "Blob::is_empty")]
    range_end: Blob,
    result: CompareResult,
    target: CompareTarget,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    create_revision: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mod_revision: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<Blob>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<i64>,
}

impl TryFrom<Wire> for Compare {
    type Error = String;

    fn try_from(wire: Wire) -> Result<Self, String> {
        let given = [
            (CompareTarget::Version, wire.version.is_some()),
            (CompareTarget::Create, wire.create_revision.is_some()),
            (CompareTarget::Mod, wire.mod_revision.is_some()),
            (CompareTarget::Value, wire.value.is_some()),
            (CompareTarget::Lease, wire.lease.is_some()),
        ];
        if given.iter().any(|(target, some)| *some && *target != wire.target) {
            return Err(format!("a compare's operand does not match its target {:?}", wire.target));
        }
        let operand = match wire.target {
            CompareTarget::Version => Operand::Version(wire.version.unwrap_or_default()),
            CompareTarget::Create => {
                Operand::CreateRevision(wire.create_revision.unwrap_or_default())
            }
            CompareTarget::Mod => Operand::ModRevision(wire.mod_revision.unwrap_or_default()),
            CompareTarget::Value => Operand::Value(wire.value.unwrap_or_default()),
            CompareTarget::Lease => Operand::Lease(wire.lease.unwrap_or_default()),
        };
        Ok(Compare { key: wire.key, range_end: wire.range_end, result: wire.result, operand })
    }
}

impl From<Compare> for Wire {
    fn from(compare: Compare) -> Self {
        let mut wire = Wire {
            key: compare.key,
            range_end: compare.range_end,
            result: compare.result,
            ..Wire::default()
        };
        match compare.operand {
            Operand::Version(version) => {
                (wire.target, wire.version) = (CompareTarget::Version, Some(version));
            }
            Operand::CreateRevision(revision) => {
                (wire.target, wire.create_revision) = (CompareTarget::Create, Some(revision));
            }
            Operand::ModRevision(revision) => {
                (wire.target, wire.mod_revision) = (CompareTarget::Mod, Some(revision));
            }
            Operand::Value(value) => {
                (wire.target, wire.value) = (CompareTarget::Value, Some(value));
            }
            Operand::Lease(lease) => {
                (wire.target, wire.lease) = (CompareTarget::Lease, Some(lease));
            }
        }
        wire
    }
}
