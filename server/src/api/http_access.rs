//! Restricts plain HTTP on a client listener: allowed hosts, allowed origins, and whether the gateway is served.
//!
//! # Source
//! etcd `embed/serve.go`, `accessController`.

use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::Either;
use http::header::{ACCESS_CONTROL_ALLOW_ORIGIN, HOST, ORIGIN, VARY};
use http::{HeaderValue, Request, Response, StatusCode, Version};
use mettle_core::node::Handle;
use mettle_core::platform::{BoxFuture, TlsSession};
use mettle_core::transport::is_grpc;
use tonic::body::Body;
use tower_service::Service;

use super::{gateway, no_page};

const WRONG_HOST: &str = "the Host header is not in --host-whitelist; add it, or use TLS\n";
const WRONG_ORIGIN: &str = "the Origin header is not in --cors; add it to allow that web page\n";
const COMMON_NAME: &str = "CommonName of client sending a request against gateway will be ignored and not used as expected\n";

/// The restrictions on plain HTTP. The default refuses only web pages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HttpConfig {
    /// The host names that a request without TLS may name (`--host-whitelist`); `None` allows any.
    pub hosts: Option<Vec<String>>,
    /// The origins whose pages may send requests (`--cors`); `*` stands for any.
    pub origins: Vec<String>,
    /// Whether the JSON gateway at `/v3/` is disabled (`--enable-grpc-gateway=false`).
    pub hides_gateway: bool,
}

/// Middleware that enforces an [`HttpConfig`].
#[derive(Clone)]
pub struct HttpAccess<S> {
    inner: S,
    node: Handle,
    config: Arc<HttpConfig>,
}

impl<S> HttpAccess<S> {
    /// Wraps `inner`.
    pub fn new(inner: S, node: Handle, config: Arc<HttpConfig>) -> Self {
        HttpAccess { inner, node, config }
    }

    fn allows_any_origin(&self) -> bool {
        self.config.origins.iter().any(|origin| origin == "*")
    }

    /// Returns the response to a request that must not be served.
    fn refusal(&self, request: &Request<Body>) -> Option<Response<Body>> {
        let session = request.extensions().get::<TlsSession>().filter(|it| it.is_established());
        // DNS rebinding lets a foreign page send requests here under its own host name. TLS prevents that.
        if session.is_none() && !allows(self.config.hosts.as_deref(), host(request)) {
            tracing::warn!(host = host(request), "rejected an HTTP request for an unlisted host");
            return Some(text(StatusCode::MISDIRECTED_REQUEST, WRONG_HOST));
        }
        // Withholding the CORS headers is not enough: a browser sends a simple POST without asking first.
        if let Some(origin) = request.headers().get(ORIGIN)
            && !self.allows_any_origin()
            && !origin.to_str().is_ok_and(|it| allows(Some(&self.config.origins), it))
        {
            tracing::warn!(?origin, "rejected an HTTP request from an unlisted origin");
            return Some(text(StatusCode::FORBIDDEN, WRONG_ORIGIN));
        }
        if !is_gateway(request) {
            return None;
        }
        if self.config.hides_gateway {
            return Some(no_page());
        }
        let expects_its_name = session.and_then(TlsSession::common_name).is_some()
            && self.node.authenticator().config().trusts_common_name
            && self.node.store().auth().policy().is_enabled;
        expects_its_name.then(|| text(StatusCode::BAD_REQUEST, COMMON_NAME))
    }
}

fn is_gateway(request: &Request<Body>) -> bool {
    ["/v3/", "/v3beta/"].iter().any(|root| request.uri().path().starts_with(root))
}

fn allows(list: Option<&[String]>, value: &str) -> bool {
    list.is_none_or(|list| list.iter().any(|listed| listed.eq_ignore_ascii_case(value)))
}

/// Returns the requested host, without its port or brackets.
fn host(request: &Request<Body>) -> &str {
    let header =
        request.headers().get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let authority = request.uri().authority().map_or(header, http::uri::Authority::as_str);
    match authority.strip_prefix('[') {
        Some(address) => address.split(']').next(),
        None => authority.split(':').next(),
    }
    .unwrap_or_default()
}

fn text(code: StatusCode, text: &str) -> Response<Body> {
    let mut response = Response::new(Body::new(text.to_owned()));
    *response.status_mut() = code;
    response
}

impl<S> Service<Request<Body>> for HttpAccess<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<BoxFuture<'static, Result<Response<Body>, Infallible>>, S::Future>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.inner.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        // A web page can fake gRPC's content type, so also require HTTP/2, which browsers use only with TLS.
        if request.version() == Version::HTTP_2
            && is_grpc(request.headers())
            && !is_gateway(&request)
        {
            return Either::Right(self.inner.call(request));
        }
        if let Some(refusal) = self.refusal(&request) {
            return Either::Left(Box::pin(async move {
                gateway::drain(request.map(axum::body::Body::new)).await;
                Ok(refusal)
            }));
        }
        if self.allows_any_origin() {
            return Either::Right(self.inner.call(request));
        }
        let origin = request.headers().get(ORIGIN).cloned();
        let called = self.inner.call(request);
        Either::Left(Box::pin(async move {
            let Ok(mut response) = called.await;
            let headers = response.headers_mut();
            headers.insert(VARY, HeaderValue::from_static("origin"));
            match origin {
                Some(origin) => drop(headers.insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin)),
                None => gateway::remove_cross_origin(headers),
            }
            Ok(response)
        }))
    }
}
