//! The service behind `--listen-metrics-urls`, which responds as soon as the address is bound.
//!
//! Startup can be slow: an initial member waits for its peers, and a corrupt member for a copy of the state. A restart
//! would not help, so the member reports itself as live but not ready in the meantime.

use std::convert::Infallible;
use std::future::ready;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, StatusCode};
use mettle_core::node::Handle;
use mettle_core::platform::BoxFuture;
use tonic::body::Body;
use tonic::service::Routes;
use tower_service::Service;

use super::Calls;

/// Serves only the health, version and metrics endpoints. [`MetricsService::open`] affects all clones.
#[derive(Clone, Default)]
pub struct MetricsService(Arc<OnceLock<Routes>>);

impl MetricsService {
    /// Switches from the startup responses to the real endpoints, including on open connections.
    pub fn open(&self, node: &Handle, calls: &Arc<Calls>) {
        self.0.get_or_init(|| Routes::from(super::http::routes(node, calls)).prepare());
    }
}

impl Service<Request<Body>> for MetricsService {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // Routes are always ready.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        match self.0.get() {
            Some(routes) => Box::pin(routes.clone().call(request)),
            None => Box::pin(ready(Ok(starting(request.uri().path())))),
        }
    }
}

/// Returns the response for `path` while the member is still starting.
fn starting(path: &str) -> Response<Body> {
    const TEXT: &str = "text/plain; charset=utf-8";
    const UNHEALTHY: &str = r#"{"health":"false","reason":"RAFT NO LEADER"}"#;
    let (code, kind, said) = match path {
        "/livez" | "/livez/serializable_read" => (StatusCode::OK, TEXT, "ok\n"),
        "/health" => (StatusCode::SERVICE_UNAVAILABLE, "application/json", UNHEALTHY),
        _ => (StatusCode::SERVICE_UNAVAILABLE, TEXT, "the member has not started yet\n"),
    };
    let mut answer = Response::new(Body::new(said.to_owned()));
    *answer.status_mut() = code;
    answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    answer
}
