//! A stub of the Auth service. Authentication is not implemented and is reported as disabled.
//!
//! A client library configured with a user authenticates before its first call. On the "not enabled" error it continues
//! without a token, as it does against etcd.

use std::future::Future;
use std::pin::Pin;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::auth_server;
use tonic::{Request, Response, Status};

use super::response::header;
use super::{ProtocolError, Refusal};
use crate::node::Handle;

/// The auth revision of a cluster without users or roles.
///
/// # Source
/// The output of `etcdctl auth status` against etcd 3.5.30.
const FIRST_REVISION: u64 = 1;

/// The Auth service of a member.
pub(super) struct Auth {
    node: Handle,
}

impl Auth {
    pub(super) fn new(node: Handle) -> Self {
        Auth { node }
    }
}

type ResponseFuture<'a, T> = Pin<Box<dyn Future<Output = Result<Response<T>, Status>> + Send + 'a>>;

/// Defines methods that return grpc-go's "unknown method" error, in the form that [`tonic::async_trait`] expands to.
macro_rules! unserved {
    ($($method:ident $name:literal: $request:ident -> $response:ident,)*) => {
        $(fn $method<'a, 'b>(&'a self, _: Request<pb::$request>) -> ResponseFuture<'b, pb::$response>
        where
            'a: 'b,
            Self: 'b,
        {
            let unfit = ProtocolError::Method { method: $name, service: auth_server::SERVICE_NAME };
            Box::pin(async move { Err(unfit.into()) })
        })*
    };
}

#[tonic::async_trait]
impl auth_server::Auth for Auth {
    async fn auth_status(
        &self,
        _: Request<pb::AuthStatusRequest>,
    ) -> Result<Response<pb::AuthStatusResponse>, Status> {
        self.node.read_index().await.map_err(Refusal::from)?;
        let header = Some(header(&self.node, self.node.store().revision()));
        let (enabled, auth_revision) = (false, FIRST_REVISION);
        Ok(Response::new(pb::AuthStatusResponse { header, enabled, auth_revision }))
    }

    async fn authenticate(
        &self,
        _: Request<pb::AuthenticateRequest>,
    ) -> Result<Response<pb::AuthenticateResponse>, Status> {
        Err(Refusal::AuthNotEnabled.into())
    }

    unserved! {
        auth_enable "AuthEnable": AuthEnableRequest -> AuthEnableResponse,
        auth_disable "AuthDisable": AuthDisableRequest -> AuthDisableResponse,
        user_add "UserAdd": AuthUserAddRequest -> AuthUserAddResponse,
        user_get "UserGet": AuthUserGetRequest -> AuthUserGetResponse,
        user_list "UserList": AuthUserListRequest -> AuthUserListResponse,
        user_delete "UserDelete": AuthUserDeleteRequest -> AuthUserDeleteResponse,
        user_change_password "UserChangePassword":
            AuthUserChangePasswordRequest -> AuthUserChangePasswordResponse,
        user_grant_role "UserGrantRole": AuthUserGrantRoleRequest -> AuthUserGrantRoleResponse,
        user_revoke_role "UserRevokeRole": AuthUserRevokeRoleRequest -> AuthUserRevokeRoleResponse,
        role_add "RoleAdd": AuthRoleAddRequest -> AuthRoleAddResponse,
        role_get "RoleGet": AuthRoleGetRequest -> AuthRoleGetResponse,
        role_list "RoleList": AuthRoleListRequest -> AuthRoleListResponse,
        role_delete "RoleDelete": AuthRoleDeleteRequest -> AuthRoleDeleteResponse,
        role_grant_permission "RoleGrantPermission":
            AuthRoleGrantPermissionRequest -> AuthRoleGrantPermissionResponse,
        role_revoke_permission "RoleRevokePermission":
            AuthRoleRevokePermissionRequest -> AuthRoleRevokePermissionResponse,
    }
}
