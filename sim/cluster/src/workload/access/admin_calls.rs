//! Every call that only root may make, where possible in a form that changes nothing.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::auth_client::AuthClient as Auth;
use mettle_api::etcdserverpb::cluster_client::ClusterClient as Cluster;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient as Maintenance;
use tonic::Status;

use super::actor::{Actor, call};
use crate::client::accounts::{ROOT, password};

pub(super) const COUNT: u8 = 28;

/// Why such a call fails once it is authorized.
const FUTILE: [&str; 11] = [
    "role name not found",
    "member not found",
    "future revision",
    "invalid auth management",
    "URLs are invalid",
    "not leader",
    "bad leader transferee",
    "version format",
    "exceeds 72 bytes",
    "role name is empty",
    "not granted to the user",
];

/// Like `call!`, but returns the method's name, and drops the response.
macro_rules! named {
    ($actor:expr, $client:ident.$method:ident, $request:expr) => {
        (stringify!($method), call!($actor, $client.$method, $request).map(drop))
    };
}
pub(super) use named;

/// Counts the errors that come only after authorization as success.
pub(super) fn authorized(result: Result<(), Status>, later: &[&str]) -> Result<(), Status> {
    result.or_else(|status| {
        later.iter().any(|it| status.message().ends_with(it)).then_some(()).ok_or(status)
    })
}

/// Returns whether a call would disturb other clients if it were allowed.
pub(super) fn has_effect(number: u8) -> bool {
    matches!(number, 7 | 11 | 24..)
}

impl Actor {
    /// Makes call `number`. Returns its name, and success if it was authorized.
    pub(super) async fn administer(&self, number: u8) -> (&'static str, Result<(), Status>) {
        // The user exists, because "user name not found" is also how a deleted caller is denied.
        let (name, role) = (ROOT.to_owned(), "absent".to_owned());
        macro_rules! send {
            ($client:ident.$method:ident, $request:ident $(, $field:ident: $value:expr)*) => {{
                #[allow(clippy::needless_update, reason = "some requests have no other field")]
                let request = pb::$request { $($field: $value,)* ..Default::default() };
                named!(self, $client.$method, request)
            }};
        }
        let (what, result) = match number {
            0 => send!(Maintenance.hash, HashRequest),
            1 => send!(Maintenance.hash_kv, HashKvRequest),
            2 => send!(KvClient.compact, CompactionRequest, revision: i64::MAX),
            3 => send!(Cluster.member_remove, MemberRemoveRequest, id: 1),
            4 => send!(Auth.user_grant_role, AuthUserGrantRoleRequest, user: name, role: role),
            5 => send!(Auth.user_get, AuthUserGetRequest, name: name),
            6 => send!(Auth.user_list, AuthUserListRequest),
            7 => send!(Auth.user_delete, AuthUserDeleteRequest, name: name),
            8 => send!(Auth.role_get, AuthRoleGetRequest, role: role),
            9 => send!(Auth.role_list, AuthRoleListRequest),
            10 => send!(Auth.role_delete, AuthRoleDeleteRequest, role: role),
            11 => {
                send!(Auth.user_change_password, AuthUserChangePasswordRequest, name: name, password: password(0))
            }
            12 => send!(Cluster.member_add, MemberAddRequest),
            13 => send!(Cluster.member_update, MemberUpdateRequest, id: 1),
            14 => send!(Cluster.member_promote, MemberPromoteRequest, id: 1),
            15 | 16 => send!(Maintenance.alarm, AlarmRequest, action: i32::from(number - 14)),
            17 => send!(Maintenance.move_leader, MoveLeaderRequest, target_id: 1),
            18 => send!(Maintenance.downgrade, DowngradeRequest),
            19 => send!(Auth.user_add, AuthUserAddRequest, name: name, password: "p".repeat(73)),
            20 => send!(Auth.role_add, AuthRoleAddRequest),
            21 => send!(Auth.user_revoke_role, AuthUserRevokeRoleRequest, name: name, role: role),
            22 => {
                send!(Auth.role_grant_permission, AuthRoleGrantPermissionRequest, perm: Some(<_>::default()))
            }
            23 => send!(Auth.role_revoke_permission, AuthRoleRevokePermissionRequest, role: role),
            24 => send!(Maintenance.defragment, DefragmentRequest),
            // The gateway may report the error of a stream only in its body.
            25 => (
                "snapshot",
                call!(self, Maintenance.snapshot, pb::SnapshotRequest {}, channel).map(drop),
            ),
            26 => send!(Auth.auth_enable, AuthEnableRequest),
            _ => send!(Auth.auth_disable, AuthDisableRequest),
        };
        (what, authorized(result, &FUTILE))
    }
}
