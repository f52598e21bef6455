//! Routes each call: those with keys to the proxy's own services, two more through a rewrite, and the rest to the cluster.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::routing::post;
use http::uri::Authority;
use http::{StatusCode, Version};
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::cluster_client::ClusterClient;
use mettle_api::etcdserverpb::kv_server::KvServer;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_api::etcdserverpb::watch_server::WatchServer;
use mettle_core::platform::BoxFuture;
use mettle_core::transport::{Limit, LimitLayer, is_grpc};
use tonic::body::Body;
use tonic::server::Grpc;
use tonic::service::Routes;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tower_layer::Layer as _;
use tower_service::Service;

use super::caller::{Caller, Connection};
use super::forward::Upstream;
use super::kv::Kv;
use super::method::{ALARM, KEEP_ALIVE, MEMBER_LIST, MethodKind, REVOKE, TIME_TO_LIVE};
use super::stall::guarded;
use super::state::State;
use super::watch::Watch;
use super::{confined, monitoring};
use crate::api::{Gzip, unserved};

type HttpRequest = http::Request<axum::body::Body>;

pub(super) fn all(state: &Arc<State>) -> Front {
    let limit = state.setup.message_bytes();
    let members = async |call: HttpRequest| {
        let authority = call.uri().authority().cloned();
        unary(call, |it| member_list(it, authority.clone())).await
    };
    let services =
        Routes::new(KvServer::new(Kv(Arc::clone(state))).max_decoding_message_size(limit))
            .add_service(WatchServer::new(Watch).max_decoding_message_size(limit));
    let services = if state.namespace.is_whole_store() {
        services.into_axum_router()
    } else {
        confined::add_services(services, limit)
            .into_axum_router()
            .route(REVOKE, post(async |call: HttpRequest| unary(call, confined::revoke).await))
            .route(KEEP_ALIVE, post(keep_alive))
            .route(ALARM, post(async |call: HttpRequest| unary(call, confined::alarm).await))
    };
    let router = services
        .route(TIME_TO_LIVE, post(async |call: HttpRequest| unary(call, time_to_live).await))
        .route(MEMBER_LIST, post(members))
        .merge(monitoring::routes(state))
        .fallback(forward);
    let routes = LimitLayer::new(limit, Arc::default())
        .layer(Gzip::new(Routes::from(router).prepare(), limit));
    Front { routes, state: Arc::clone(state), connection: None }
}

/// The outermost service, which gives each call its [`Caller`] and its send timeout.
#[derive(Clone)]
pub(super) struct Front {
    routes: Limit<Gzip<Routes>>,
    state: Arc<State>,
    /// Set by the first call. The listener clones the unused service for each connection.
    connection: Option<Arc<Connection>>,
}

impl Service<http::Request<Body>> for Front {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<http::Response<Body>, Infallible>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.routes.poll_ready(cx)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        if request.version() != Version::HTTP_2 && names_method(request.uri().path()) {
            let mut refusal = http::Response::new(Body::new("gRPC requires HTTP/2\n".to_owned()));
            *refusal.status_mut() = StatusCode::HTTP_VERSION_NOT_SUPPORTED;
            return Box::pin(async { Ok(refusal) });
        }
        let connection = self.connection.get_or_insert_with(|| Connection::new(&self.state));
        let caller = Caller::new(&self.state, Arc::clone(connection), request.headers());
        request.extensions_mut().insert(Arc::clone(&caller));
        let kind = MethodKind::of(request.uri().path());
        let called = self.routes.call(request);
        Box::pin(async move { Ok(called.await?.map(|body| guarded(body, caller, kind))) })
    }
}

/// Returns whether `path` has the form `/package.Service/Method`.
fn names_method(path: &str) -> bool {
    let parts = path.strip_prefix('/').and_then(|path| path.split_once('/'));
    parts.is_some_and(|(service, method)| service.contains('.') && !method.contains('/'))
}

/// Forwards gRPC only: the cluster's JSON gateway would bypass the namespace.
async fn forward(call: HttpRequest) -> http::Response<Body> {
    if !is_grpc(call.headers()) || !names_method(call.uri().path()) {
        return unserved(call).await;
    }
    let caller = Caller::of(call.extensions());
    if !caller.state.namespace.is_whole_store() && !confined::may_forward(call.uri().path()) {
        return confined::refusal().into_http();
    }
    let mut upstream = Upstream(caller);
    upstream.call(call.map(Body::new)).await.unwrap_or_else(Status::into_http)
}

async fn keep_alive(call: HttpRequest) -> http::Response<Body> {
    let handler = tower::service_fn(confined::keep_alive);
    Grpc::new(ProstCodec::default()).streaming(handler, call).await
}

async fn time_to_live(
    request: Request<pb::LeaseTimeToLiveRequest>,
) -> Result<Response<pb::LeaseTimeToLiveResponse>, Status> {
    let caller = Caller::of(request.extensions());
    let mut leases =
        LeaseClient::new(Upstream(Arc::clone(&caller))).max_decoding_message_size(usize::MAX);
    let mut response = leases.lease_time_to_live(request.into_inner()).await?.into_inner();
    response.keys.retain_mut(|key| caller.state.namespace.leave(key));
    Ok(Response::new(response))
}

/// With an advertised URL, lists only the proxy, so that a client that syncs its endpoints stays with it.
async fn member_list(
    request: Request<pb::MemberListRequest>,
    authority: Option<Authority>,
) -> Result<Response<pb::MemberListResponse>, Status> {
    let caller = Caller::of(request.extensions());
    let (setup, mut cluster) =
        (&caller.state.setup, ClusterClient::new(Upstream(Arc::clone(&caller))));
    let mut response = cluster.member_list(request.into_inner()).await?.into_inner();
    if let Some(url) = &setup.config.advertise_client_url {
        let authority = authority.filter(|it| setup.advertises_authority && it.port().is_some());
        let url = match (url.split_once("://"), authority) {
            (Some((scheme, _)), Some(authority)) => format!("{scheme}://{authority}"),
            _ => url.clone(),
        };
        response.members = vec![pb::Member {
            name: "proxy".to_owned(),
            client_urls: vec![url],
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
    Grpc::new(ProstCodec::<T, R>::default()).unary(tower::service_fn(handler), call).await
}
