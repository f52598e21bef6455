//! The JSON gateway, which serves `/v3/…` as JSON over HTTP for clients without gRPC.
//!
//! Each request is translated into a gRPC call and passed to the same services that external calls reach, and the
//! response is translated back. The translation is driven by the protobuf descriptors and has no per-method logic.
//!
//! # Source
//! Paths: the `google.api.http` options of etcd's `rpc.proto`. JSON format: etcd 3.4.23, observed with curl: proto
//! field names, 64-bit numbers as strings, bytes in base64, zero fields omitted, unknown fields ignored.

mod converter;
mod field_names;
mod requests;
mod responses;
mod scanner;

use std::sync::{Arc, OnceLock};

use axum::Router;
use axum::response::IntoResponse as _;
use axum::routing::any;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, HeaderName};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use http_body::Body as _;
use http_body_util::BodyExt as _;
use mettle_core::platform::Disk;
use mettle_core::transport::Deadline;
use prost_reflect::{DescriptorPool, MethodDescriptor};
use tokio::sync::Semaphore;
use tonic::body::Body;
use tonic::service::Routes;
use tower_service::Service as _;

use super::RequireLeader;
use super::http::text;
use requests::Requests;
use responses::answer;

/// Each path below `/v3`, with the gRPC service and method that it maps to.
const PATHS: [(&str, &str, &str); 51] = [
    ("kv/range", "etcdserverpb.KV", "Range"),
    ("kv/put", "etcdserverpb.KV", "Put"),
    ("kv/deleterange", "etcdserverpb.KV", "DeleteRange"),
    ("kv/txn", "etcdserverpb.KV", "Txn"),
    ("kv/compaction", "etcdserverpb.KV", "Compact"),
    ("watch", "etcdserverpb.Watch", "Watch"),
    ("lease/grant", "etcdserverpb.Lease", "LeaseGrant"),
    ("lease/revoke", "etcdserverpb.Lease", "LeaseRevoke"),
    ("kv/lease/revoke", "etcdserverpb.Lease", "LeaseRevoke"),
    ("lease/keepalive", "etcdserverpb.Lease", "LeaseKeepAlive"),
    ("lease/timetolive", "etcdserverpb.Lease", "LeaseTimeToLive"),
    ("kv/lease/timetolive", "etcdserverpb.Lease", "LeaseTimeToLive"),
    ("lease/leases", "etcdserverpb.Lease", "LeaseLeases"),
    ("kv/lease/leases", "etcdserverpb.Lease", "LeaseLeases"),
    ("auth/status", "etcdserverpb.Auth", "AuthStatus"),
    ("auth/authenticate", "etcdserverpb.Auth", "Authenticate"),
    ("auth/enable", "etcdserverpb.Auth", "AuthEnable"),
    ("auth/disable", "etcdserverpb.Auth", "AuthDisable"),
    ("auth/user/add", "etcdserverpb.Auth", "UserAdd"),
    ("auth/user/get", "etcdserverpb.Auth", "UserGet"),
    ("auth/user/list", "etcdserverpb.Auth", "UserList"),
    ("auth/user/delete", "etcdserverpb.Auth", "UserDelete"),
    ("auth/user/changepw", "etcdserverpb.Auth", "UserChangePassword"),
    ("auth/user/grant", "etcdserverpb.Auth", "UserGrantRole"),
    ("auth/user/revoke", "etcdserverpb.Auth", "UserRevokeRole"),
    ("auth/role/add", "etcdserverpb.Auth", "RoleAdd"),
    ("auth/role/get", "etcdserverpb.Auth", "RoleGet"),
    ("auth/role/list", "etcdserverpb.Auth", "RoleList"),
    ("auth/role/delete", "etcdserverpb.Auth", "RoleDelete"),
    ("auth/role/grant", "etcdserverpb.Auth", "RoleGrantPermission"),
    ("auth/role/revoke", "etcdserverpb.Auth", "RoleRevokePermission"),
    ("lock/lock", "v3lockpb.Lock", "Lock"),
    ("lock/unlock", "v3lockpb.Lock", "Unlock"),
    ("election/campaign", "v3electionpb.Election", "Campaign"),
    ("election/proclaim", "v3electionpb.Election", "Proclaim"),
    ("election/leader", "v3electionpb.Election", "Leader"),
    ("election/observe", "v3electionpb.Election", "Observe"),
    ("election/resign", "v3electionpb.Election", "Resign"),
    ("cluster/member/add", "etcdserverpb.Cluster", "MemberAdd"),
    ("cluster/member/remove", "etcdserverpb.Cluster", "MemberRemove"),
    ("cluster/member/update", "etcdserverpb.Cluster", "MemberUpdate"),
    ("cluster/member/list", "etcdserverpb.Cluster", "MemberList"),
    ("cluster/member/promote", "etcdserverpb.Cluster", "MemberPromote"),
    ("maintenance/alarm", "etcdserverpb.Maintenance", "Alarm"),
    ("maintenance/status", "etcdserverpb.Maintenance", "Status"),
    ("maintenance/defragment", "etcdserverpb.Maintenance", "Defragment"),
    ("maintenance/downgrade", "etcdserverpb.Maintenance", "Downgrade"),
    ("maintenance/hash", "etcdserverpb.Maintenance", "Hash"),
    ("maintenance/hashkv", "etcdserverpb.Maintenance", "HashKV"),
    ("maintenance/snapshot", "etcdserverpb.Maintenance", "Snapshot"),
    ("maintenance/transfer-leadership", "etcdserverpb.Maintenance", "MoveLeader"),
];

/// Maximum number of bytes drained from the body of a rejected request.
const DRAINED_MAX: usize = 1 << 20;

/// The CORS response headers.
const CROSS_ORIGIN: [(&str, &str); 3] = [
    ("access-control-allow-headers", "accept, content-type, authorization"),
    ("access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE"),
    ("access-control-allow-origin", "*"),
];

/// Request limits of the JSON gateway.
#[derive(Clone, Copy, Debug)]
pub(super) struct GatewayLimits {
    /// Maximum request size in bytes.
    pub(super) bytes: usize,
    /// Maximum size of the request as a protobuf message, in bytes.
    pub(super) message_bytes: usize,
    /// Maximum number of JSON values in a request.
    pub(super) values: usize,
    /// Maximum concurrent requests; the rest wait. In etcd, all gateway requests are streams of one connection.
    pub(super) requests: u32,
}

/// The gRPC services, wrapped so that the deadline and require-leader headers apply as they do over gRPC.
type Services = Deadline<RequireLeader<Routes>>;

/// Builds the gateway's routes under `/v3`, and under `/v3beta` for etcd 3.3 clients.
pub(super) fn routes(services: &Services, limits: GatewayLimits, disk: &Arc<dyn Disk>) -> Router {
    let places = (limits.requests as usize).min(Semaphore::MAX_PERMITS);
    let places = Arc::new(Semaphore::new(places));
    let mut router = Router::new();
    for root in ["/v3", "/v3beta"] {
        router = router.route(
            &format!("{root}/{{*path}}"),
            any(async |request| {
                drain(request).await;
                page(StatusCode::NOT_FOUND)
            }),
        );
        for (path, service, method) in PATHS {
            let (services, places, disk) = (services.clone(), places.clone(), disk.clone());
            let call = async move |request: Request<axum::body::Body>| {
                let place = places.acquire_owned().await.expect("the semaphore is never closed");
                let called = called(services, Call::of(service, method), limits, disk, request);
                called.await.map(|body| match body.size_hint().exact() {
                    Some(_) => body,
                    // A streaming response holds its concurrency permit until it ends.
                    None => Body::new(body.map_frame(move |frame| (frame, &place).0)),
                })
            };
            router = router.route(&format!("{root}/{path}"), any(call));
        }
    }
    router
}

/// Drains the body of a rejected request, because curl reports a stream reset as an error. A body of unknown
/// length may be a stream whose sender waits for the response, so it is not drained.
pub(super) async fn drain(request: Request<axum::body::Body>) {
    if request.headers().contains_key(CONTENT_LENGTH) {
        let _ = axum::body::to_bytes(request.into_body(), DRAINED_MAX).await;
    }
}

/// A gRPC method's descriptors: one for parsing JSON requests and one for writing JSON responses.
#[derive(Clone, Debug)]
struct Call {
    for_requests: MethodDescriptor,
    for_responses: MethodDescriptor,
}

impl Call {
    fn of(service: &str, method: &str) -> Call {
        static FOR_RESPONSES: OnceLock<DescriptorPool> = OnceLock::new();
        let find = |pool: &DescriptorPool| {
            let service = pool.get_service_by_name(service);
            let mut methods = service.iter().flat_map(prost_reflect::ServiceDescriptor::methods);
            methods.find(|found| found.name() == method).expect("the method exists in the protos")
        };
        Call {
            for_requests: find(descriptors()),
            for_responses: find(FOR_RESPONSES.get_or_init(field_names::for_responses)),
        }
    }

    fn path(&self) -> String {
        path(&self.for_requests)
    }
}

/// Returns a method's gRPC path, such as `/etcdserverpb.KV/Range`.
pub(super) fn path(method: &MethodDescriptor) -> String {
    format!("/{}/{}", method.parent_service().full_name(), method.name())
}

/// Returns the descriptors of all services, with the JSON field names that requests may use.
pub(super) fn descriptors() -> &'static DescriptorPool {
    static FOR_REQUESTS: OnceLock<DescriptorPool> = OnceLock::new();
    FOR_REQUESTS.get_or_init(field_names::for_requests)
}

/// Builds a plain-text HTTP error for a request that reaches no gRPC service.
fn page(code: StatusCode) -> Response<Body> {
    let said = format!("{}\n", code.canonical_reason().unwrap_or_default());
    text(code, said).into_response().map(Body::new)
}

async fn called(
    mut services: Services,
    method: Call,
    limits: GatewayLimits,
    disk: Arc<dyn Disk>,
    request: Request<axum::body::Body>,
) -> Response<Body> {
    let mut response = if request.method() == Method::POST {
        let (head, body) = request.into_parts();
        let requests = Requests::new(Body::new(body), &method.for_requests, limits, disk.clone());
        let mut call = Request::new(Body::new(requests));
        *call.method_mut() = Method::POST;
        *call.uri_mut() = method.path().parse().expect("a gRPC method path is a valid URI");
        *call.headers_mut() = metadata(head.headers);
        let kind = "application/grpc".parse().expect("a valid header value");
        call.headers_mut().insert(CONTENT_TYPE, kind);
        let Ok(answered) = services.call(call).await;
        answer(answered, &method.for_responses, disk).await
    } else {
        page(StatusCode::METHOD_NOT_ALLOWED)
    };
    cross_origin(response.headers_mut());
    response
}

/// Converts HTTP headers to gRPC metadata: `Grpc-Metadata-NAME` becomes `NAME`.
fn metadata(mut headers: HeaderMap) -> HeaderMap {
    let renamed = headers.iter().filter_map(|(name, value)| {
        let name: HeaderName = name.as_str().strip_prefix("grpc-metadata-")?.parse().ok()?;
        Some((name, value.clone()))
    });
    for (name, value) in renamed.collect::<Vec<_>>() {
        // This fails only if the map has reached its size limit.
        let _ = headers.try_insert(name, value);
    }
    headers
}

/// Removes the headers that [`cross_origin`] adds.
pub(super) fn remove_cross_origin(headers: &mut HeaderMap) {
    for (name, _) in CROSS_ORIGIN {
        headers.remove(name);
    }
}

/// Adds the CORS headers that let pages from other origins read the response.
pub(super) fn cross_origin(headers: &mut HeaderMap) {
    for (name, value) in CROSS_ORIGIN {
        headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_path_stands_for_a_method() {
        for (_, service, method) in PATHS {
            let path = format!("/{service}/{method}");
            assert_eq!(Call::of(service, method).path(), path);
        }
    }

    #[test]
    fn every_stream_of_requests_may_be_silent() {
        let reflection = [crate::api::reflection::PATH, crate::api::reflection::ALPHA_PATH];
        let mut streams = Vec::from(reflection.map(str::to_owned));
        for service in descriptors().services().filter(|it| it.package_name() == "etcdserverpb") {
            let methods = service.methods().filter(MethodDescriptor::is_client_streaming);
            streams.extend(methods.map(|method| path(&method)));
        }
        for (path, service, method) in PATHS {
            if Call::of(service, method).for_requests.is_client_streaming() {
                streams.extend([format!("/v3/{path}"), format!("/v3beta/{path}")]);
            }
        }
        streams.sort_unstable();
        assert_eq!(streams, crate::api::STREAMS);
    }
}
