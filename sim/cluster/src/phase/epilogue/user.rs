//! A user who may read two ranges, and can lose one of them.

use mettle_api::authpb::Permission;
use mettle_api::etcdserverpb::{self as pb, auth_client::AuthClient};

use super::line::Line;
use super::rig::{Checked, Rig};

pub(super) const PREFIX: &str = "~user/";
pub(super) const KEPT: &str = "~user/a";
/// The range that is revoked. Its end is never readable.
pub(super) const LOST: (&str, &str) = ("~user/b", "~user/c");

/// The name is also that of its role, and its password.
pub(super) struct User(pub(super) AuthClient<Line>, &'static str);

impl User {
    /// Returns `None` if the traffic ended before authentication was enabled.
    pub(super) async fn add(rig: &Rig, name: &'static str) -> Checked<Option<User>> {
        let mut root = AuthClient::new(rig.direct.clone());
        if !root.auth_status(pb::AuthStatusRequest {}).await?.into_inner().enabled {
            return Ok(None);
        }
        root.user_add(pb::AuthUserAddRequest {
            name: name.into(),
            password: name.into(),
            ..Default::default()
        })
        .await?;
        root.role_add(pb::AuthRoleAddRequest { name: name.into() }).await?;
        root.user_grant_role(pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() })
            .await?;
        for (key, end) in [(KEPT, ""), LOST] {
            let perm =
                Some(Permission { key: key.into(), range_end: end.into(), ..Default::default() });
            root.role_grant_permission(pb::AuthRoleGrantPermissionRequest {
                name: name.into(),
                perm,
            })
            .await?;
        }
        Ok(Some(User(root, name)))
    }

    pub(super) async fn token(&self, at: &Line) -> Checked<String> {
        let login = pb::AuthenticateRequest { name: self.1.into(), password: self.1.into() };
        Ok(AuthClient::new(at.clone()).authenticate(login).await?.into_inner().token)
    }

    pub(super) async fn invalidate_tokens(&mut self) -> Checked {
        let same = pb::AuthUserChangePasswordRequest {
            name: self.1.into(),
            password: self.1.into(),
            ..Default::default()
        };
        self.0.user_change_password(same).await?;
        Ok(())
    }

    pub(super) async fn revoke(&mut self) -> Checked {
        let (role, key, range_end) = (self.1.into(), LOST.0.into(), LOST.1.into());
        self.0
            .role_revoke_permission(pb::AuthRoleRevokePermissionRequest { role, key, range_end })
            .await?;
        Ok(())
    }
}
