//! The service behind `--listen-metrics-urls`, which responds as soon as the address is bound.
//!
//! Startup can be slow: an initial member waits for its peers, and a corrupt member for a copy of the state. A restart
//! would not help, so the member reports itself as live but not ready in the meantime, and says why.

use std::convert::Infallible;
use std::future::ready;
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Context, Poll};

use http::header::CONTENT_TYPE;
use http::{HeaderValue, Request, Response, StatusCode};
use mettle_core::consensus::types::MemberKind;
use mettle_core::node::Handle;
use mettle_core::node::wait_reasons::Wait;
use mettle_core::platform::BoxFuture;
use tonic::Status;
use tonic::body::Body;
use tonic::service::Routes;
use tower_service::Service;

use super::Calls;
use super::metrics::Page;

/// Serves only the health, version and metrics endpoints. [`MetricsService::open`] affects all clones.
#[derive(Clone, Default)]
pub struct MetricsService {
    routes: Arc<OnceLock<Routes>>,
    waiting: Arc<Mutex<Option<Waiting>>>,
}

/// Why the member has not started.
struct Waiting {
    reason: &'static str,
    /// What the member has found, and the remedy.
    message: String,
    needs_operator: bool,
}

impl MetricsService {
    /// Switches from the startup responses to the real endpoints, including on open connections.
    pub fn open(&self, node: &Handle, calls: &Arc<Calls>) {
        self.routes.get_or_init(|| Routes::from(super::http::routes(node, calls)).prepare());
    }

    /// Puts the reason for a wait into the startup responses.
    pub(crate) fn explain(&self, wait: &Wait, kind: MemberKind) {
        let needs_operator =
            matches!(wait, Wait::Conflict { .. } | Wait::Forked { .. } | Wait::SetAsideFull);
        let waiting = Waiting { reason: wait.name(), message: wait.explain(kind), needs_operator };
        *self.waiting.lock().expect("lock poisoned") = Some(waiting);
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
        if let Some(routes) = self.routes.get() {
            return Box::pin(routes.clone().call(request));
        }
        let waiting = self.waiting.lock().expect("lock poisoned");
        Box::pin(ready(Ok(starting(&request, waiting.as_ref()))))
    }
}

/// Returns the response while the member is still starting.
fn starting(request: &Request<Body>, waiting: Option<&Waiting>) -> Response<Body> {
    const TEXT: &str = "text/plain; charset=utf-8";
    let message = waiting.map_or("the member has not started yet", |it| &it.message);
    if request
        .headers()
        .get(CONTENT_TYPE)
        .is_some_and(|it| it.as_bytes().starts_with(b"application/grpc"))
    {
        return Status::unavailable(message).into_http();
    }
    let (code, kind, body) = match (request.uri().path(), waiting) {
        ("/livez" | "/livez/serializable_read", _) => (StatusCode::OK, TEXT, "ok\n".to_owned()),
        ("/health", _) => {
            let reason =
                waiting.filter(|it| it.needs_operator).map_or("RAFT NO LEADER", |_| message);
            let body = serde_json::json!({ "health": "false", "reason": reason });
            (StatusCode::SERVICE_UNAVAILABLE, "application/json", body.to_string())
        }
        ("/metrics", Some(Waiting { reason, .. })) => {
            let mut page = Page::default();
            page.gauge("etcd_server_has_leader", "Whether or not a leader exists.", 0);
            page.family(
                "mettle_startup_waiting",
                "Why the member has not started, and the remedy.",
                "gauge",
            );
            page.sample(
                "mettle_startup_waiting",
                &format!("reason={reason:?},message={message:?}"),
                1,
            );
            (StatusCode::OK, "text/plain; version=0.0.4", page.text())
        }
        _ => (StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{message}\n")),
    };
    let mut answer = Response::new(Body::new(body));
    *answer.status_mut() = code;
    answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    answer
}
