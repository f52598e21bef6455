//! The Auth service: users, roles, permissions and logins.

mod login;

use std::sync::Arc;

use base64::Engine as _;
use mettle_api::etcdserverpb::auth_server;
use mettle_api::{Call, etcdserverpb as pb};
use mettle_core::auth::{Policy, ROOT};
use mettle_core::command::{AuthChange, AuthError, KeyRange, PasswordHash, Permission};
use mettle_core::limits::AUTH_NAME_BYTES_MAX;
use mettle_core::node::Handle;
use tonic::{Request, Response, Status};

use super::Refusal;
use super::access::{Credentials, Permit, authorize, open};
use super::response::header;

type Reply<T> = Result<Response<T>, Status>;

/// The Auth service of a member.
pub(super) struct Auth {
    node: Handle,
}

impl Auth {
    pub(super) fn new(node: Handle) -> Self {
        Auth { node }
    }

    #[allow(clippy::unnecessary_wraps, reason = "every response has this field")]
    fn header(&self) -> Option<pb::ResponseHeader> {
        Some(header(&self.node, self.node.store().revision()))
    }

    /// Authorizes a call against the current policy. Every call of this service is linearizable.
    async fn admit<'a>(
        &'a self,
        credentials: &'a Credentials,
        call: Call<'_>,
    ) -> Result<Permit<'a>, Refusal> {
        self.node.read_index().await?;
        authorize(&self.node, credentials, call).await
    }

    /// Authorizes a call that reads the policy, and returns the policy that allowed it.
    async fn read(
        &self,
        credentials: &Credentials,
        call: Call<'_>,
    ) -> Result<Arc<Policy>, Refusal> {
        Ok(Arc::clone(self.admit(credentials, call).await?.policy()))
    }

    /// Authorizes a call and proposes its change.
    async fn change(
        &self,
        credentials: &Credentials,
        call: Call<'_>,
        change: AuthChange,
    ) -> Result<Option<pb::ResponseHeader>, Refusal> {
        self.propose(self.admit(credentials, call).await?, change).await
    }

    async fn propose(
        &self,
        permit: Permit<'_>,
        change: AuthChange,
    ) -> Result<Option<pb::ResponseHeader>, Refusal> {
        let state = self.node.store().auth();
        if !state.is_used() {
            // Earlier releases cannot read a log with an auth command, so do not propose a no-op as the first one.
            if !state.changed(&change)?.is_used() {
                return Ok(self.header());
            }
            if self.node.store().cluster().downgrade().is_enabled() {
                return Err(Refusal::DowngradeUnderWay);
            }
            self.node.check_auth_support().await?;
        }
        permit.propose(change).await?;
        Ok(self.header())
    }

    async fn hash(&self, password: String) -> Result<PasswordHash, Refusal> {
        let hashed = self.node.authenticator().hash(password).await;
        Ok(hashed.ok_or(Refusal::TooManyRequests)??)
    }
}

/// Checks the length of a new user's or role's name.
fn new_name(name: &str) -> Result<String, Refusal> {
    (name.len() <= AUTH_NAME_BYTES_MAX).then(|| name.to_owned()).ok_or(Refusal::RequestTooLarge)
}

#[tonic::async_trait]
impl auth_server::Auth for Auth {
    async fn auth_enable(
        &self,
        request: Request<pb::AuthEnableRequest>,
    ) -> Reply<pb::AuthEnableResponse> {
        let (credentials, request) = open(request);
        let header =
            self.change(&credentials, Call::AuthEnable(&request), AuthChange::Enable).await?;
        Ok(Response::new(pb::AuthEnableResponse { header }))
    }

    async fn auth_disable(
        &self,
        request: Request<pb::AuthDisableRequest>,
    ) -> Reply<pb::AuthDisableResponse> {
        let (credentials, request) = open(request);
        let header =
            self.change(&credentials, Call::AuthDisable(&request), AuthChange::Disable).await?;
        Ok(Response::new(pb::AuthDisableResponse { header }))
    }

    async fn auth_status(
        &self,
        request: Request<pb::AuthStatusRequest>,
    ) -> Reply<pb::AuthStatusResponse> {
        let (credentials, request) = open(request);
        let policy = self.read(&credentials, Call::AuthStatus(&request)).await?;
        let (header, enabled, auth_revision) = (self.header(), policy.is_enabled, policy.revision);
        Ok(Response::new(pb::AuthStatusResponse { header, enabled, auth_revision }))
    }

    async fn authenticate(
        &self,
        request: Request<pb::AuthenticateRequest>,
    ) -> Reply<pb::AuthenticateResponse> {
        let (credentials, request) = open(request);
        self.admit(&credentials, Call::Authenticate(&request)).await?;
        let token = login::log_in(&self.node, request.name, request.password).await?;
        Ok(Response::new(pb::AuthenticateResponse { header: self.header(), token }))
    }

    async fn user_add(
        &self,
        request: Request<pb::AuthUserAddRequest>,
    ) -> Reply<pb::AuthUserAddResponse> {
        let (credentials, request) = open(request);
        let permit = self.admit(&credentials, Call::UserAdd(&request)).await?;
        let user = new_name(&request.name)?;
        // As in etcd, `hashed_password` is ignored here.
        let has_password = !request.options.is_some_and(|options| options.no_password);
        let password = if has_password { Some(self.hash(request.password).await?) } else { None };
        let header = self.propose(permit, AuthChange::AddUser { user, password }).await?;
        Ok(Response::new(pb::AuthUserAddResponse { header }))
    }

    async fn user_get(
        &self,
        request: Request<pb::AuthUserGetRequest>,
    ) -> Reply<pb::AuthUserGetResponse> {
        let (credentials, request) = open(request);
        let policy = self.read(&credentials, Call::UserGet(&request)).await?;
        let user = policy.users.get(&request.name).ok_or(Refusal::Auth(AuthError::UserNotFound))?;
        let roles = user.roles.iter().cloned().collect();
        Ok(Response::new(pb::AuthUserGetResponse { header: self.header(), roles }))
    }

    async fn user_list(
        &self,
        request: Request<pb::AuthUserListRequest>,
    ) -> Reply<pb::AuthUserListResponse> {
        let (credentials, request) = open(request);
        let policy = self.read(&credentials, Call::UserList(&request)).await?;
        let users = policy.users.keys().cloned().collect();
        Ok(Response::new(pb::AuthUserListResponse { header: self.header(), users }))
    }

    async fn user_delete(
        &self,
        request: Request<pb::AuthUserDeleteRequest>,
    ) -> Reply<pb::AuthUserDeleteResponse> {
        let (credentials, request) = open(request);
        let change = AuthChange::DeleteUser { user: request.name.clone() };
        let header = self.change(&credentials, Call::UserDelete(&request), change).await?;
        Ok(Response::new(pb::AuthUserDeleteResponse { header }))
    }

    async fn user_change_password(
        &self,
        request: Request<pb::AuthUserChangePasswordRequest>,
    ) -> Reply<pb::AuthUserChangePasswordResponse> {
        let (credentials, request) = open(request);
        let permit = self.admit(&credentials, Call::UserChangePassword(&request)).await?;
        let password = if request.password.is_empty() {
            let hash = base64::engine::general_purpose::STANDARD.decode(&request.hashed_password);
            // etcd returns this error for invalid base64.
            PasswordHash(hash.map_err(|_| Refusal::Auth(AuthError::NoPassword))?.into())
        } else {
            self.hash(request.password).await?
        };
        let change = AuthChange::ChangePassword { user: request.name, password };
        let header = self.propose(permit, change).await?;
        Ok(Response::new(pb::AuthUserChangePasswordResponse { header }))
    }

    async fn user_grant_role(
        &self,
        request: Request<pb::AuthUserGrantRoleRequest>,
    ) -> Reply<pb::AuthUserGrantRoleResponse> {
        let (credentials, request) = open(request);
        let change =
            AuthChange::GrantRole { user: request.user.clone(), role: request.role.clone() };
        let header = self.change(&credentials, Call::UserGrantRole(&request), change).await?;
        Ok(Response::new(pb::AuthUserGrantRoleResponse { header }))
    }

    async fn user_revoke_role(
        &self,
        request: Request<pb::AuthUserRevokeRoleRequest>,
    ) -> Reply<pb::AuthUserRevokeRoleResponse> {
        let (credentials, request) = open(request);
        let change =
            AuthChange::RevokeRole { user: request.name.clone(), role: request.role.clone() };
        let header = self.change(&credentials, Call::UserRevokeRole(&request), change).await?;
        Ok(Response::new(pb::AuthUserRevokeRoleResponse { header }))
    }

    async fn role_add(
        &self,
        request: Request<pb::AuthRoleAddRequest>,
    ) -> Reply<pb::AuthRoleAddResponse> {
        let (credentials, request) = open(request);
        let change = AuthChange::AddRole { role: new_name(&request.name)? };
        let header = self.change(&credentials, Call::RoleAdd(&request), change).await?;
        Ok(Response::new(pb::AuthRoleAddResponse { header }))
    }

    async fn role_get(
        &self,
        request: Request<pb::AuthRoleGetRequest>,
    ) -> Reply<pb::AuthRoleGetResponse> {
        let (credentials, request) = open(request);
        let policy = self.read(&credentials, Call::RoleGet(&request)).await?;
        let granted =
            policy.roles.get(&request.role).ok_or(Refusal::Auth(AuthError::RoleNotFound))?;
        let perm = if request.role == ROOT {
            let range = KeyRange { key: "".into(), range_end: "\0".into() };
            vec![Permission { kind: Permission::READ_WRITE, range }.into()]
        } else {
            granted.iter().cloned().map(Into::into).collect()
        };
        Ok(Response::new(pb::AuthRoleGetResponse { header: self.header(), perm }))
    }

    async fn role_list(
        &self,
        request: Request<pb::AuthRoleListRequest>,
    ) -> Reply<pb::AuthRoleListResponse> {
        let (credentials, request) = open(request);
        let policy = self.read(&credentials, Call::RoleList(&request)).await?;
        let roles = policy.roles.keys().cloned().collect();
        Ok(Response::new(pb::AuthRoleListResponse { header: self.header(), roles }))
    }

    async fn role_delete(
        &self,
        request: Request<pb::AuthRoleDeleteRequest>,
    ) -> Reply<pb::AuthRoleDeleteResponse> {
        let (credentials, request) = open(request);
        let change = AuthChange::DeleteRole { role: request.role.clone() };
        let header = self.change(&credentials, Call::RoleDelete(&request), change).await?;
        Ok(Response::new(pb::AuthRoleDeleteResponse { header }))
    }

    async fn role_grant_permission(
        &self,
        request: Request<pb::AuthRoleGrantPermissionRequest>,
    ) -> Reply<pb::AuthRoleGrantPermissionResponse> {
        let (credentials, request) = open(request);
        let permit = self.admit(&credentials, Call::RoleGrantPermission(&request)).await?;
        let permission = request.perm.ok_or(Refusal::Auth(AuthError::PermissionNotGiven))?.into();
        let change = AuthChange::GrantPermission { role: request.name, permission };
        let header = self.propose(permit, change).await?;
        Ok(Response::new(pb::AuthRoleGrantPermissionResponse { header }))
    }

    async fn role_revoke_permission(
        &self,
        request: Request<pb::AuthRoleRevokePermissionRequest>,
    ) -> Reply<pb::AuthRoleRevokePermissionResponse> {
        let (credentials, request) = open(request);
        let range = KeyRange { key: request.key.clone(), range_end: request.range_end.clone() };
        let change = AuthChange::RevokePermission { role: request.role.clone(), range };
        let header =
            self.change(&credentials, Call::RoleRevokePermission(&request), change).await?;
        Ok(Response::new(pb::AuthRoleRevokePermissionResponse { header }))
    }
}
