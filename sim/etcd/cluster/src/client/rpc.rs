//! Calls an RPC by its request message, for calls that the history does not record.

use mettle_api::etcdserverpb as pb;
use mettle_api::{v3electionpb as election, v3lockpb as lock};
use mettle_platform::BoxFuture;
use mettle_world::member::Member;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::{Client, Converted, timed};

/// The request of one RPC.
pub(crate) trait Rpc: Sized + Send {
    type Response: Send;

    /// The method's name in the generated client.
    const METHOD: &str;

    fn send(
        request: Request<Self>,
        route: Converted,
    ) -> BoxFuture<'static, Result<Response<Self::Response>, Status>>;
}

/// The request of `Observe`, which shares its message with `Leader`.
pub(crate) struct Observe(pub(crate) election::LeaderRequest);

/// Implements [`Rpc`]. A request that wraps its message is followed by the index of that field.
macro_rules! rpcs {
    ($($client:ty { $($method:ident($request:ty $(, $message:tt)?) -> $response:ty;)* })*) => {$($(
        impl Rpc for $request {
            type Response = $response;

            const METHOD: &str = stringify!($method);

            fn send(
                request: Request<Self>,
                route: Converted,
            ) -> BoxFuture<'static, Result<Response<$response>, Status>> {
                $(let request = request.map(|it| it.$message);)?
                Box::pin(async move { <$client>::new(route).$method(request).await })
            }
        }
    )*)*};
}

rpcs! {
    pb::kv_client::KvClient<Converted> {
        range(pb::RangeRequest) -> pb::RangeResponse;
        put(pb::PutRequest) -> pb::PutResponse;
        delete_range(pb::DeleteRangeRequest) -> pb::DeleteRangeResponse;
        compact(pb::CompactionRequest) -> pb::CompactionResponse;
    }
    pb::lease_client::LeaseClient<Converted> {
        lease_grant(pb::LeaseGrantRequest) -> pb::LeaseGrantResponse;
        lease_revoke(pb::LeaseRevokeRequest) -> pb::LeaseRevokeResponse;
        lease_keep_alive(UnboundedReceiverStream<pb::LeaseKeepAliveRequest>) -> Streaming<pb::LeaseKeepAliveResponse>;
        lease_time_to_live(pb::LeaseTimeToLiveRequest) -> pb::LeaseTimeToLiveResponse;
        lease_leases(pb::LeaseLeasesRequest) -> pb::LeaseLeasesResponse;
    }
    pb::watch_client::WatchClient<Converted> {
        watch(UnboundedReceiverStream<pb::WatchRequest>) -> Streaming<pb::WatchResponse>;
    }
    pb::cluster_client::ClusterClient<Converted> {
        member_add(pb::MemberAddRequest) -> pb::MemberAddResponse;
        member_remove(pb::MemberRemoveRequest) -> pb::MemberRemoveResponse;
        member_update(pb::MemberUpdateRequest) -> pb::MemberUpdateResponse;
        member_promote(pb::MemberPromoteRequest) -> pb::MemberPromoteResponse;
        member_list(pb::MemberListRequest) -> pb::MemberListResponse;
    }
    pb::maintenance_client::MaintenanceClient<Converted> {
        alarm(pb::AlarmRequest) -> pb::AlarmResponse;
        status(pb::StatusRequest) -> pb::StatusResponse;
        defragment(pb::DefragmentRequest) -> pb::DefragmentResponse;
        hash(pb::HashRequest) -> pb::HashResponse;
        hash_kv(pb::HashKvRequest) -> pb::HashKvResponse;
        snapshot(pb::SnapshotRequest) -> Streaming<pb::SnapshotResponse>;
        move_leader(pb::MoveLeaderRequest) -> pb::MoveLeaderResponse;
        downgrade(pb::DowngradeRequest) -> pb::DowngradeResponse;
    }
    pb::auth_client::AuthClient<Converted> {
        auth_enable(pb::AuthEnableRequest) -> pb::AuthEnableResponse;
        auth_disable(pb::AuthDisableRequest) -> pb::AuthDisableResponse;
        auth_status(pb::AuthStatusRequest) -> pb::AuthStatusResponse;
        authenticate(pb::AuthenticateRequest) -> pb::AuthenticateResponse;
        user_add(pb::AuthUserAddRequest) -> pb::AuthUserAddResponse;
        user_get(pb::AuthUserGetRequest) -> pb::AuthUserGetResponse;
        user_list(pb::AuthUserListRequest) -> pb::AuthUserListResponse;
        user_delete(pb::AuthUserDeleteRequest) -> pb::AuthUserDeleteResponse;
        user_change_password(pb::AuthUserChangePasswordRequest) -> pb::AuthUserChangePasswordResponse;
        user_grant_role(pb::AuthUserGrantRoleRequest) -> pb::AuthUserGrantRoleResponse;
        user_revoke_role(pb::AuthUserRevokeRoleRequest) -> pb::AuthUserRevokeRoleResponse;
        role_add(pb::AuthRoleAddRequest) -> pb::AuthRoleAddResponse;
        role_get(pb::AuthRoleGetRequest) -> pb::AuthRoleGetResponse;
        role_list(pb::AuthRoleListRequest) -> pb::AuthRoleListResponse;
        role_delete(pb::AuthRoleDeleteRequest) -> pb::AuthRoleDeleteResponse;
        role_grant_permission(pb::AuthRoleGrantPermissionRequest) -> pb::AuthRoleGrantPermissionResponse;
        role_revoke_permission(pb::AuthRoleRevokePermissionRequest) -> pb::AuthRoleRevokePermissionResponse;
    }
    lock::lock_client::LockClient<Converted> {
        lock(lock::LockRequest) -> lock::LockResponse;
        unlock(lock::UnlockRequest) -> lock::UnlockResponse;
    }
    election::election_client::ElectionClient<Converted> {
        campaign(election::CampaignRequest) -> election::CampaignResponse;
        proclaim(election::ProclaimRequest) -> election::ProclaimResponse;
        leader(election::LeaderRequest) -> election::LeaderResponse;
        observe(Observe, 0) -> Streaming<election::LeaderResponse>;
        resign(election::ResignRequest) -> election::ResignResponse;
    }
}

impl Client {
    /// Sends `request` to a member over gRPC.
    pub(crate) async fn rpc<R: Rpc>(
        &self,
        at: Member,
        request: R,
        deadline_ns: u64,
    ) -> Result<R::Response, Status> {
        R::send(timed(request, deadline_ns), self.channel(at)).await.map(Response::into_inner)
    }
}
