//! Request types, with one table of their names, categories and binary codes.

use serde::{Deserialize, Serialize};

/// A request type: the `op` field of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Op {
    /// See [`Request::Range`](super::Request::Range).
    Range,
    /// See [`Request::Put`](super::Request::Put).
    Put,
    /// See [`Request::DeleteRange`](super::Request::DeleteRange).
    DeleteRange,
    /// See [`Request::Txn`](super::Request::Txn).
    Txn,
    /// See [`Request::Compact`](super::Request::Compact).
    Compact,
    /// See [`Request::WatchCreate`](super::Request::WatchCreate).
    WatchCreate,
    /// See [`Request::WatchCancel`](super::Request::WatchCancel).
    WatchCancel,
    /// See [`Request::WatchProgress`](super::Request::WatchProgress).
    WatchProgress,
    /// See [`Request::WatchResponse`](super::Request::WatchResponse).
    WatchResponse,
    /// See [`Request::WatchEnd`](super::Request::WatchEnd).
    WatchEnd,
    /// See [`Request::Quiesced`](super::Request::Quiesced).
    Quiesced,
    /// See [`Request::LeaseGrant`](super::Request::LeaseGrant).
    LeaseGrant,
    /// See [`Request::LeaseRevoke`](super::Request::LeaseRevoke).
    LeaseRevoke,
    /// See [`Request::LeaseKeepAlive`](super::Request::LeaseKeepAlive).
    LeaseKeepAlive,
    /// See [`Request::LeaseTimeToLive`](super::Request::LeaseTimeToLive).
    LeaseTimeToLive,
    /// See [`Request::LeaseLeases`](super::Request::LeaseLeases).
    LeaseLeases,
}

/// A category of request types, used to group operations in the HTML report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpKind {
    /// Reads.
    Get,
    /// Puts.
    Put,
    /// Deletions.
    Delete,
    /// Transactions.
    Txn,
    /// Compactions.
    Compact,
    /// Watch stream records and `quiesced` markers.
    Watch,
    /// Leases.
    Lease,
}

impl OpKind {
    /// The category names, indexed by discriminant.
    pub const NAMES: [&str; 7] = ["get", "put", "delete", "txn", "compact", "watch", "lease"];
}

/// The names and codes of one request type.
struct Row {
    op: Op,
    /// The value of `op` in a JSON history.
    name: &'static str,
    /// The label in the HTML report.
    label: &'static str,
    /// The noun used in violation messages.
    noun: &'static str,
    kind: OpKind,
    /// The code in the binary format. Never reuse a code.
    byte: u8,
}

/// One row per `Op`, in declaration order.
#[rustfmt::skip]
const TABLE: [Row; 16] = [
    Row { op: Op::Range, name: "range", label: "range", noun: "read", kind: OpKind::Get, byte: 0 },
    Row { op: Op::Put, name: "put", label: "put", noun: "write", kind: OpKind::Put, byte: 1 },
    Row { op: Op::DeleteRange, name: "delete_range", label: "delete range", noun: "write", kind: OpKind::Delete, byte: 2 },
    Row { op: Op::Txn, name: "txn", label: "txn", noun: "transaction", kind: OpKind::Txn, byte: 3 },
    Row { op: Op::Compact, name: "compact", label: "compact", noun: "compaction", kind: OpKind::Compact, byte: 4 },
    Row { op: Op::WatchCreate, name: "watch_create", label: "watch create", noun: "watch", kind: OpKind::Watch, byte: 5 },
    Row { op: Op::WatchCancel, name: "watch_cancel", label: "watch cancel", noun: "watch", kind: OpKind::Watch, byte: 6 },
    Row { op: Op::WatchProgress, name: "watch_progress", label: "watch progress", noun: "watch", kind: OpKind::Watch, byte: 7 },
    Row { op: Op::WatchResponse, name: "watch_response", label: "watch response", noun: "response", kind: OpKind::Watch, byte: 8 },
    Row { op: Op::WatchEnd, name: "watch_end", label: "watch end", noun: "watch", kind: OpKind::Watch, byte: 9 },
    Row { op: Op::Quiesced, name: "quiesced", label: "quiet", noun: "watch", kind: OpKind::Watch, byte: 10 },
    Row { op: Op::LeaseGrant, name: "lease_grant", label: "lease grant", noun: "grant", kind: OpKind::Lease, byte: 11 },
    Row { op: Op::LeaseRevoke, name: "lease_revoke", label: "lease revoke", noun: "revocation", kind: OpKind::Lease, byte: 12 },
    Row { op: Op::LeaseKeepAlive, name: "lease_keep_alive", label: "lease keep alive", noun: "renewal", kind: OpKind::Lease, byte: 13 },
    Row { op: Op::LeaseTimeToLive, name: "lease_time_to_live", label: "lease time to live", noun: "query", kind: OpKind::Lease, byte: 14 },
    Row { op: Op::LeaseLeases, name: "lease_leases", label: "lease list", noun: "query", kind: OpKind::Lease, byte: 15 },
];

const _: () = {
    let mut place = 0;
    while place < TABLE.len() {
        assert!(TABLE[place].op as usize == place, "TABLE must be in the declaration order of Op");
        place += 1;
    }
};

impl Op {
    /// All request types.
    pub const ALL: [Op; TABLE.len()] = {
        let mut all = [Op::Range; TABLE.len()];
        let mut place = 0;
        while place < all.len() {
            all[place] = TABLE[place].op;
            place += 1;
        }
        all
    };

    /// Returns the value of `op` in a JSON history.
    pub fn name(self) -> &'static str {
        TABLE[self as usize].name
    }

    /// Returns the label used in the HTML report.
    pub fn label(self) -> &'static str {
        TABLE[self as usize].label
    }

    /// Returns the noun used in violation messages.
    pub(crate) fn noun(self) -> &'static str {
        TABLE[self as usize].noun
    }

    /// Returns the category used in the HTML report.
    pub fn kind(self) -> OpKind {
        TABLE[self as usize].kind
    }

    /// Returns the code used in the binary format.
    pub(crate) fn byte(self) -> u8 {
        TABLE[self as usize].byte
    }

    /// Returns whether this is a request-response call, rather than a watch record or a `quiesced` marker.
    pub fn is_operation(self) -> bool {
        !self.is_watch() && self != Op::Quiesced
    }

    /// Returns whether records of this type belong to a watch stream.
    pub fn is_watch(self) -> bool {
        (Op::WatchCreate..=Op::WatchEnd).contains(&self)
    }

    /// Returns whether this request belongs to the lease service.
    pub(crate) fn is_lease(self) -> bool {
        (Op::LeaseGrant..=Op::LeaseLeases).contains(&self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_the_serialized_form() {
        for op in Op::ALL {
            let written = serde_json::to_string(&op).expect("an op serializes");
            assert_eq!(written, format!("\"{}\"", op.name()));
        }
    }

    #[test]
    fn binary_codes_are_unique() {
        let bytes: std::collections::BTreeSet<u8> = Op::ALL.into_iter().map(Op::byte).collect();
        assert_eq!(bytes.len(), Op::ALL.len());
    }
}
