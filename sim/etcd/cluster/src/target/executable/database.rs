//! Reads the members, leases, alarms, users and roles in etcd's bbolt database.
//!
//! # Source
//! etcd's `server/storage/schema`. The buckets are the same from 3.5 to 3.7.

use mettle_api::authpb;
use mettle_api::etcdserverpb::AlarmMember;
use mettle_excuses::Release;
use prost::Message;

use super::Layout;
use super::entries::StoredMember;
use crate::stored_log::{Database, Fact, Files};
use crate::target::{Bucket, Tools};

/// Earlier releases store the consistent index only with a change of keys or users, so it does not date the rest.
pub(super) const FIRST_RELEASE: Release = Release(3, 5, 0);

const BUCKETS: [&str; 7] = ["meta", "members", "lease", "alarm", "auth", "authUsers", "authRoles"];

/// The parts of the two meta pages, one of which changes with each transaction.
const META: [std::ops::Range<u64>; 2] = [16..80, 4096 + 16..4096 + 80];

#[derive(Message)]
struct Lease {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    ttl: i64,
}

#[derive(Message)]
struct User {
    #[prost(string, repeated, tag = "3")]
    roles: Vec<String>,
}

#[derive(Message)]
struct Role {
    #[prost(message, repeated, tag = "2")]
    permissions: Vec<authpb::Permission>,
}

/// Follows the database of one member.
pub(super) struct Reader {
    directory: String,
    tools: &'static dyn Tools,
    /// The meta pages that it has last read.
    meta: Vec<u8>,
}

impl Reader {
    pub(super) fn new(layout: &Layout, tools: &'static dyn Tools) -> Reader {
        Reader { directory: layout.in_data("member/snap"), tools, meta: Vec::new() }
    }

    /// Returns `None` unless a transaction has been committed since the last call.
    pub(super) fn read(&mut self, files: &dyn Files) -> Option<Result<Database, String>> {
        let (_, file) = files.list(&self.directory).into_iter().find(|(name, _)| name == "db")?;
        let meta = META.map(|range| files.read(file, range)).concat();
        if meta == self.meta || meta.iter().all(|byte| *byte == 0) {
            return None;
        }
        self.meta = meta;
        let buckets = self.tools.read_buckets(&|range| files.read(file, range), &BUCKETS);
        Some(buckets.and_then(|buckets| {
            decode(&buckets).ok_or_else(|| "has a record that cannot be decoded".to_owned())
        }))
    }
}

fn decode(buckets: &[Bucket]) -> Option<Database> {
    let [meta, members, leases, alarms, auth, users, roles] = buckets else { return None };
    let number = |name: &str| {
        let (_, value) = meta.iter().find(|(key, _)| key == name.as_bytes())?;
        Some(u64::from_be_bytes(value[..].try_into().ok()?))
    };
    let mut database = Database {
        index: number("consistent_index").unwrap_or(0),
        term: number("term").unwrap_or(0),
        ..Database::default()
    };
    let facts = &mut database.facts;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    for (_, value) in members {
        facts.extend(serde_json::from_slice::<StoredMember>(value).ok()?.facts());
    }
    for (_, value) in leases {
        let Lease { id, ttl } = Lease::decode(&value[..]).ok()?;
        facts.insert(Fact::Lease(id), format!("granted for {ttl} s"));
    }
    for (key, _) in alarms {
        let alarm = AlarmMember::decode(&key[..]).ok()?;
        facts.insert(Fact::alarm(alarm), "raised".to_owned());
    }
    if auth.iter().any(|(key, value)| key == b"authEnabled" && value == &[1]) {
        facts.insert(Fact::Authentication, "enabled".to_owned());
    }
    for (name, value) in users {
        let roles = User::decode(&value[..]).ok()?.roles;
        facts.insert(Fact::User(text(name)), format!("with the roles {roles:?}"));
    }
    for (name, value) in roles {
        let permissions = Role::decode(&value[..]).ok()?.permissions;
        let mut ranges: Vec<String> = permissions.iter().map(describe).collect();
        ranges.sort();
        facts.insert(Fact::Role(text(name)), format!("with [{}]", ranges.join(", ")));
    }
    Some(database)
}

fn describe(permission: &authpb::Permission) -> String {
    let key = permission.key.escape_ascii();
    format!(
        "{} {key}..{}",
        permission.perm_type().as_str_name(),
        permission.range_end.escape_ascii()
    )
}
