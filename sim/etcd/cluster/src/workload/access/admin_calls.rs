//! Every call that only root may make, where possible in a form that changes nothing.

use mettle_api::etcdserverpb as pb;
use tonic::Status;

use super::actor::Actor;
use crate::client::Client;
use crate::client::accounts::{ROOT, add_user, password, set_password};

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
            ( $request:ident $(, $field:ident: $value:expr)*) => {{
                #[allow(clippy::needless_update, reason = "some requests have no other field")]
                let request = pb::$request { $($field: $value,)* ..Default::default() };
                self.try_call(request).await
            }};
        }
        let (what, result) = match number {
            0 => send!(HashRequest),
            1 => send!(HashKvRequest),
            2 => send!(CompactionRequest, revision: i64::MAX),
            3 => send!(MemberRemoveRequest, id: 1),
            4 => send!(AuthUserGrantRoleRequest, user: name, role: role),
            5 => send!(AuthUserGetRequest, name: name),
            6 => send!(AuthUserListRequest),
            7 => send!(AuthUserDeleteRequest, name: name),
            8 => send!(AuthRoleGetRequest, role: role),
            9 => send!(AuthRoleListRequest),
            10 => send!(AuthRoleDeleteRequest, role: role),
            11 => self.try_call(set_password(name, password(0))).await,
            12 => send!(MemberAddRequest),
            13 => send!(MemberUpdateRequest, id: 1),
            14 => send!(MemberPromoteRequest, id: 1),
            15 | 16 => send!(AlarmRequest, action: i32::from(number - 14)),
            17 => send!(MoveLeaderRequest, target_id: 1),
            18 => send!(DowngradeRequest),
            19 => self.try_call(add_user(name, "p".repeat(73))).await,
            20 => send!(AuthRoleAddRequest),
            21 => send!(AuthUserRevokeRoleRequest, name: name, role: role),
            22 => {
                send!(AuthRoleGrantPermissionRequest, perm: Some(<_>::default()))
            }
            23 => send!(AuthRoleRevokePermissionRequest, role: role),
            24 => send!(DefragmentRequest),
            // The gateway may report the error of a stream only in its body.
            25 => (
                "snapshot",
                self.call_over(Client::channel, pb::SnapshotRequest {}).await.map(drop),
            ),
            26 => send!(AuthEnableRequest),
            _ => send!(AuthDisableRequest),
        };
        (what, authorized(result, &FUTILE))
    }
}
