//! Builds raw HTTP/2 requests that a generated gRPC client could not send.

use std::convert::Infallible;

use bytes::{BufMut as _, Bytes};
use futures_util::stream::{self, StreamExt as _};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, Request};
use http_body::Frame;
use http_body_util::{BodyExt as _, Full, StreamBody};
use mettle_checker::history::WatchCreateRequest;
use mettle_platform::transport::is_grpc;
use mettle_world::member::Member;
use tonic::body::Body;
use tonic::codegen::Service as _;
use tonic::{Code, Status};

use super::{Client, Converted, Transport};

/// Path of the gRPC `Range` method.
pub(super) const RANGE: &str = "/etcdserverpb.KV/Range";

/// A valid request body for [`json_range`].
pub(super) const JSON_KEY: &str = r#"{"key":"Zm9ybQ=="}"#;

/// Builds a gRPC request, with a `grpc-encoding` header if `encoding` is given.
pub(super) fn grpc(path: &str, encoding: Option<&str>, body: Body) -> Request<Body> {
    let mut request = Request::post(path).header(CONTENT_TYPE, "application/grpc");
    if let Some(encoding) = encoding {
        request = request.header("grpc-encoding", encoding);
    }
    request.body(body).expect("path and headers are well formed")
}

/// Builds a range request for the JSON gateway.
pub(super) fn json_range(text: &str) -> Request<Body> {
    Request::post("/v3/kv/range").body(Body::new(text.to_owned())).expect("the path is well formed")
}

/// Builds a body with one gRPC message whose length prefix claims `told_bytes`.
pub(super) fn message(is_compressed: bool, told_bytes: usize, bytes: &[u8]) -> Body {
    let mut framed = vec![u8::from(is_compressed)];
    framed.put_u32(told_bytes as u32);
    framed.extend_from_slice(bytes);
    Body::new(Full::new(Bytes::from(framed)))
}

/// Builds a body that starts a gRPC message and never finishes it.
pub(super) fn endless() -> Body {
    let first = Ok::<_, Infallible>(Frame::data(Bytes::from_static(&[0])));
    Body::new(StreamBody::new(stream::iter([first]).chain(stream::pending())))
}

/// Builds the request for a watcher that the history does not record.
pub(crate) fn watch_request(key: &str, end: &str) -> mettle_api::etcdserverpb::WatchRequest {
    super::to_wire::watch_create(&WatchCreateRequest {
        key: key.into(),
        range_end: end.into(),
        prev_kv: true,
        ..Default::default()
    })
}

impl Client {
    /// Reads a metric of the proxy if the client uses it, or else of `at`.
    pub(crate) async fn metric(&self, at: Member, name: &str) -> Option<i64> {
        let channel = self.proxy.as_ref().unwrap_or(&self.gateways[&at]).clone();
        let request = Request::get("/metrics").body(Body::empty()).ok()?;
        let channel = Converted(channel, Transport::Grpc, None, None);
        let page = self.raw_over(channel, request, 2_000_000_000).await.ok()?;
        let mut lines = str::from_utf8(&page).ok()?.lines();
        lines.find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
    }

    /// Sends `request` to the gRPC or gateway port, as appropriate. Returns the full response body or the error.
    pub(super) async fn raw(
        &self,
        at: Member,
        request: Request<Body>,
        deadline_ns: u64,
    ) -> Result<Bytes, Status> {
        let channel = if is_grpc(request.headers()) {
            self.channel(at)
        } else {
            Converted(self.gateways[&at].clone(), Transport::Grpc, self.token(false), None)
        };
        self.raw_over(channel, request, deadline_ns).await
    }

    /// Gets a page of `at` without credentials. Returns whether the HTTP status is a success, and the text.
    pub(crate) async fn http_page(
        &self,
        at: Member,
        path: &str,
        deadline_ns: u64,
    ) -> Result<(bool, String), Status> {
        let request = Request::get(path).body(Body::empty()).expect("the path is well formed");
        let channel = Converted(self.gateways[&at].clone(), Transport::Grpc, None, None);
        match self.raw_over(channel, request, deadline_ns).await {
            Ok(page) => Ok((true, String::from_utf8_lossy(&page).into_owned())),
            Err(page) if page.code() == Code::NotFound => Ok((false, page.message().to_owned())),
            Err(status) => Err(status),
        }
    }

    /// Sends `request` over `channel`. Returns the full response body or the error.
    pub(super) async fn raw_over(
        &self,
        mut channel: Converted,
        request: Request<Body>,
        deadline_ns: u64,
    ) -> Result<Bytes, Status> {
        let calling = async {
            let (head, body) = channel.call(request).await?.into_parts();
            check_status(&head.headers)?;
            let body = body.collect().await?;
            body.trailers().map_or(Ok(()), check_status)?;
            let body = body.to_bytes();
            if head.status.is_success() { Ok(body) } else { Err(gateway_error(&body)) }
        };
        let late = || Status::deadline_exceeded("timed out waiting for a response");
        self.within(deadline_ns, calling).await.ok_or_else(late)?
    }
}

fn check_status(headers: &HeaderMap) -> Result<(), Status> {
    Status::from_header_map(headers).filter(|status| status.code() != Code::Ok).map_or(Ok(()), Err)
}

/// Parses a gateway error body. Any other body maps to `NotFound`, a code that no injected fault can cause.
fn gateway_error(page: &[u8]) -> Status {
    #[derive(serde::Deserialize)]
    struct Refusal {
        code: i32,
        message: String,
    }
    match serde_json::from_slice(page) {
        Ok(Refusal { code, message }) => Status::new(code.into(), message),
        Err(_) => Status::not_found(String::from_utf8_lossy(page)),
    }
}
