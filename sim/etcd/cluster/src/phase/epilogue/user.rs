//! A user who may read two ranges, and can lose one of them.

use mettle_api::etcdserverpb::{self as pb, auth_client::AuthClient};

use super::line::Line;
use super::rig::{Checked, Rig};
use crate::client::accounts::{add_user, grant, permission, revoke, set_password};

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
        root.user_add(add_user(name.into(), name.into())).await?;
        root.role_add(pb::AuthRoleAddRequest { name: name.into() }).await?;
        root.user_grant_role(pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() })
            .await?;
        for (key, end) in [(KEPT, ""), LOST] {
            root.role_grant_permission(grant(name.into(), permission(0, [key, end]))).await?;
        }
        Ok(Some(User(root, name)))
    }

    pub(super) async fn token(&self, at: &Line) -> Checked<String> {
        let login = pb::AuthenticateRequest { name: self.1.into(), password: self.1.into() };
        Ok(AuthClient::new(at.clone()).authenticate(login).await?.into_inner().token)
    }

    pub(super) async fn invalidate_tokens(&mut self) -> Checked {
        self.0.user_change_password(set_password(self.1.into(), self.1.into())).await?;
        Ok(())
    }

    pub(super) async fn revoke(&mut self) -> Checked {
        self.0.role_revoke_permission(revoke(self.1.into(), [LOST.0, LOST.1])).await?;
        Ok(())
    }
}
