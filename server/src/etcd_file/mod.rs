//! etcd's own file: what `etcdctl snapshot save` stores, and etcd restores. The way out for our users, and the
//! way in for etcd's.
//!
//! A file is one of bbolt ([`bolt`](crate::bolt)) with etcd's buckets, and the SHA-256 of all that behind it.
//! `key` has every change by revision, `lease` the leases, `meta` how far log and compaction have come. Members are
//! left out: whoever restores a file names the members of the new cluster.
//!
//! # Source
//! etcd 3.4 and 3.5, `mvcc/kvstore.go`, `lease/lessor.go`, `server/storage/schema/bucket.go`.

mod history;
mod log;
mod read;
mod write;

pub use history::{History, LastState, Member};
pub use log::{Pending, last_request};
pub use read::{FileError, Reader, Summary, Waived};
pub use write::Writer;

use crate::mvcc::Revision;

/// Every change: the key is a revision, the value a `mvccpb.KeyValue`.
const KEY: &str = "key";
/// The leases: the key is the id, the value a [`LeaseRecord`].
const LEASE: &str = "lease";
/// What stands once.
const META: &str = "meta";
/// The members, as JSON.
const MEMBERS: &str = "members";
/// Whether clients are asked who they are.
const AUTH: &str = "auth";
/// Buckets that etcd expects, though nothing is in them.
const EMPTY: [&str; 7] =
    ["alarm", AUTH, "authRoles", "authUsers", "cluster", MEMBERS, "members_removed"];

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

/// A revision as a key: main, `_`, sub, and `t` behind a deletion.
fn revision_key(revision: Revision, is_deletion: bool) -> Vec<u8> {
    let mut key = revision.main.to_be_bytes().to_vec();
    key.push(b'_');
    key.extend(i64::from(revision.sub).to_be_bytes());
    key.extend(is_deletion.then_some(b't'));
    key
}
