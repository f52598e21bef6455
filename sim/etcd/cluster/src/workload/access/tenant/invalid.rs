//! Changes that even root must be refused, and names and passwords at their limits.

use mettle_api::authpb::Permission;
use mettle_api::etcdserverpb as pb;
use mettle_observe::spec::limits::AUTH_NAME_BYTES_MAX;
use tonic::Status;

use super::Tenant;
use super::edits::compare;
use super::logins::NO_PASSWORD;
use super::policy::{INVALID, NO_USER};
use crate::client::accounts::{ROOT, add_user};

impl Tenant {
    pub(super) async fn invalid_edit(&self, number: u8) -> Result<(), Status> {
        const TOO_LARGE: &str = "etcdserver: request is too large";
        let root = self.actor.root();
        let user = |name| add_user(name, String::new());
        let role = |name| pb::AuthRoleAddRequest { name };
        let grant = |perm| pb::AuthRoleGrantPermissionRequest { name: self.role_name(0), perm };
        let set = |bytes| pb::AuthUserChangePasswordRequest {
            name: "absent".into(),
            password: "p".repeat(bytes),
            hashed_password: "not base64".into(),
        };
        let (long, name) = ("n".repeat(AUTH_NAME_BYTES_MAX + 1), ROOT.to_owned());
        let ((method, result), error) = match number % 12 {
            0 => (root.try_call(user(String::new())).await, "etcdserver: user name is empty"),
            1 => (root.try_call(role(String::new())).await, "etcdserver: role name is empty"),
            2 => (root.try_call(user(long)).await, TOO_LARGE),
            3 => (root.try_call(role(long)).await, TOO_LARGE),
            4 => (root.try_call(grant(None)).await, "etcdserver: permission not given"),
            5 => (root.try_call(grant(Some(Permission::default()))).await, INVALID),
            6 => (root.try_call(set(0)).await, NO_PASSWORD),
            7 => (root.try_call(set(72)).await, NO_USER),
            8 => (root.try_call(set(73)).await, "bcrypt: password length exceeds 72 bytes"),
            _ if root.may_disable => return Ok(()),
            9 => (root.try_call(pb::AuthUserDeleteRequest { name }).await, INVALID),
            10 => (root.try_call(pb::AuthRoleDeleteRequest { role: name }).await, INVALID),
            _ => (
                root.try_call(pb::AuthUserRevokeRoleRequest { name, role: ROOT.into() }).await,
                INVALID,
            ),
        };
        compare(&root, &format!("an invalid {method}"), &Err(error), result)
    }
}
