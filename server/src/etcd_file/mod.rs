//! Reads and writes etcd's snapshot format, for backups and for migration to and from etcd.
//!
//! A snapshot, as saved by `etcdctl snapshot save`, is a bbolt file ([`bolt`](crate::bolt)) followed by its SHA-256.
//! The bucket `key` holds every change by revision, `lease` the leases, and `meta` the applied index and the compact
//! revision. Members are not written, because a restore defines the new cluster's members.
//!
//! # Source
//! etcd 3.4 and 3.5, `mvcc/kvstore.go`, `lease/lessor.go`, `server/storage/schema/bucket.go`.

mod auth;
mod history;
mod log;
mod read;
mod write;

use mettle_core::mvcc::Revision;

pub use history::{History, LastState, Member};
pub use log::{Pending, last_request};
pub use read::{FileError, Reader, SkippedChecks, Summary};
pub use write::Writer;

/// The bucket of all changes. Each key is a revision, and each value a `mvccpb.KeyValue`.
const KEY: &str = "key";
/// The bucket of leases. Each key is a lease id, and each value a [`LeaseRecord`].
const LEASE: &str = "lease";
/// The bucket of metadata: the consistent index, term and compact revision.
const META: &str = "meta";
/// The bucket of members, stored as JSON.
const MEMBERS: &str = "members";
/// The buckets that etcd requires but that are written empty.
const EMPTY: [&str; 4] = ["alarm", "cluster", MEMBERS, "members_removed"];

/// A lease (`leasepb.Lease`).
#[derive(Clone, PartialEq, prost::Message)]
struct LeaseRecord {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    ttl: i64,
    #[prost(int64, tag = "3")]
    remaining_ttl: i64,
}

/// Encodes a revision as a bucket key: main, `_`, sub, and a trailing `t` for a tombstone.
fn revision_key(revision: Revision, is_deletion: bool) -> Vec<u8> {
    let mut key = revision.main.to_be_bytes().to_vec();
    key.push(b'_');
    key.extend(i64::from(revision.sub).to_be_bytes());
    key.extend(is_deletion.then_some(b't'));
    key
}
