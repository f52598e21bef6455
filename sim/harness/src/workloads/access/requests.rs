//! The requests that users send in the auth workload, and the permissions that etcd documents for each.

use futures_util::{StreamExt as _, stream};
use mettle_api::etcdserverpb::auth_client::AuthClient;
use mettle_api::etcdserverpb::cluster_client::ClusterClient;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use mettle_api::etcdserverpb::request_op::Request::{
    RequestDeleteRange, RequestPut, RequestRange, RequestTxn,
};
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_api::etcdserverpb::{self as pb};
use mettle_checker::access::Need::{self, Admin, Read, Write};
use tonic::Status;

use super::actor::{Actor, ROOT, call, password};
use super::{SLOTS, key, slot_end};

/// A request. Its numbers identify key ranges (slots). `leased` is the slot of a key that root attached to its lease.
#[derive(Clone, Copy, Debug)]
pub(super) enum Request {
    Range {
        from: u8,
        to: u8,
        serializable: bool,
    },
    Put {
        slot: u8,
        prev_kv: bool,
    },
    DeleteRange {
        slot: u8,
        prev_kv: bool,
    },
    /// The comparison always holds, so the branch with the nested transaction never runs.
    Txn {
        compare: u8,
        write: u8,
        deletes: bool,
        nested_read: u8,
    },
    Watch {
        from: u8,
        to: u8,
    },
    PutWithLease {
        slot: u8,
        leased: u8,
    },
    LeaseRevoke {
        leased: u8,
    },
    LeaseKeepAlive {
        leased: u8,
    },
    LeaseKeys {
        leased: u8,
    },
    /// Reads the member list, which needs a login but no permission.
    MemberList {
        linearizable: bool,
    },
    Admin(AdminCall),
}

/// A call that only root may make, and that changes nothing.
#[derive(Clone, Copy, Debug)]
pub(super) enum AdminCall {
    Hash,
    UserGet,
    UserList,
    UserDelete,
    RoleGet,
    RoleList,
    RoleDelete,
    HashKv,
    Compact,
    MemberRemove,
    GrantRole,
    ChangePassword,
}

impl Request {
    pub(super) fn draw(actor: &mut Actor) -> Request {
        use AdminCall::{
            ChangePassword, Compact, GrantRole, Hash, HashKv, MemberRemove, RoleDelete, RoleGet,
            RoleList, UserDelete, UserGet, UserList,
        };
        let [slot, other, leased] = [(); 3].map(|()| actor.below(SLOTS));
        let (from, to, flag) = (slot.min(other), slot.max(other), actor.below(2) == 0);
        let calls = [
            Hash,
            HashKv,
            UserGet,
            UserList,
            UserDelete,
            RoleGet,
            RoleList,
            RoleDelete,
            Compact,
            MemberRemove,
            GrantRole,
            ChangePassword,
        ];
        match actor.below(15) {
            0 | 1 => Request::Range { from, to, serializable: flag },
            2 | 3 => Request::Put { slot, prev_kv: flag },
            4 => Request::DeleteRange { slot, prev_kv: flag },
            5 | 11 => {
                Request::Txn { compare: slot, write: other, deletes: flag, nested_read: leased }
            }
            6 => Request::Watch { from, to },
            7 => Request::PutWithLease { slot, leased },
            8 => Request::LeaseRevoke { leased },
            9 => Request::LeaseKeepAlive { leased },
            10 => Request::LeaseKeys { leased },
            12 => Request::MemberList { linearizable: flag },
            _ => Request::Admin(calls[usize::from(actor.below(calls.len() as u8))]),
        }
    }

    pub(super) fn needs(self) -> Vec<Need> {
        match self {
            Request::Range { from, to, .. } | Request::Watch { from, to } => {
                (from..=to).map(Read).collect()
            }
            Request::Put { slot, prev_kv } | Request::DeleteRange { slot, prev_kv } => {
                [Write(slot)].into_iter().chain(prev_kv.then_some(Read(slot))).collect()
            }
            Request::Txn { compare, write, nested_read, .. } => {
                vec![Read(compare), Write(write), Read(nested_read)]
            }
            Request::PutWithLease { slot, leased } => vec![Write(slot), Write(leased)],
            Request::LeaseRevoke { leased } | Request::LeaseKeepAlive { leased } => {
                vec![Write(leased)]
            }
            Request::LeaseKeys { leased } => vec![Read(leased)],
            Request::MemberList { .. } => Vec::new(),
            Request::Admin(_) => vec![Admin],
        }
    }

    /// Returns whether a member may authorize the request from its local state, which can be stale.
    pub(super) fn is_local(self) -> bool {
        match self {
            Request::Range { serializable, .. } => serializable,
            Request::MemberList { linearizable } => !linearizable,
            Request::Watch { .. }
            | Request::Admin(_)
            | Request::LeaseKeepAlive { .. }
            | Request::LeaseKeys { .. } => true,
            _ => false,
        }
    }

    /// Grants the request's lease as `root` and attaches a fresh key. Returns the lease id, or 0 if none is needed.
    pub(super) async fn prepare(self, root: &mut Actor) -> Result<i64, Status> {
        let (Request::PutWithLease { leased, .. }
        | Request::LeaseRevoke { leased }
        | Request::LeaseKeepAlive { leased }
        | Request::LeaseKeys { leased }) = self
        else {
            return Ok(0);
        };
        root.ensure_token().await?;
        let grant = pb::LeaseGrantRequest { ttl: 3600, id: 0 };
        let lease = call!(root, LeaseClient.lease_grant, grant)?.into_inner().id;
        let put = pb::PutRequest {
            key: key(leased, &format!("/z{lease:x}")),
            lease,
            ..Default::default()
        };
        call!(root, KvClient.put, put).map(|_| lease)
    }

    pub(super) async fn clean_up(root: &mut Actor, id: i64) {
        if id != 0 {
            let _ = call!(root, LeaseClient.lease_revoke, pb::LeaseRevokeRequest { id });
        }
    }

    pub(super) async fn send(self, actor: &mut Actor, lease: i64) -> Result<(), Status> {
        let put = |slot, prev_kv| pb::PutRequest {
            key: key(slot, "/k"),
            prev_kv,
            lease,
            ..Default::default()
        };
        let ops = |request| vec![pb::RequestOp { request: Some(request) }];
        match self {
            Request::Range { from, to, serializable } => {
                call!(actor, KvClient.range, range(from, to, serializable)).map(drop)
            }
            Request::Put { slot, prev_kv } => {
                call!(actor, KvClient.put, put(slot, prev_kv)).map(drop)
            }
            Request::PutWithLease { slot, .. } => {
                call!(actor, KvClient.put, put(slot, false)).map(drop)
            }
            Request::DeleteRange { slot, prev_kv } => {
                call!(actor, KvClient.delete_range, delete(slot, prev_kv)).map(drop)
            }
            Request::Txn { compare, write, deletes, nested_read } => {
                let success = ops(RequestRange(range(nested_read, nested_read, false)));
                let request = pb::TxnRequest {
                    compare: vec![pb::Compare {
                        key: key(compare, "/absent"),
                        ..Default::default()
                    }],
                    success: ops(if deletes {
                        RequestDeleteRange(delete(write, false))
                    } else {
                        RequestPut(put(write, false))
                    }),
                    failure: ops(RequestTxn(pb::TxnRequest { success, ..Default::default() })),
                };
                call!(actor, KvClient.txn, request).map(drop)
            }
            Request::Watch { from, to } => {
                let result = watch(actor, from, to).await;
                actor.note("watch", result)
            }
            Request::LeaseRevoke { .. } => {
                call!(actor, LeaseClient.lease_revoke, pb::LeaseRevokeRequest { id: lease })
                    .map(drop)
            }
            Request::LeaseKeepAlive { .. } => {
                let result = keep_alive(actor, lease).await;
                actor.note("lease_keep_alive", result)
            }
            Request::LeaseKeys { .. } => {
                let request = pb::LeaseTimeToLiveRequest { id: lease, keys: true };
                let keys = call!(actor, LeaseClient.lease_time_to_live, request)?.into_inner().keys;
                if keys.is_empty() {
                    Err(Status::not_found("the lease has no keys"))
                } else {
                    Ok(())
                }
            }
            Request::MemberList { linearizable } => {
                let request = pb::MemberListRequest { linearizable };
                call!(actor, ClusterClient.member_list, request).map(drop)
            }
            Request::Admin(call) => call.send(actor).await,
        }
    }
}

fn range(from: u8, to: u8, serializable: bool) -> pb::RangeRequest {
    let (key, range_end) = (key(from, ""), slot_end(to));
    pb::RangeRequest { key, range_end, count_only: true, serializable, ..Default::default() }
}

fn delete(slot: u8, prev_kv: bool) -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest { key: key(slot, "/k"), range_end: key(slot, "/l"), prev_kv }
}

async fn watch(actor: &Actor, from: u8, to: u8) -> Result<(), Status> {
    let create = pb::WatchCreateRequest {
        key: key(from, ""),
        range_end: slot_end(to),
        ..Default::default()
    };
    let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = actor.request(stream::iter([create]).chain(stream::pending()));
    let mut responses = WatchClient::new(actor.channel()).watch(requests).await?.into_inner();
    let response = actor.client.first(&mut responses, actor.run.plan.traffic.deadline_ns).await?;
    if response.canceled { Err(Status::aborted(response.cancel_reason)) } else { Ok(()) }
}

async fn keep_alive(actor: &Actor, id: i64) -> Result<(), Status> {
    let requests =
        actor.request(stream::iter([pb::LeaseKeepAliveRequest { id }]).chain(stream::pending()));
    let mut responses =
        LeaseClient::new(actor.channel()).lease_keep_alive(requests).await?.into_inner();
    let response = actor.client.first(&mut responses, actor.run.plan.traffic.deadline_ns).await?;
    if response.ttl > 0 { Ok(()) } else { Err(Status::not_found("the lease has ended")) }
}

impl AdminCall {
    async fn send(self, actor: &mut Actor) -> Result<(), Status> {
        // The user exists, because "user name not found" is also how a deleted caller is denied.
        let (name, role) = (ROOT.to_owned(), "absent".to_owned());
        match self {
            AdminCall::Hash => call!(actor, MaintenanceClient.hash, pb::HashRequest {}).map(drop),
            AdminCall::HashKv => {
                call!(actor, MaintenanceClient.hash_kv, pb::HashKvRequest::default()).map(drop)
            }
            AdminCall::Compact => {
                let request = pb::CompactionRequest { revision: i64::MAX, physical: false };
                call!(actor, KvClient.compact, request).map(drop)
            }
            AdminCall::MemberRemove => {
                call!(actor, ClusterClient.member_remove, pb::MemberRemoveRequest { id: 1 })
                    .map(drop)
            }
            AdminCall::GrantRole => {
                let request = pb::AuthUserGrantRoleRequest { user: name, role };
                call!(actor, AuthClient.user_grant_role, request).map(drop)
            }
            AdminCall::ChangePassword => {
                let request = pb::AuthUserChangePasswordRequest {
                    name,
                    password: password(0),
                    ..Default::default()
                };
                call!(actor, AuthClient.user_change_password, request).map(drop)
            }
            AdminCall::UserGet => {
                call!(actor, AuthClient.user_get, pb::AuthUserGetRequest { name }).map(drop)
            }
            AdminCall::UserList => {
                call!(actor, AuthClient.user_list, pb::AuthUserListRequest {}).map(drop)
            }
            AdminCall::UserDelete => {
                call!(actor, AuthClient.user_delete, pb::AuthUserDeleteRequest { name }).map(drop)
            }
            AdminCall::RoleGet => {
                call!(actor, AuthClient.role_get, pb::AuthRoleGetRequest { role }).map(drop)
            }
            AdminCall::RoleList => {
                call!(actor, AuthClient.role_list, pb::AuthRoleListRequest {}).map(drop)
            }
            AdminCall::RoleDelete => {
                call!(actor, AuthClient.role_delete, pb::AuthRoleDeleteRequest { role }).map(drop)
            }
        }
    }
}
