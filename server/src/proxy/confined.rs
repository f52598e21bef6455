//! Confines the services other than KV and Watch to the proxy's namespace.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;

use futures_util::stream::unfold;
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
use tokio::sync::oneshot;
use tokio_stream::{Stream, StreamExt as _, once};
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use super::caller::Caller;
use super::forward::Upstream;
use super::method::AUTHENTICATE;

/// How many checked leases a stream of renewals remembers.
const CHECKED_LEASES_MAX: usize = 1024;

/// Adds the Lock and Election services, with the prefix on their names and keys.
pub(super) fn add_services(routes: Routes, message_bytes: usize) -> Routes {
    routes
        .add_service(LockServer::new(Queues).max_decoding_message_size(message_bytes))
        .add_service(ElectionServer::new(Queues).max_decoding_message_size(message_bytes))
}

/// Returns whether a method may be forwarded as it is. The others read or destroy what other namespaces hold, or
/// administer the whole cluster.
pub(super) fn may_forward(path: &str) -> bool {
    const METHODS: [&str; 4] = [
        AUTHENTICATE,
        "/etcdserverpb.Auth/AuthStatus",
        "/etcdserverpb.Lease/LeaseGrant",
        "/etcdserverpb.Maintenance/Status",
    ];
    METHODS.contains(&path) || !path.starts_with("/etcdserverpb.")
}

pub(super) fn refusal() -> Status {
    Status::permission_denied(
        "the request reaches beyond the proxy's --namespace: send it to a member",
    )
}

/// Fails if a key of another namespace is attached to the lease.
async fn check_lease(caller: &Arc<Caller>, id: i64) -> Result<(), Status> {
    let attached = pb::LeaseTimeToLiveRequest { id, keys: true };
    let mut keys = leases(caller).lease_time_to_live(attached).await?.into_inner().keys;
    keys.iter_mut().all(|key| caller.state.namespace.leave(key)).then_some(()).ok_or_else(refusal)
}

pub(super) async fn revoke(
    request: Request<pb::LeaseRevokeRequest>,
) -> Result<Response<pb::LeaseRevokeResponse>, Status> {
    let (caller, request) = open(request);
    check_lease(&caller, request.id).await?;
    Ok(Response::new(leases(&caller).lease_revoke(request).await?.into_inner()))
}

/// Forwards renewals, and checks each lease at its first renewal on the stream. A failed check ends the stream.
pub(super) async fn keep_alive(
    request: Request<Streaming<pb::LeaseKeepAliveRequest>>,
) -> Result<Response<impl Stream<Item = Result<pb::LeaseKeepAliveResponse, Status>>>, Status> {
    let (caller, requests) = open(request);
    let (fail, failure) = oneshot::channel();
    let state = (Arc::clone(&caller), requests, BTreeSet::new(), fail);
    let allowed = unfold(state, |(caller, mut requests, mut checked, fail)| async move {
        match next_renewal(&caller, &mut requests, &mut checked).await {
            Ok(renewal) => Some((renewal?, (caller, requests, checked, fail))),
            Err(status) => {
                let _ = fail.send(status);
                None
            }
        }
    });
    let responses = leases(&caller).lease_keep_alive(allowed).await?.into_inner();
    // The member ends its stream once the requests have ended, so the failure is known by then.
    let failure =
        once(failure).map(|mut failure| failure.try_recv().ok()).filter_map(|it| it.map(Err));
    Ok(Response::new(responses.chain(failure)))
}

async fn next_renewal(
    caller: &Arc<Caller>,
    requests: &mut Streaming<pb::LeaseKeepAliveRequest>,
    checked: &mut BTreeSet<i64>,
) -> Result<Option<pb::LeaseKeepAliveRequest>, Status> {
    let Some(renewal) = requests.message().await? else { return Ok(None) };
    if checked.len() == CHECKED_LEASES_MAX {
        checked.clear();
    }
    if checked.insert(renewal.id) {
        check_lease(caller, renewal.id).await?;
    }
    Ok(Some(renewal))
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

fn leases(caller: &Arc<Caller>) -> LeaseClient<Upstream> {
    LeaseClient::new(Upstream(Arc::clone(caller))).max_decoding_message_size(usize::MAX)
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
