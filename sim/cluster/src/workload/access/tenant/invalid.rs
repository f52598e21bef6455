//! Changes that even root must be refused, and names and passwords at their limits.

use mettle_api::authpb::Permission;
use mettle_api::etcdserverpb::{self as pb, auth_client::AuthClient};
use tonic::Status;

use super::Tenant;
use super::edits::compare;
use super::logins::NO_PASSWORD;
use super::policy::{INVALID, NO_USER};
use crate::client::accounts::ROOT;
use crate::target::limits::AUTH_NAME_BYTES_MAX;
use crate::workload::access::actor::call;

impl Tenant {
    pub(super) async fn invalid_edit(&self, number: u8) -> Result<(), Status> {
        const TOO_LARGE: &str = "etcdserver: request is too large";
        let root = self.actor.root();
        macro_rules! refuse {
            ($method:ident, $request:expr, $error:expr) => {{
                let result = call!(root, AuthClient.$method, $request).map(drop);
                compare(&root, concat!("an invalid ", stringify!($method)), &Err($error), result)
            }};
        }
        let user = |name| pb::AuthUserAddRequest { name, ..Default::default() };
        let role = |name| pb::AuthRoleAddRequest { name };
        let grant = |perm| pb::AuthRoleGrantPermissionRequest { name: self.role_name(0), perm };
        let set = |bytes| pb::AuthUserChangePasswordRequest {
            name: "absent".into(),
            password: "p".repeat(bytes),
            hashed_password: "not base64".into(),
        };
        let (long, name) = ("n".repeat(AUTH_NAME_BYTES_MAX + 1), ROOT.to_owned());
        match number % 12 {
            0 => refuse!(user_add, user(String::new()), "etcdserver: user name is empty"),
            1 => refuse!(role_add, role(String::new()), "etcdserver: role name is empty"),
            2 => refuse!(user_add, user(long), TOO_LARGE),
            3 => refuse!(role_add, role(long), TOO_LARGE),
            4 => refuse!(role_grant_permission, grant(None), "etcdserver: permission not given"),
            5 => refuse!(role_grant_permission, grant(Some(Permission::default())), INVALID),
            6 => refuse!(user_change_password, set(0), NO_PASSWORD),
            7 => refuse!(user_change_password, set(72), NO_USER),
            8 => refuse!(user_change_password, set(73), "bcrypt: password length exceeds 72 bytes"),
            _ if root.may_disable => Ok(()),
            9 => refuse!(user_delete, pb::AuthUserDeleteRequest { name }, INVALID),
            10 => refuse!(role_delete, pb::AuthRoleDeleteRequest { role: name }, INVALID),
            _ => {
                let request = pb::AuthUserRevokeRoleRequest { name, role: ROOT.into() };
                refuse!(user_revoke_role, request, INVALID)
            }
        }
    }
}
