//! Decodes an entry of etcd's log: its request, and what that does to the database besides the keys.
//!
//! # Source
//! etcd's `raft_internal.proto`, `applyConfChange` and `ValidateConfigurationChange`.

use bytes::Bytes;
use mettle_api::etcdserverpb::alarm_request::AlarmAction;
use mettle_api::etcdserverpb::{AlarmMember, AlarmRequest, AlarmType};
use prost::Message;
use serde::Deserialize;

use crate::stored_log::{Change, Content, Effect, Fact, Guard, Write};

/// etcd refuses a longer TTL.
const TTL_MAX: i64 = 9_000_000_000;

#[derive(Message)]
struct InternalRequest {
    #[prost(oneof = "Write", tags = "4, 5, 6, 7, 8, 9")]
    write: Option<Write>,
    #[prost(message, tag = "10")]
    alarm: Option<AlarmRequest>,
    #[prost(message, tag = "100")]
    header: Option<Header>,
    #[prost(
        oneof = "AuthChange",
        tags = "1000, 1011, 1100, 1101, 1104, 1105, 1200, 1201, 1203, 1204"
    )]
    auth: Option<AuthChange>,
}

#[derive(Message)]
struct Header {
    #[prost(string, tag = "2")]
    user: String,
}

/// The first field of a request about a user or a role.
#[derive(Clone, PartialEq, Message)]
struct Named {
    #[prost(string, tag = "1")]
    name: String,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum AuthChange {
    #[prost(message, tag = "1000")]
    Enable(Named),
    #[prost(message, tag = "1011")]
    Disable(Named),
    #[prost(message, tag = "1100")]
    AddUser(Named),
    #[prost(message, tag = "1101")]
    DeleteUser(Named),
    #[prost(message, tag = "1104")]
    GrantRole(Named),
    #[prost(message, tag = "1105")]
    RevokeRole(Named),
    #[prost(message, tag = "1200")]
    AddRole(Named),
    #[prost(message, tag = "1201")]
    DeleteRole(Named),
    #[prost(message, tag = "1203")]
    GrantPermission(Named),
    #[prost(message, tag = "1204")]
    RevokePermission(Named),
}

#[derive(Message)]
struct ConfChange {
    #[prost(uint64, tag = "2")]
    kind: u64,
    #[prost(uint64, tag = "3")]
    member: u64,
    #[prost(bytes = "bytes", tag = "4")]
    context: Bytes,
}

const ADD_VOTER: u64 = 0;
const REMOVE: u64 = 1;
const UPDATE: u64 = 2;

/// A member, as the database and the context of a membership change hold it.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct StoredMember {
    id: u64,
    #[serde(rename = "peerURLs")]
    peer_urls: Option<Vec<String>>,
    is_learner: bool,
    is_promote: bool,
}

impl StoredMember {
    pub(super) fn facts(self) -> [(Fact, String); 2] {
        let role = if self.is_learner { "as a learner" } else { "as a voter" };
        let urls = self.peer_urls.unwrap_or_default().join(",");
        [(Fact::Member(self.id), role.to_owned()), (Fact::PeerUrls(self.id), format!("as {urls}"))]
    }
}

/// Returns `None` for an entry that has no request of etcd's v3 API.
pub(super) fn decode(entry_type: u64, term: u64, data: Bytes) -> Option<(Content, Vec<Effect>)> {
    const NORMAL: u64 = 0;
    if entry_type != NORMAL {
        return Some(membership(&ConfChange::decode(data).ok()?, term));
    }
    let request = InternalRequest::decode(data).ok()?;
    let is_root = request.header.is_some_and(|header| header.user == "root");
    let mut effects = Vec::from_iter(request.write.as_ref().and_then(of_lease));
    effects.extend(request.alarm.as_ref().and_then(of_alarm));
    effects.extend(request.auth.map(|change| of_auth(change, is_root)));
    Some((request.write.map_or(Content::Other, Content::Write), effects))
}

fn membership(change: &ConfChange, term: u64) -> (Content, Vec<Effect>) {
    let id = change.member;
    let member: StoredMember = serde_json::from_slice(&change.context).unwrap_or_default();
    let is_promotion = member.is_promote;
    let [(role_fact, role), (urls_fact, urls)] = StoredMember { id, ..member }.facts();
    // A refused promotion or removal finds its result in place already. The founders are listed in term 1.
    let addition = if term == 1 { Guard::None } else { Guard::Membership };
    let effects = match change.kind {
        REMOVE => {
            vec![(role_fact, Change::Delete, Guard::None), (urls_fact, Change::Delete, Guard::None)]
        }
        UPDATE => vec![(urls_fact, Change::Update(Some(urls)), Guard::Membership)],
        _ if is_promotion => vec![(role_fact, Change::Update(Some(role)), Guard::None)],
        _ => vec![
            (role_fact, Change::Create(Some(role)), addition),
            (urls_fact, Change::Create(Some(urls)), addition),
        ],
    };
    let content = match change.kind {
        ADD_VOTER => Content::Voter(id),
        REMOVE => Content::Removal(id),
        _ => Content::Other,
    };
    (
        content,
        effects.into_iter().map(|(fact, change, guard)| Effect { fact, change, guard }).collect(),
    )
}

fn of_lease(write: &Write) -> Option<Effect> {
    // etcd raises a short TTL to its minimum.
    let (id, change) = match write {
        Write::Grant(grant) if grant.ttl <= TTL_MAX => (grant.id, Change::Create(None)),
        Write::Revoke(revoke) => (revoke.id, Change::Delete),
        _ => return None,
    };
    Some(Effect { fact: Fact::Lease(id), change, guard: Guard::AlarmOrPermission })
}

fn of_alarm(request: &AlarmRequest) -> Option<Effect> {
    let change = match request.action() {
        AlarmAction::Activate => Change::Create(None),
        AlarmAction::Deactivate => Change::Delete,
        AlarmAction::Get => return None,
    };
    let guard = if request.alarm() == AlarmType::None { Guard::Other } else { Guard::None };
    let fact = Fact::alarm(AlarmMember { member_id: request.member_id, alarm: request.alarm });
    Some(Effect { fact, change, guard })
}

fn of_auth(change: AuthChange, is_root: bool) -> Effect {
    let admin = if is_root { Guard::None } else { Guard::Permission };
    let guard_of = |named: &Named| match &*named.name {
        "" | "root" => Guard::Other,
        _ => admin,
    };
    let (guard, fact, change) = match change {
        AuthChange::Enable(_) => (Guard::Other, Fact::Authentication, Change::Create(None)),
        AuthChange::Disable(_) => (admin, Fact::Authentication, Change::Delete),
        AuthChange::AddUser(user) => (guard_of(&user), Fact::User(user.name), Change::Create(None)),
        AuthChange::DeleteUser(user) => (guard_of(&user), Fact::User(user.name), Change::Delete),
        AuthChange::GrantRole(user) | AuthChange::RevokeRole(user) => {
            (Guard::Other, Fact::User(user.name), Change::Update(None))
        }
        AuthChange::AddRole(role) => (guard_of(&role), Fact::Role(role.name), Change::Create(None)),
        AuthChange::DeleteRole(role) => (guard_of(&role), Fact::Role(role.name), Change::Delete),
        AuthChange::GrantPermission(role) | AuthChange::RevokePermission(role) => {
            (Guard::Other, Fact::Role(role.name), Change::Update(None))
        }
    };
    Effect { fact, change, guard }
}
