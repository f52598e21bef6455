//! etcd's client gRPC services, one per file. This layer converts between protobuf and the server's own types.
//!
//! A request takes four steps: the protobuf message is converted to a [`command`](mettle_core::command) type (`convert`),
//! etcd's request checks are applied (`validate`, `access`), the [node](mettle_core::node::Handle) proposes it or confirms a read
//! index, and the response is returned with a header of `{cluster_id, member_id, revision, raft_term}`. A failure is a
//! [`Refusal`], which `status` maps to a gRPC code and etcd's exact error text. Protocol-level errors, such as
//! malformed or oversized messages, are defined in `protocol_error`.
//!
//! - **Range** and read-only Txn wait for a read index and then read the local store; serializable ones read it
//!   immediately. All writes are proposed.
//! - **Watch** is a bidirectional stream backed by the hub in the `watch` module.
//! - **Lease** grants and revocations go through the log; only the leader tracks the remaining TTLs.
//! - The **gateway** translates JSON over HTTP into calls to these same services.
//! - **Reflection** describes the services and messages to clients that have no proto files.
//! - **Auth** manages users and roles through the log.
//! - **Lock** and **Election** run etcd's client recipes on keys (`concurrency`).

mod access;
mod auth;
mod call_metrics;
mod cluster;
mod concurrency;
mod encoded;
mod gateway;
mod gzip;
mod health;
mod http;
mod http_access;
mod kv;
mod kv_fast_path;
mod large_range;
mod lease;
mod maintenance;
mod message_count;
mod metrics;
mod metrics_listener;
mod protocol_error;
mod protocol_filter;
mod range_stream;
mod reflection;
mod require_leader;
mod response;
mod response_budget;
mod unary;
mod validate;
mod versions;
mod watch;

use std::sync::Arc;

use ::http::{Method, Request, Response, StatusCode};
use axum::middleware::{Next, from_fn};
pub use http_access::{HttpAccess, HttpConfig};
use mettle_api::etcdserverpb::auth_server::{self, AuthServer};
use mettle_api::etcdserverpb::cluster_server::{self, ClusterServer};
use mettle_api::etcdserverpb::kv_server::{self, KvServer};
use mettle_api::etcdserverpb::lease_server::{self, LeaseServer};
use mettle_api::etcdserverpb::maintenance_server::{self, MaintenanceServer};
use mettle_api::etcdserverpb::watch_server;
use mettle_api::health::health_server::{self, HealthServer};
use mettle_api::v3electionpb::election_server::{self, ElectionServer};
use mettle_api::v3lockpb::lock_server::{self, LockServer};
use mettle_core::auth::AuthConfig;
use mettle_core::limits::{JSON_VALUES_MAX, JSON_VALUES_PER_OP};
use mettle_core::node::Handle;
use mettle_core::transport::{self, Deadline, DeadlineLayer, Limit, LimitLayer, is_grpc};
pub use mettle_core::wire::Refusal;
use tonic::Status;
use tonic::body::Body;
use tonic::service::Routes;
use tonic_reflection::pb::{v1, v1alpha};
use tower_layer::Layer as _;

pub use call_metrics::{Calls, Counted};
pub use gzip::Gzip;
pub use kv_fast_path::KvFastPath;
pub use metrics_listener::MetricsService;
use protocol_error::ProtocolError;
pub use protocol_filter::{Protocol, ProtocolFilter};
pub use require_leader::RequireLeader;

/// A member's authentication and HTTP access settings. The defaults match etcd's.
#[derive(Clone, Debug, Default)]
pub struct AccessConfig {
    /// Tokens and passwords.
    pub auth: AuthConfig,
    /// Restrictions on plain HTTP.
    pub http: HttpConfig,
}

/// Bytes by which a gRPC message may exceed [`Config::max_request_bytes`].
///
/// # Source
/// etcd `grpcOverheadBytes`.
///
/// [`Config::max_request_bytes`]: mettle_core::config::Config::max_request_bytes
pub(crate) const OVERHEAD_BYTES: usize = 512 << 10;

/// The paths with client-streaming requests, on which a client may stay idle indefinitely.
pub(crate) const STREAMS: &[&str] = &[
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/etcdserverpb.Watch/Watch",
    "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
    "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
    "/v3/lease/keepalive",
    "/v3/watch",
    "/v3beta/lease/keepalive",
    "/v3beta/watch",
];

/// Returns whether a call at `path` runs until the client ends it. Shutdown does not wait for such calls.
pub(crate) fn is_endless(path: &str) -> bool {
    const WAITS: [&str; 4] = [
        "/grpc.health.v1.Health/Watch",
        "/v3electionpb.Election/Campaign",
        "/v3electionpb.Election/Observe",
        "/v3lockpb.Lock/Lock",
    ];
    const GATEWAY_WAITS: [&str; 3] = ["/election/campaign", "/election/observe", "/lock/lock"];
    STREAMS.contains(&path)
        || WAITS.contains(&path)
        || GATEWAY_WAITS.iter().any(|end| path.ends_with(end))
}

/// The names of the gRPC services in [`routes`].
const SERVICES: [&str; 11] = [
    election_server::SERVICE_NAME,
    lock_server::SERVICE_NAME,
    auth_server::SERVICE_NAME,
    cluster_server::SERVICE_NAME,
    kv_server::SERVICE_NAME,
    lease_server::SERVICE_NAME,
    maintenance_server::SERVICE_NAME,
    watch_server::SERVICE_NAME,
    health_server::SERVICE_NAME,
    v1::server_reflection_server::SERVICE_NAME,
    v1alpha::server_reflection_server::SERVICE_NAME,
];

/// Returns the coverage probe name of every error that a member can return to clients.
pub fn refusal_probes() -> impl Iterator<Item = &'static str> {
    let texts = Refusal::ALL.map(|refusal| refusal.code_and_text().1);
    texts
        .into_iter()
        .chain(ProtocolError::probes())
        .chain(transport::REFUSAL_PROBES)
        .chain(access_refusal_probes())
}

/// Returns those of [`refusal_probes`] that stand for the errors of access control and of an arbiter.
pub fn access_refusal_probes() -> impl Iterator<Item = &'static str> {
    mettle_core::wire::ACCESS_REFUSALS.iter().map(|refusal| refusal.code_and_text().1)
}

/// Returns the path of every client method. Each is also a coverage probe, hit on the method's first call.
pub fn method_probes() -> impl Iterator<Item = &'static str> {
    call_metrics::paths().chain([reflection::PATH, reflection::ALPHA_PATH])
}

/// Builds all client services of a member, wrapped with metrics, deadlines and message size limits.
pub fn routes(
    node: &Handle,
    calls: &Arc<Calls>,
) -> Counted<Deadline<RequireLeader<Limit<Gzip<KvFastPath>>>>> {
    // `LimitLayer` rejects oversized messages before tonic does, because tonic's error text differs from etcd's.
    let limit = node.config().max_request_bytes.saturating_add(OVERHEAD_BYTES);
    let kv = |can_stream| kv::Kv::new(node.clone(), can_stream);
    let watch = watch::WatchService::new(node.clone(), limit);
    let cluster = ClusterServer::new(cluster::Cluster::new(node.clone()));
    let maintenance = MaintenanceServer::new(maintenance::Maintenance::new(node.clone()));
    let lease = LeaseServer::new(lease::Lease::new(node.clone()));
    let health = HealthServer::new(health::Health::new(node.clone()));
    let concurrency = concurrency::Concurrency::new(node.clone());
    let reflection = reflection::service().max_decoding_message_size(limit);
    // The JSON gateway needs fully materialized responses, so this KV service does not stream them.
    let routes = Routes::new(KvServer::new(kv(false)).max_decoding_message_size(limit))
        .add_service(watch)
        .add_service(cluster.max_decoding_message_size(limit))
        .add_service(lease.max_decoding_message_size(limit))
        .add_service(maintenance.max_decoding_message_size(limit))
        .add_service(
            AuthServer::new(auth::Auth::new(node.clone())).max_decoding_message_size(limit),
        )
        .add_service(LockServer::new(concurrency.clone()).max_decoding_message_size(limit))
        .add_service(ElectionServer::new(concurrency).max_decoding_message_size(limit))
        .add_service(health.max_decoding_message_size(limit))
        .add_service(reflection::Alpha(reflection.clone()))
        .add_service(reflection)
        .into_axum_router();
    // Base64 makes values a third larger.
    let limits = gateway::GatewayLimits {
        bytes: limit.saturating_mul(2),
        message_bytes: limit,
        values: JSON_VALUES_MAX.max(node.config().max_txn_ops.saturating_mul(JSON_VALUES_PER_OP)),
        requests: node.config().limits.client_streams,
    };
    let clock = &node.platform().clock;
    let called = RequireLeader::new(Routes::from(routes.clone()).prepare(), node.clone());
    let called = DeadlineLayer::new(clock.clone()).layer(called);
    let routes = gateway::routes(&called, limits, &node.platform().disk)
        .merge(routes)
        .merge(http::routes(node, calls))
        .fallback(unserved)
        .layer(from_fn(options));
    let routes = KvFastPath::new(kv(true), limit, Routes::from(routes).prepare());
    let routes = Gzip::new(routes, limit);
    let routes = LimitLayer::new(limit, calls.received_bytes().clone()).layer(routes);
    let routes = RequireLeader::new(routes, node.clone());
    Counted::new(DeadlineLayer::new(clock.clone()).layer(routes), calls.clone(), clock.clone())
}

/// Responds to `OPTIONS` requests: CORS preflights from browsers and liveness checks from load balancers.
///
/// # Source
/// etcd `embed/serve.go`, `accessController`: every `OPTIONS` request succeeds.
async fn options(request: Request<axum::body::Body>, next: Next) -> Response<axum::body::Body> {
    if request.method() != Method::OPTIONS {
        return next.run(request).await;
    }
    let mut fine = Response::default();
    gateway::cross_origin(fine.headers_mut());
    fine
}

/// Handles an unknown path: grpc-go's "unknown service" error for gRPC, and Go's 404 page for plain HTTP.
///
/// # Source
/// grpc-go `server.go`, `handleStream`.
pub(crate) async fn unserved(request: Request<axum::body::Body>) -> Response<Body> {
    let path = request.uri().path().to_owned();
    if !is_grpc(request.headers()) {
        gateway::drain(request).await;
        return no_page();
    }
    Status::from(ProtocolError::Service(service(&path).to_owned())).into_http()
}

fn no_page() -> Response<Body> {
    let mut missing = Response::new(Body::new("404 page not found\n".to_owned()));
    *missing.status_mut() = StatusCode::NOT_FOUND;
    missing
}

/// Returns the service name in a gRPC path.
fn service(path: &str) -> &str {
    path.trim_start_matches('/').split('/').next().unwrap_or_default()
}
