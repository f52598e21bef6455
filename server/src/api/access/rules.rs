//! The permission that each RPC needs. [`Call`] is generated from the protos, so a missing rule is a compile error.
//!
//! # Source
//! etcd 3.7: `v3_server.go`, `apply/auth.go`, and `v3rpc/{auth,maintenance,watch}.go`.

use bytes::Bytes;
use mettle_api::Call;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_api::etcdserverpb::{self as pb, request_op};
use mettle_api::v3electionpb::{ProclaimRequest, ResignRequest};
use mettle_core::auth::Access;
use mettle_core::command::{AuthError, KeyRange};
use mettle_core::node::Handle;

use crate::api::Refusal;
use crate::api::concurrency::queue_range;
use crate::api::response::read;
use crate::planted;

/// What a caller needs in order to be authorized.
pub(super) enum Rule<'a> {
    /// No credentials are needed, and invalid ones are ignored.
    Open,
    AnyUser,
    Admin,
    /// The named user, or an admin.
    User(&'a str),
    /// A user with the named role, or an admin.
    Role(&'a str),
    Read(&'a [u8], &'a [u8]),
    /// Write permission on a key range, and also read permission if the `bool` (`prev_kv`) is true.
    Write(&'a [u8], &'a [u8], bool),
    Txn(&'a pb::TxnRequest),
    /// Read permission on the queue of a lock or an election.
    Queue(&'a Bytes),
    /// Write permission on every key of a lease.
    Renew(i64),
    /// Read permission on every key of every lease.
    AllLeases,
}

/// Returns the rule for a request. A write is checked in full, with the keys of its lease, when it is applied.
pub(super) fn of(call: Call<'_>) -> Rule<'_> {
    if planted!("maintenance_is_open") && matches!(call, Call::Hash(_) | Call::HashKv(_)) {
        return Rule::Open;
    }
    match call {
        Call::Range(request) | Call::RangeStream(request) => {
            Rule::Read(&request.key, &request.range_end)
        }
        Call::Put(request) => Rule::Write(&request.key, &[], request.prev_kv),
        Call::DeleteRange(request) => {
            Rule::Write(&request.key, &request.range_end, request.prev_kv)
        }
        Call::Txn(request) => Rule::Txn(request),
        Call::Watch(request) => watch(request),
        Call::LeaseKeepAlive(request) => Rule::Renew(request.id),
        Call::LeaseLeases(_) => Rule::AllLeases,
        Call::Lock(request) => Rule::Queue(&request.name),
        Call::Campaign(request) => Rule::Queue(&request.name),
        Call::Leader(request) | Call::Observe(request) => Rule::Queue(&request.name),
        Call::Unlock(request) => Rule::Write(&request.key, &[], false),
        Call::Proclaim(ProclaimRequest { leader, .. }) | Call::Resign(ResignRequest { leader }) => {
            leader.as_ref().map_or(Rule::AnyUser, |leader| Rule::Write(&leader.key, &[], true))
        }
        Call::UserGet(request) => Rule::User(&request.name),
        Call::RoleGet(request) => Rule::Role(&request.role),
        Call::Authenticate(_) | Call::AuthStatus(_) => Rule::Open,
        Call::Alarm(request) if request.action == i32::from(AlarmAction::Get) => Rule::AnyUser,
        // `LeaseTimeToLive` also checks the keys that it returns.
        Call::LeaseTimeToLive(_)
        | Call::LeaseGrant(_)
        | Call::LeaseRevoke(_)
        | Call::MemberList(_)
        | Call::Status(_) => Rule::AnyUser,
        Call::Compact(_)
        | Call::MemberAdd(_)
        | Call::MemberRemove(_)
        | Call::MemberUpdate(_)
        | Call::MemberPromote(_)
        | Call::Alarm(_)
        | Call::Defragment(_)
        | Call::Hash(_)
        | Call::HashKv(_)
        | Call::Snapshot(_)
        | Call::MoveLeader(_)
        | Call::Downgrade(_)
        | Call::AuthEnable(_)
        | Call::AuthDisable(_)
        | Call::UserAdd(_)
        | Call::UserList(_)
        | Call::UserDelete(_)
        | Call::UserChangePassword(_)
        | Call::UserGrantRole(_)
        | Call::UserRevokeRole(_)
        | Call::RoleAdd(_)
        | Call::RoleList(_)
        | Call::RoleDelete(_)
        | Call::RoleGrantPermission(_)
        | Call::RoleRevokePermission(_) => Rule::Admin,
    }
}

/// Checks a caller whose only credential is a certificate without a common name. As in etcd, it is authenticated but
/// has no permissions, which `etcdctl endpoint health` relies on.
pub(super) fn check_nameless(call: Call<'_>) -> Result<(), AuthError> {
    // A command cannot record such a caller.
    let is_command = matches!(call, Call::LeaseGrant(_) | Call::LeaseRevoke(_));
    match of(call) {
        Rule::AnyUser if !is_command => Ok(()),
        Rule::Admin | Rule::User(_) | Rule::Role(_) => Err(AuthError::UserEmpty),
        _ => Err(AuthError::Denied),
    }
}

fn watch(request: &pb::WatchRequest) -> Rule<'_> {
    let Some(RequestUnion::CreateRequest(create)) = &request.request_union else {
        return Rule::Open;
    };
    let key: &[u8] = if create.key.is_empty() { b"\0" } else { &create.key };
    if planted!("open_watch_checked_as_one_key") && create.range_end == b"\0"[..] {
        return Rule::Read(key, &[]);
    }
    Rule::Read(key, &create.range_end)
}

/// Returns whether a member serves the request without a quorum, and so must also deny it without one.
pub(super) fn is_local(call: Call<'_>) -> bool {
    match call {
        Call::Range(request) | Call::RangeStream(request) => request.serializable,
        Call::MemberList(request) => !request.linearizable,
        Call::Status(_)
        | Call::Defragment(_)
        | Call::Hash(_)
        | Call::HashKv(_)
        | Call::LeaseLeases(_) => true,
        _ => false,
    }
}

/// Returns whether an arbiter serves the request: only what an operator needs to monitor it.
pub(super) fn is_served_by_arbiters(call: Call<'_>) -> bool {
    matches!(
        call,
        Call::Status(_) | Call::MemberList(_) | Call::Authenticate(_) | Call::AuthStatus(_)
    )
}

impl Rule<'_> {
    pub(super) fn is_open(&self) -> bool {
        matches!(self, Rule::Open)
    }

    pub(super) async fn check(&self, node: &Handle, access: Access<'_>) -> Result<(), Refusal> {
        Ok(match *self {
            Rule::Open => Ok(()),
            Rule::AnyUser => access.any_user(),
            Rule::Admin => access.admin(),
            Rule::User(name) => access.user(name),
            Rule::Role(name) => access.role(name),
            Rule::Read(key, range_end) => access.read(key, range_end),
            Rule::Write(key, range_end, prev_kv) => access.write(key, range_end, prev_kv),
            Rule::Txn(request) => txn(access, request),
            Rule::Queue(name) => {
                let KeyRange { key, range_end } = queue_range(name);
                access.read(&key, &range_end)
            }
            Rule::Renew(_) | Rule::AllLeases if access.admin().is_ok() => Ok(()),
            Rule::Renew(id) => {
                access.any_user()?;
                access.write_all(&read(node, move |store| store.lease_keys(id).map(Ok)).await?)
            }
            Rule::AllLeases => {
                access.any_user()?;
                access.read_all(&read(node, |store| store.leased_keys().map(Ok)).await?)
            }
        }?)
    }
}

/// Checks the permissions for both branches of a transaction, including nested transactions.
fn txn(access: Access<'_>, request: &pb::TxnRequest) -> Result<(), AuthError> {
    use request_op::Request::{RequestDeleteRange, RequestPut, RequestRange, RequestTxn};
    for compare in &request.compare {
        access.read(&compare.key, &compare.range_end)?;
    }
    let mut ops =
        request.success.iter().chain(&request.failure).filter_map(|op| op.request.as_ref());
    ops.try_for_each(|op| {
        if planted!("nested_txn_unchecked") && matches!(op, RequestTxn(_)) {
            return Ok(());
        }
        match op {
            RequestRange(range) => access.read(&range.key, &range.range_end),
            RequestPut(put) => access.write(&put.key, &[], put.prev_kv),
            RequestDeleteRange(it) => access.write(&it.key, &it.range_end, it.prev_kv),
            RequestTxn(nested) => txn(access, nested),
        }
    })
}
