//! The cluster's endpoints. All requests go to one of them, until it fails.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use http::{HeaderValue, Request, Response, Uri};
use mettle_platform::BoxFuture;
use mettle_platform::transport::Channel;
use tonic::body::Body;
use tonic::{Code, Status};
use tower_service::Service;

use crate::error::is_transient;

/// The connection to one member, for use with the generated clients of `mettle_api`.
#[derive(Clone)]
pub struct Endpoint {
    index: usize,
    channel: Channel,
    /// The scheme and authority of requests, unless they are the channel's.
    origin: Option<Uri>,
    pub(crate) token: Option<HeaderValue>,
    /// Whether a member without a leader must reject requests, instead of letting them time out.
    pub(crate) needs_leader: bool,
}

impl Endpoint {
    async fn connect(&self) -> Result<(), Status> {
        self.channel.open().await.map_err(|status| {
            // With an origin, the channel's address is only a placeholder.
            let Some(origin) = self.origin.as_ref().and_then(Uri::authority) else { return status };
            let placeholder = self.channel.to().to_string();
            Status::new(status.code(), status.message().replacen(&placeholder, origin.as_str(), 1))
        })
    }
}

impl Service<Request<Body>> for Endpoint {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Status>> {
        self.channel.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        if let Some(origin) = &self.origin {
            let mut parts = origin.clone().into_parts();
            parts.path_and_query = request.uri().path_and_query().cloned().or(parts.path_and_query);
            *request.uri_mut() =
                Uri::from_parts(parts).expect("the origin has a scheme and an authority");
        }
        if let Some(token) = &self.token {
            request.headers_mut().insert("token", token.clone());
        }
        if self.needs_leader {
            request.headers_mut().insert("hasleader", HeaderValue::from_static("true"));
        }
        self.channel.call(request)
    }
}

pub(crate) struct Endpoints {
    all: Vec<Endpoint>,
    current: AtomicUsize,
}

impl Endpoints {
    pub(crate) fn new(channels: impl IntoIterator<Item = (Channel, Option<Uri>)>) -> Endpoints {
        let endpoint = |(index, (channel, origin))| Endpoint {
            index,
            channel,
            origin,
            token: None,
            needs_leader: false,
        };
        let all: Vec<_> = channels.into_iter().enumerate().map(endpoint).collect();
        assert!(!all.is_empty(), "a client needs at least one endpoint");
        Endpoints { all, current: AtomicUsize::new(0) }
    }

    /// Returns the current endpoint, or the next one that accepts a connection.
    pub(crate) async fn connected(&self) -> Result<Endpoint, Status> {
        let (first, mut causes) = (self.current.load(Ordering::Relaxed), Vec::new());
        for endpoint in self.all.iter().cycle().skip(first).take(self.all.len()) {
            match endpoint.connect().await {
                Ok(()) => return Ok(endpoint.clone()),
                Err(status) => {
                    self.report(endpoint, &status);
                    causes.push(status.message().to_owned());
                }
            }
        }
        Err(Status::unavailable(causes.join("; ")))
    }

    /// Moves on from `endpoint` if it is to blame for `status`. Concurrent reports move on only once.
    pub(crate) fn report(&self, endpoint: &Endpoint, status: &Status) {
        if !is_transient(status) {
            return;
        }
        if status.code() == Code::DeadlineExceeded {
            // The connection may be dead without having been closed.
            endpoint.channel.renew();
        }
        let next = (endpoint.index + 1) % self.all.len();
        let _ = self.current.compare_exchange(
            endpoint.index,
            next,
            Ordering::Relaxed,
            Ordering::Relaxed,
        );
    }
}
