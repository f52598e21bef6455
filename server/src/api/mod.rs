//! The gRPC services of etcd, one file each: the only rooms that know protobuf.
//!
//! A request walks through them in four steps: the wire's message becomes a type of
//! [`command`](crate::command) (`convert`), what etcd refuses before it asks the cluster is refused
//! here (`validate`), the [node](crate::node::Handle) proposes or confirms a read index, and the answer
//! goes back with a header of `{cluster_id, member_id, revision, raft_term}`. Whatever is not an
//! answer is a [`Refusal`], and `status` is the one table that gives it a code and etcd's exact text. Bytes that are no
//! call at all are refused from the table in `unfit`.
//!
//! - **Range** and a Txn that only reads wait for a read index and then read the local store;
//!   serializable ones read it at once. All other changes are proposed.
//! - **Watch** is a stream of requests and a stream of answers over the hub of the `watch` room.
//! - **Lease**: the log grants and ends leases; the leader knows what each has left.
//! - The **gateway** translates JSON over HTTP into calls to these same services.
//! - **Reflection** tells a client without protos which services and messages there are.
//! - **Auth** says that it is not enabled. Its other calls are answered `Unimplemented`.

mod answer;
mod auth;
mod calls;
mod cluster;
mod convert;
mod encoded;
mod gateway;
mod gzip;
mod health;
mod http;
mod kv;
mod lease;
mod long_answer;
mod maintenance;
mod metrics;
mod only;
mod pages;
mod range_stream;
mod reflection;
mod require_leader;
mod room;
mod short_way;
mod status;
mod unfit;
mod validate;
mod versions;
mod watch;

use std::sync::Arc;

use ::http::{Method, Request, Response, StatusCode};
use axum::middleware::{Next, from_fn};
use mettle_api::etcdserverpb::auth_server::{self, AuthServer};
use mettle_api::etcdserverpb::cluster_server::{self, ClusterServer};
use mettle_api::etcdserverpb::kv_server::{self, KvServer};
use mettle_api::etcdserverpb::lease_server::{self, LeaseServer};
use mettle_api::etcdserverpb::maintenance_server::{self, MaintenanceServer};
use mettle_api::etcdserverpb::watch_server;
use mettle_api::health::health_server::{self, HealthServer};
use tonic::Status;
use tonic::body::Body;
use tonic::service::Routes;
use tonic_reflection::pb::{v1, v1alpha};
use tower_layer::Layer as _;

use crate::limits::{JSON_VALUES_MAX, JSON_VALUES_PER_OP};
use crate::node::Handle;
use crate::transport::{self, Deadline, DeadlineLayer, Limit, LimitLayer, is_grpc};

pub use calls::{Calls, Counted};
pub use gzip::Gzip;
pub use only::{Only, Protocol};
pub use pages::Pages;
pub use require_leader::RequireLeader;
pub use short_way::ShortWay;
pub use status::Refusal;
use unfit::Unfit;

/// What a message on the wire may have beyond [`Config::max_request_bytes`].
///
/// # Source
/// etcd `grpcOverheadBytes`.
///
/// [`Config::max_request_bytes`]: crate::config::Config::max_request_bytes
const OVERHEAD_BYTES: usize = 512 << 10;

/// The paths whose requests are streams: a client may be silent on them for as long as it likes.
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

/// Whether a call at this path runs until the client ends it. A stopping member does not wait for such a call.
pub(crate) fn is_endless(path: &str) -> bool {
    STREAMS.contains(&path) || path == "/grpc.health.v1.Health/Watch"
}

/// The names of the gRPC services in [`routes`].
const SERVICES: [&str; 9] = [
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

/// The probe of each error text that a member gives to clients.
pub fn refusal_probes() -> impl Iterator<Item = &'static str> {
    let texts = Refusal::ALL.map(|refusal| refusal.code_and_text().1);
    texts.into_iter().chain(Unfit::probes()).chain(transport::REFUSAL_PROBES)
}

/// The path of each method that clients can call. A member passes the probe of that name at the method's first call.
pub fn method_probes() -> impl Iterator<Item = &'static str> {
    calls::paths().chain([reflection::PATH, reflection::ALPHA_PATH])
}

/// All services of a member, each call counted, and held to its deadline and to a size.
pub fn routes(
    node: &Handle,
    calls: &Arc<Calls>,
) -> Counted<Deadline<RequireLeader<Limit<Gzip<ShortWay>>>>> {
    // The layer refuses before tonic would, whose own limit has other words.
    let limit = node.config().max_request_bytes.saturating_add(OVERHEAD_BYTES);
    let kv = |may_be_long| {
        KvServer::new(kv::Kv::new(node.clone(), may_be_long)).max_decoding_message_size(limit)
    };
    let watch = watch::Served::new(node.clone(), limit);
    let cluster = ClusterServer::new(cluster::Cluster::new(node.clone()));
    let maintenance = MaintenanceServer::new(maintenance::Maintenance::new(node.clone()));
    let lease = LeaseServer::new(lease::Lease::new(node.clone()));
    let health = HealthServer::new(health::Health::new(node.clone()));
    let reflection = reflection::service().max_decoding_message_size(limit);
    // JSON is made of whole answers.
    let routes = Routes::new(kv(false))
        .add_service(watch)
        .add_service(cluster.max_decoding_message_size(limit))
        .add_service(lease.max_decoding_message_size(limit))
        .add_service(maintenance.max_decoding_message_size(limit))
        .add_service(AuthServer::new(auth::Auth::new(node.clone())))
        .add_service(health.max_decoding_message_size(limit))
        .add_service(reflection::Alpha(reflection.clone()))
        .add_service(reflection)
        .into_axum_router();
    // In base64 a value takes a third more.
    let limits = gateway::GatewayLimits {
        bytes: limit.saturating_mul(2),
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
    let routes = ShortWay::new(kv(true), Routes::from(routes).prepare());
    let routes = Gzip::new(routes, limit);
    let routes = LimitLayer::new(limit, calls.received_bytes().clone()).layer(routes);
    let routes = RequireLeader::new(routes, node.clone());
    Counted::new(DeadlineLayer::new(clock.clone()).layer(routes), calls.clone(), clock.clone())
}

/// What a browser asks before it sends JSON, and a balancer to see whether anybody is there.
///
/// # Source
/// etcd `embed/serve.go`, `accessController`: every `OPTIONS` is fine.
async fn options(request: Request<axum::body::Body>, next: Next) -> Response<axum::body::Body> {
    if request.method() != Method::OPTIONS {
        return next.run(request).await;
    }
    let mut fine = Response::default();
    gateway::cross_origin(fine.headers_mut());
    fine
}

/// The refusal of a service that is not built, in the words of grpc-go; of a page, in Go's.
///
/// # Source
/// grpc-go `server.go`, `handleStream`.
pub(crate) async fn unserved(request: Request<axum::body::Body>) -> Response<Body> {
    let path = request.uri().path().to_owned();
    if !is_grpc(request.headers()) {
        gateway::drain(request).await;
        return no_page();
    }
    Status::from(Unfit::Service(service(&path).to_owned())).into_http()
}

fn no_page() -> Response<Body> {
    let mut missing = Response::new(Body::new("404 page not found\n".to_owned()));
    *missing.status_mut() = StatusCode::NOT_FOUND;
    missing
}

/// The service that the path of a gRPC call names.
fn service(path: &str) -> &str {
    path.trim_start_matches('/').split('/').next().unwrap_or_default()
}
