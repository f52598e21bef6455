//! Confines the services other than KV and Watch to the proxy's namespace.

use std::pin::Pin;
use std::sync::Arc;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_api::v3electionpb::election_client::ElectionClient;
use mettle_api::v3electionpb::election_server::{Election, ElectionServer};
use mettle_api::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use mettle_api::v3lockpb::lock_client::LockClient;
use mettle_api::v3lockpb::lock_server::{Lock, LockServer};
use mettle_api::v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse};
use tokio_stream::{Stream, StreamExt as _};
use tonic::service::Routes;
use tonic::{Request, Response, Status};

use super::caller::Caller;
use super::forward::Upstream;
use super::method::AUTHENTICATE;

/// Adds the Lock and Election services, with the prefix on their names and keys.
pub(super) fn add_services(routes: Routes, message_bytes: usize) -> Routes {
    routes
        .add_service(LockServer::new(Queues).max_decoding_message_size(message_bytes))
        .add_service(ElectionServer::new(Queues).max_decoding_message_size(message_bytes))
}

/// Returns whether a method may be forwarded as it is. The others read or destroy what other namespaces hold, or
/// administer the whole cluster.
pub(super) fn may_forward(path: &str) -> bool {
    const METHODS: [&str; 5] = [
        AUTHENTICATE,
        "/etcdserverpb.Auth/AuthStatus",
        "/etcdserverpb.Lease/LeaseGrant",
        "/etcdserverpb.Lease/LeaseKeepAlive",
        "/etcdserverpb.Maintenance/Status",
    ];
    METHODS.contains(&path) || !path.starts_with("/etcdserverpb.")
}

pub(super) fn refusal() -> Status {
    Status::permission_denied(
        "the request reaches beyond the proxy's --namespace: send it to a member",
    )
}

/// Revokes a lease, unless that would delete a key of another namespace.
pub(super) async fn revoke(
    request: Request<pb::LeaseRevokeRequest>,
) -> Result<Response<pb::LeaseRevokeResponse>, Status> {
    let (caller, request) = open(request);
    let mut leases =
        LeaseClient::new(Upstream(Arc::clone(&caller))).max_decoding_message_size(usize::MAX);
    let attached = pb::LeaseTimeToLiveRequest { id: request.id, keys: true };
    let mut keys = leases.lease_time_to_live(attached).await?.into_inner().keys;
    if !keys.iter_mut().all(|key| caller.state.namespace.leave(key)) {
        return Err(refusal());
    }
    Ok(Response::new(leases.lease_revoke(request).await?.into_inner()))
}

/// Lists the alarms, as health checks do, but changes none.
pub(super) async fn alarm(
    request: Request<pb::AlarmRequest>,
) -> Result<Response<pb::AlarmResponse>, Status> {
    let (caller, request) = open(request);
    if request.action != i32::from(pb::alarm_request::AlarmAction::Get) {
        return Err(refusal());
    }
    let mut maintenance = pb::maintenance_client::MaintenanceClient::new(Upstream(caller));
    Ok(Response::new(maintenance.alarm(request).await?.into_inner()))
}

fn open<T>(request: Request<T>) -> (Arc<Caller>, T) {
    (Caller::of(request.extensions()), request.into_inner())
}

fn elections(caller: &Arc<Caller>) -> ElectionClient<Upstream> {
    let limit = caller.state.setup.response_bytes;
    ElectionClient::new(Upstream(Arc::clone(caller))).max_decoding_message_size(limit)
}

fn enter(caller: &Caller, leader: &mut Option<LeaderKey>) {
    if let Some(leader) = leader {
        caller.state.namespace.enter_name(&mut leader.name);
        caller.state.namespace.enter(&mut leader.key);
    }
}

struct Queues;

#[tonic::async_trait]
impl Lock for Queues {
    async fn lock(&self, request: Request<LockRequest>) -> Result<Response<LockResponse>, Status> {
        let (caller, mut request) = open(request);
        caller.state.namespace.enter_name(&mut request.name);
        let mut locks = LockClient::new(Upstream(Arc::clone(&caller)));
        let mut response = locks.lock(request).await?.into_inner();
        caller.state.namespace.leave(&mut response.key);
        Ok(Response::new(response))
    }

    async fn unlock(
        &self,
        request: Request<UnlockRequest>,
    ) -> Result<Response<UnlockResponse>, Status> {
        let (caller, mut request) = open(request);
        caller.state.namespace.enter(&mut request.key);
        Ok(Response::new(LockClient::new(Upstream(caller)).unlock(request).await?.into_inner()))
    }
}

#[tonic::async_trait]
impl Election for Queues {
    type ObserveStream = Pin<Box<dyn Stream<Item = Result<LeaderResponse, Status>> + Send>>;

    async fn campaign(
        &self,
        request: Request<CampaignRequest>,
    ) -> Result<Response<CampaignResponse>, Status> {
        let (caller, mut request) = open(request);
        caller.state.namespace.enter_name(&mut request.name);
        let mut response = elections(&caller).campaign(request).await?.into_inner();
        if let Some(leader) = &mut response.leader {
            caller.state.namespace.leave(&mut leader.name);
            caller.state.namespace.leave(&mut leader.key);
        }
        Ok(Response::new(response))
    }

    async fn proclaim(
        &self,
        request: Request<ProclaimRequest>,
    ) -> Result<Response<ProclaimResponse>, Status> {
        let (caller, mut request) = open(request);
        enter(&caller, &mut request.leader);
        Ok(Response::new(elections(&caller).proclaim(request).await?.into_inner()))
    }

    async fn leader(
        &self,
        request: Request<LeaderRequest>,
    ) -> Result<Response<LeaderResponse>, Status> {
        let (caller, mut request) = open(request);
        caller.state.namespace.enter_name(&mut request.name);
        let mut response = elections(&caller).leader(request).await?.into_inner();
        caller.state.namespace.leave_all(&mut response.kv);
        Ok(Response::new(response))
    }

    async fn observe(
        &self,
        request: Request<LeaderRequest>,
    ) -> Result<Response<Self::ObserveStream>, Status> {
        let (caller, mut request) = open(request);
        caller.state.namespace.enter_name(&mut request.name);
        let leaders = elections(&caller).observe(request).await?.into_inner();
        Ok(Response::new(Box::pin(leaders.map(move |mut leader| {
            caller.state.namespace.leave_all(leader.as_mut().ok().and_then(|it| it.kv.as_mut()));
            leader
        }))))
    }

    async fn resign(
        &self,
        request: Request<ResignRequest>,
    ) -> Result<Response<ResignResponse>, Status> {
        let (caller, mut request) = open(request);
        enter(&caller, &mut request.leader);
        Ok(Response::new(elections(&caller).resign(request).await?.into_inner()))
    }
}
