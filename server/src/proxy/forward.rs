//! The one way by which a caller's request reaches the cluster. A write is never sent twice.

use std::future::ready;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::stream::{self, StreamExt as _};
use http::{HeaderMap, HeaderValue, Request, Response, header};
use http_body::{Body as _, Frame};
use http_body_util::{BodyExt as _, BodyStream, Full, Limited, StreamBody};
use mettle_api::etcdserverpb as pb;
use mettle_core::command::AuthError;
use mettle_core::platform::BoxFuture;
use mettle_core::transport::{PREFIX_BYTES, never_sent};
use tonic::body::Body;
use tonic::{Code, Status};
use tower_service::Service;

use super::caller::{Caller, StreamConnection};
use super::inflow::reserving;
use super::method::{self, AUTHENTICATE, MethodKind, RANGE, WATCH};
use crate::api::{Refusal, STREAMS};
use crate::planted;

/// Maximum attempts for a request that could not be sent, or a read whose response did not fit in memory.
const ATTEMPTS_MAX: u32 = 4;

/// The memory of a download: a message on each side of the proxy, and its stream's flow control window.
const DOWNLOAD_BYTES: usize = 3 << 20;

/// The cluster, as a transport that acts for one caller. It ignores the headers of the requests that it is given.
#[derive(Clone)]
pub(super) struct Upstream(pub(super) Arc<Caller>);

impl Service<Request<Body>> for Upstream {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let (caller, (head, body)) = (Arc::clone(&self.0), request.into_parts());
        Box::pin(async move {
            let response = forward(&caller, head.uri.path(), body).await?;
            let is_watch = head.uri.path() == WATCH;
            Ok(response.map(|body| if is_watch { reserving(body, caller) } else { body }))
        })
    }
}

async fn forward(caller: &Caller, path: &str, body: Body) -> Result<Response<Body>, Status> {
    let (Caller { state, memory, .. }, kind) = (caller, MethodKind::of(path));
    // Without a token, the cluster would run the request as the user in the proxy's certificate.
    let is_masked =
        state.setup.config.has_certificate && !caller.has_token() && path != AUTHENTICATE;
    if STREAMS.contains(&path) {
        return send(caller, path, body, is_masked).await;
    }
    let body = read_request(body, state.setup.message_bytes()).await?;
    let is_masked =
        is_masked && !(method::is_monitoring(path, &body) && (state.setup.names_no_user)());
    if kind == MethodKind::Download {
        memory.wait_to_read(&*state.clock, DOWNLOAD_BYTES).await?;
    }
    for attempt in 1..=ATTEMPTS_MAX {
        let (head, rest) =
            match send(caller, path, Body::new(Full::new(body.clone())), is_masked).await {
                Err(status)
                    if never_sent(&status)
                        && status.code() == Code::Unavailable
                        && attempt < ATTEMPTS_MAX =>
                {
                    continue;
                }
                Ok(response) if kind.is_unary() && !response.body().is_end_stream() => {
                    response.into_parts()
                }
                other => return other,
            };
        let mut response = Buffered { frames: Vec::new(), bytes: 0, rest };
        response.fill(PREFIX_BYTES).await?;
        let length = response
            .data()
            .take(PREFIX_BYTES)
            .skip(1)
            .fold(0, |sum, byte| sum << 8 | usize::from(byte));
        state.setup.check_response(length)?;
        if !memory.take(length) && method::is_read(path, &body) {
            // The member would close the shared connection if this response waited unread.
            drop(response);
            memory.wait_to_read(&*state.clock, length).await?;
            continue;
        }
        response.fill(PREFIX_BYTES + length).await?;
        if kind == MethodKind::IndirectWrite {
            // Every response has its header in field 1.
            let decoded =
                method::decode::<pb::LeaseRevokeResponse>(&response.data().collect::<Vec<_>>());
            state.wrote(decoded.and_then(|it| it.header));
        }
        return Ok(Response::from_parts(head, response.into_body()));
    }
    Err(Refusal::TooManyRequests.into())
}

fn read_request(body: Body, message_bytes: usize) -> BoxFuture<'static, Result<Bytes, Status>> {
    // The namespace can enlarge a request that has passed the listener's limit, so this one is generous.
    let body = Body::new(Limited::new(body, message_bytes.saturating_mul(2)));
    Box::pin(async { Ok(body.collect().await?.to_bytes()) })
}

/// Makes one attempt. A masked request gets an invalid token, which the cluster ignores if authentication is disabled.
async fn send(
    caller: &Caller,
    path: &str,
    body: Body,
    is_masked: bool,
) -> Result<Response<Body>, Status> {
    let request = Request::post(path).body(body);
    let mut request = request.map_err(|_| Status::unimplemented("malformed method name"))?;
    let headers = request.headers_mut();
    headers.clone_from(&caller.headers);
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    headers.insert(header::TE, HeaderValue::from_static("trailers"));
    if is_masked {
        headers.insert("token", HeaderValue::from_static("anonymous"));
    }
    let (client, kind) = (&caller.state.client, MethodKind::of(path));
    let shared = client.anonymous_endpoint().await?;
    let own = (!kind.is_unary()).then(|| caller.stream_connection(&shared, kind));
    let own = if planted!("proxy_stall_reaches_member") { None } else { own };
    let mut endpoint = own.as_ref().map_or(shared, |own| own.endpoint.clone());
    let response = endpoint.call(request).await;
    let failure = match &response {
        Ok(response) => Status::from_header_map(response.headers()),
        Err(status) => Some(status.clone()),
    };
    match failure {
        // An expired deadline may be due to the caller alone.
        Some(status) if status.code() == Code::Unavailable => {
            client.report(&endpoint, &status).await;
        }
        // The caller sent no token. It gets etcd's errors for a certificate without a user.
        Some(status) if is_masked && status.code() == Code::Unauthenticated => {
            let error = if path == RANGE { AuthError::Denied } else { AuthError::UserEmpty };
            return Err(Refusal::Auth(error).into());
        }
        None if !kind.is_unary() => return Ok(response?.map(|body| streamed(body, own))),
        _ => {}
    }
    response
}

/// Ties a stream to its connection, and reports a failure as a status, on which clients reopen the stream.
fn streamed(body: Body, connection: Option<Arc<StreamConnection>>) -> Body {
    let frames = BodyStream::new(body).scan(connection, |_, frame| {
        ready(Some(frame.or_else(|status| {
            let mut trailers = HeaderMap::new();
            status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))
        })))
    });
    Body::new(StreamBody::new(frames))
}

/// A response body whose beginning has been read.
struct Buffered {
    frames: Vec<Frame<Bytes>>,
    bytes: usize,
    rest: Body,
}

impl Buffered {
    /// Reads until `bytes` are buffered or the body has ended.
    async fn fill(&mut self, bytes: usize) -> Result<(), Status> {
        while self.bytes < bytes {
            let Some(frame) = self.rest.frame().await.transpose()? else {
                self.rest = Body::empty();
                break;
            };
            self.bytes += frame.data_ref().map_or(0, Bytes::len);
            self.frames.push(frame);
        }
        Ok(())
    }

    fn data(&self) -> impl Iterator<Item = u8> {
        self.frames.iter().filter_map(Frame::data_ref).flatten().copied()
    }

    fn into_body(self) -> Body {
        Body::new(StreamBody::new(
            stream::iter(self.frames).map(Ok).chain(BodyStream::new(self.rest)),
        ))
    }
}
