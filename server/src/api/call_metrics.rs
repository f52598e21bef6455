//! Counts client gRPC calls by method and status code, and logs slow ones.
//!
//! # Source
//! go-grpc-prometheus, which etcd uses: metric names, labels and Go's spelling of status codes. Every method is
//! exported from startup, so that `rate()` sees its first call.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body::{Frame, SizeHint};
use http_body_util::BodyExt as _;
use mettle_core::histogram::Histogram;
use mettle_core::platform::{BoxFuture, Clock};
use mettle_core::transport::is_grpc;
use prost_reflect::MethodDescriptor;
use tonic::Status;
use tonic::body::Body;
use tower_service::Service;

use super::gateway::{descriptors, path};
use super::message_count::MessageCounter;
use super::metrics::Page;
use super::protocol_error::ProtocolError;
use crate::probe;

/// The names of the gRPC status codes, indexed by code.
const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];
const CANCELED: usize = 1;
const UNKNOWN: usize = 2;

/// The proto packages of the client-facing services.
const PACKAGES: [&str; 4] = ["etcdserverpb", "v3lockpb", "v3electionpb", "grpc.health.v1"];

/// Returns the counted methods with their paths.
fn methods() -> &'static [(String, MethodDescriptor)] {
    static ALL: OnceLock<Vec<(String, MethodDescriptor)>> = OnceLock::new();
    ALL.get_or_init(|| {
        let services = descriptors().services();
        let called = services.filter(|service| PACKAGES.contains(&service.package_name()));
        let methods = called.flat_map(|service| service.methods().collect::<Vec<_>>());
        methods.map(|method| (path(&method), method)).collect()
    })
}

/// Returns the paths of the counted methods.
pub(super) fn paths() -> impl Iterator<Item = &'static str> {
    methods().iter().map(|(path, _)| path.as_str())
}

/// Call metrics for all client methods.
#[derive(Debug)]
pub struct Calls {
    methods: BTreeMap<&'static str, Arc<Method>>,
    received_bytes: Arc<AtomicU64>,
    slow: Duration,
}

#[derive(Debug)]
struct Method {
    path: &'static str,
    /// Whether the method is unary, in which case its latency depends only on the server.
    is_unary: bool,
    /// The formatted Prometheus labels for method, service and type.
    labels: String,
    started: AtomicU64,
    handled: [AtomicU64; CODES.len()],
    times: Histogram,
    sent_bytes: AtomicU64,
    /// Whether the client sends a stream. Otherwise each call has one request.
    is_client_streaming: bool,
    streamed_requests: AtomicU64,
    responses: AtomicU64,
}

impl Method {
    fn of(path: &'static str, method: &MethodDescriptor) -> Method {
        let kind = match (method.is_client_streaming(), method.is_server_streaming()) {
            (false, false) => "unary",
            (true, false) => "client_stream",
            (false, true) => "server_stream",
            (true, true) => "bidi_stream",
        };
        let (name, service) = (method.name(), method.parent_service());
        let service = service.full_name();
        Method {
            path,
            is_unary: kind == "unary",
            labels: format!(r#"grpc_method="{name}",grpc_service="{service}",grpc_type="{kind}""#),
            started: AtomicU64::new(0),
            handled: Default::default(),
            times: Histogram::default(),
            sent_bytes: AtomicU64::new(0),
            is_client_streaming: method.is_client_streaming(),
            streamed_requests: AtomicU64::new(0),
            responses: AtomicU64::new(0),
        }
    }

    /// Counts the requests of a client stream as they are read.
    fn count_requests(self: &Arc<Self>, body: Body) -> Body {
        if !self.is_client_streaming {
            return body;
        }
        let (method, mut messages) = (Arc::clone(self), MessageCounter::default());
        Body::new(body.map_frame(move |frame| {
            let begun = frame.data_ref().map_or(0, |bytes| messages.begun_in(bytes));
            method.streamed_requests.fetch_add(begun, Ordering::Relaxed);
            frame
        }))
    }
}

/// Given a call that matches no known method, returns grpc-go's "unknown method" error if its service is known.
fn unknown_method(request: &Request<Body>) -> Option<ProtocolError> {
    let (service, method) = request.uri().path().strip_prefix('/')?.split_once('/')?;
    let is_known = methods().iter().any(|(_, it)| it.parent_service().full_name() == service);
    (is_known && is_grpc(request.headers()))
        .then(|| ProtocolError::Method { method: method.to_owned(), service: service.to_owned() })
}

impl Calls {
    /// Creates zeroed metrics. Unary calls that take longer than `slow` are logged.
    pub(crate) fn new(slow: Duration) -> Calls {
        let methods = methods().iter().map(|(path, method)| Method::of(path, method));
        let methods = methods.map(|method| (method.path, Arc::new(method))).collect();
        Calls { methods, received_bytes: Arc::default(), slow }
    }

    /// Returns the counter of request bytes, which the size-limit layer updates.
    pub(super) fn received_bytes(&self) -> &Arc<AtomicU64> {
        &self.received_bytes
    }

    fn begin(&self, path: &str, clock: &Arc<dyn Clock>) -> Option<Call> {
        let method = self.methods.get(path)?.clone();
        if method.started.fetch_add(1, Ordering::Relaxed) == 0 {
            probe::reached(method.path);
        }
        let (began, clock) = (clock.now(), clock.clone());
        Some(Call { method, clock, began, slow: self.slow, code: CANCELED })
    }

    /// Writes the call metrics to `page`.
    pub(super) fn write_metrics(&self, page: &mut Page) {
        let mut by_method = |name, about, count: fn(&Method) -> &AtomicU64| {
            page.family(name, about, "counter");
            for method in self.methods.values() {
                page.sample(name, &method.labels, count(method).load(Ordering::Relaxed));
            }
        };
        by_method("grpc_server_started_total", "Number of gRPC calls started.", |it| &it.started);
        by_method("grpc_server_msg_sent_total", "Number of responses sent.", |it| &it.responses);
        by_method("grpc_server_msg_received_total", "Number of requests received.", |it| {
            if it.is_client_streaming { &it.streamed_requests } else { &it.started }
        });
        let name = "etcd_server_client_requests_total";
        page.family(name, "Number of gRPC calls started, by type.", "counter");
        for (kind, is_unary) in [("unary", true), ("stream", false)] {
            let methods = self.methods.values().filter(|method| method.is_unary == is_unary);
            let started: u64 = methods.map(|method| method.started.load(Ordering::Relaxed)).sum();
            page.sample(name, &format!("client_api_version=\"unknown\",type=\"{kind}\""), started);
        }
        let name = "grpc_server_handled_total";
        page.family(name, "Number of gRPC calls completed, by status code.", "counter");
        for method in self.methods.values() {
            for (code, count) in CODES.iter().zip(&method.handled) {
                let labels = format!("grpc_code=\"{code}\",{}", method.labels);
                page.sample(name, &labels, count.load(Ordering::Relaxed));
            }
        }
        let name = "grpc_server_handling_seconds";
        page.family(name, "Latency of gRPC calls, in seconds.", "histogram");
        for method in self.methods.values() {
            page.times(name, &method.labels, &method.times);
        }
        page.counter(
            "etcd_network_client_grpc_received_bytes_total",
            "Bytes received from gRPC clients.",
            self.received_bytes.load(Ordering::Relaxed),
        );
        page.counter(
            "etcd_network_client_grpc_sent_bytes_total",
            "Bytes sent to gRPC clients.",
            self.methods
                .values()
                .map(|method| method.sent_bytes.load(Ordering::Relaxed))
                .sum::<u64>(),
        );
    }
}

/// A call in flight. It counts as cancelled if it is dropped before its status is sent.
struct Call {
    method: Arc<Method>,
    clock: Arc<dyn Clock>,
    began: Instant,
    slow: Duration,
    code: usize,
}

impl Call {
    /// Records the gRPC status from response headers or trailers. Returns whether there was one.
    fn look(&mut self, headers: &HeaderMap) -> bool {
        let Some(status) = headers.get(Status::GRPC_STATUS) else { return false };
        let code = status.to_str().ok().and_then(|code| code.parse().ok());
        self.code = code.filter(|code| *code < CODES.len()).unwrap_or(UNKNOWN);
        true
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.method.handled[self.code].fetch_add(1, Ordering::Relaxed);
        let took = self.clock.now().saturating_duration_since(self.began);
        self.method.times.took(took);
        if self.method.is_unary && took > self.slow {
            // The message matches etcd's (`v3rpc/interceptor.go`, `logExpensiveRequestStats`).
            tracing::warn!(
                call = self.method.path,
                took = ?took,
                code = CODES[self.code],
                "request stats"
            );
        }
    }
}

/// Middleware that records metrics for each gRPC call.
#[derive(Clone)]
pub struct Counted<S> {
    inner: S,
    calls: Arc<Calls>,
    clock: Arc<dyn Clock>,
}

impl<S> Counted<S> {
    pub(super) fn new(inner: S, calls: Arc<Calls>, clock: Arc<dyn Clock>) -> Counted<S> {
        Counted { inner, calls, clock }
    }
}

impl<S> Service<Request<Body>> for Counted<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Some(mut call) = self.calls.begin(request.uri().path(), &self.clock) else {
            return match unknown_method(&request) {
                Some(error) => Box::pin(std::future::ready(Ok(Status::from(error).into_http()))),
                None => Box::pin(self.inner.call(request)),
            };
        };
        let work = self.inner.call(request.map(|body| call.method.count_requests(body)));
        Box::pin(async move {
            let response = work.await?;
            if call.look(response.headers()) {
                return Ok(response);
            }
            Ok(response.map(|body| {
                Body::new(CountedBody { body, call, messages: MessageCounter::default() })
            }))
        })
    }
}

/// A response body that counts the bytes sent and records the status from the trailers.
struct CountedBody {
    body: Body,
    call: Call,
    messages: MessageCounter,
}

impl http_body::Body for CountedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        if let Some(Ok(frame)) = &frame {
            if let Some(bytes) = frame.data_ref() {
                self.call.method.sent_bytes.fetch_add(bytes.len() as u64, Ordering::Relaxed);
                let begun = self.messages.begun_in(bytes);
                self.call.method.responses.fetch_add(begun, Ordering::Relaxed);
            } else if let Some(trailers) = frame.trailers_ref() {
                self.call.look(trailers);
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
