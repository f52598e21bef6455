//! Routes each call: KV and Watch to the proxy's own services, two more through a rewrite, and the rest to the cluster.

use std::sync::Arc;

use axum::routing::post;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::cluster_client::ClusterClient;
use mettle_api::etcdserverpb::kv_server::KvServer;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_api::etcdserverpb::watch_server::WatchServer;
use tonic::body::Body;
use tonic::server::{Grpc, UnaryService};
use tonic::service::Routes;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tower_layer::Layer as _;

use super::kv::Kv;
use super::monitoring;
use super::state::State;
use super::watch::Watch;
use crate::api::{Gzip, OVERHEAD_BYTES, unserved};
use crate::transport::{Limit, LimitLayer, is_grpc};

type HttpRequest = http::Request<axum::body::Body>;

pub(super) fn all(state: &Arc<State>) -> Limit<Gzip<Routes>> {
    let limit = state.config.request_bytes.saturating_add(OVERHEAD_BYTES);
    let [lease, cluster, rest] = [(); 3].map(|()| Arc::clone(state));
    let time_to_live =
        async move |call: HttpRequest| unary(call, |it| time_to_live(&lease, it)).await;
    let member_list =
        async move |call: HttpRequest| unary(call, |it| member_list(&cluster, it)).await;
    let router = Routes::new(KvServer::new(Kv(Arc::clone(state))).max_decoding_message_size(limit))
        .add_service(WatchServer::new(Watch(Arc::clone(state))).max_decoding_message_size(limit))
        .into_axum_router()
        .route("/etcdserverpb.Lease/LeaseTimeToLive", post(time_to_live))
        .route("/etcdserverpb.Cluster/MemberList", post(member_list))
        .merge(monitoring::routes(state))
        .fallback(async move |call: HttpRequest| forward(&rest, call).await);
    LimitLayer::new(limit, Arc::default()).layer(Gzip::new(Routes::from(router).prepare(), limit))
}

/// Forwards gRPC only: the cluster's JSON gateway would bypass the namespace.
async fn forward(state: &State, call: HttpRequest) -> http::Response<Body> {
    if !is_grpc(call.headers()) {
        return unserved(call).await;
    }
    state.forward(call.map(Body::new)).await.unwrap_or_else(Status::into_http)
}

async fn time_to_live(
    state: &State,
    request: Request<pb::LeaseTimeToLiveRequest>,
) -> Result<Response<pb::LeaseTimeToLiveResponse>, Status> {
    let (metadata, _, request) = request.into_parts();
    let mut response = state
        .send(&metadata, request, |to, request| async {
            LeaseClient::new(to)
                .max_decoding_message_size(usize::MAX)
                .lease_time_to_live(request)
                .await
        })
        .await?;
    response.keys.retain_mut(|key| state.namespace.leave(key));
    Ok(Response::new(response))
}

/// With an advertised URL, lists only the proxy, so that a client that syncs its endpoints stays with it.
async fn member_list(
    state: &State,
    request: Request<pb::MemberListRequest>,
) -> Result<Response<pb::MemberListResponse>, Status> {
    let (metadata, _, request) = request.into_parts();
    let list = |to, request| async { ClusterClient::new(to).member_list(request).await };
    let mut response = state.send(&metadata, request, list).await?;
    if let Some(url) = &state.config.advertise_client_url {
        response.members = vec![pb::Member {
            name: "proxy".to_owned(),
            client_urls: vec![url.clone()],
            ..Default::default()
        }];
    }
    Ok(Response::new(response))
}

/// Serves one unary method with `handler`.
async fn unary<R, T, F>(
    call: HttpRequest,
    handler: impl FnMut(Request<R>) -> F,
) -> http::Response<Body>
where
    R: prost::Message + Default + Send + 'static,
    T: prost::Message + Send + 'static,
    F: Future<Output = Result<Response<T>, Status>>,
{
    Grpc::new(ProstCodec::<T, R>::default()).unary(Unary(handler), call).await
}

struct Unary<H>(H);

impl<R, T, F: Future<Output = Result<Response<T>, Status>>, H: FnMut(Request<R>) -> F>
    UnaryService<R> for Unary<H>
{
    type Response = T;
    type Future = F;

    fn call(&mut self, request: Request<R>) -> F {
        self.0(request)
    }
}
