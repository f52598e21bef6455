//! The cluster's endpoints. All requests go to one of them, until it fails.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use http::{HeaderValue, Request, Response, Uri};
use mettle_platform::BoxFuture;
use mettle_platform::transport::{Channel, NeverSent, never_sent};
use tokio::sync::{oneshot, watch};
use tonic::body::Body;
use tonic::{Code, Status};
use tower_service::Service;

use crate::error::is_transient;
use crate::until::until;

/// The connection to one member, for use with the generated clients of `mettle_api`. Dropping a response ends its call.
#[derive(Clone)]
pub struct Endpoint {
    member: Arc<Member>,
    channel: Channel,
    pub(crate) token: Option<HeaderValue>,
    /// Whether a member without a leader must reject requests, instead of letting them time out.
    pub(crate) needs_leader: bool,
}

struct Member {
    /// The scheme and authority of requests, unless they are the channel's.
    origin: Option<Uri>,
    /// Each notification ends the calls in progress.
    abandoned: watch::Sender<()>,
}

impl Member {
    /// Replaces the address of `channel` in a connection error. With an origin, it is only a placeholder.
    fn name_in(&self, status: Status, channel: &Channel) -> Status {
        let Some(origin) = self.origin.as_ref().and_then(Uri::authority) else { return status };
        let message = status.message().replacen(&channel.to().to_string(), origin.as_str(), 1);
        let mut named = Status::new(status.code(), message);
        if never_sent(&status) {
            named.set_source(Arc::new(NeverSent));
        }
        named
    }
}

impl Endpoint {
    pub(crate) fn new(channel: Channel, origin: Option<Uri>) -> Endpoint {
        let member = Arc::new(Member { origin, abandoned: watch::Sender::new(()) });
        Endpoint { member, channel, token: None, needs_leader: false }
    }

    /// Returns an endpoint with its own connection to the same member, for streams that may stall. The connection
    /// buffers at most `window_bytes` of unread responses.
    #[must_use]
    pub fn separate(&self, window_bytes: u32) -> Endpoint {
        Endpoint { channel: self.channel.separate(window_bytes), ..self.clone() }
    }

    /// Returns whether both endpoints stem from the same URL of the same client.
    pub fn is_same_member(&self, other: &Endpoint) -> bool {
        Arc::ptr_eq(&self.member, &other.member)
    }

    #[cfg(not(madsim))]
    pub(crate) fn origin(&self) -> Option<&Uri> {
        self.member.origin.as_ref()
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
        if let Some(origin) = &self.member.origin {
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
        Box::pin(send(Arc::clone(&self.member), self.channel.clone(), request))
    }
}

async fn send(
    member: Arc<Member>,
    mut channel: Channel,
    request: Request<Body>,
) -> Result<Response<Body>, Status> {
    // hyper keeps a call open for as long as its request stream is, even if the response has been dropped.
    let (owner, orphaned) = oneshot::channel::<()>();
    let orphaned = Box::pin(async {
        let _ = orphaned.await;
        if planted!("request_stream_outlives_response") {
            std::future::pending::<()>().await;
        }
        None
    });
    let mut abandoned = member.abandoned.subscribe();
    let failure = || Status::unavailable("the member has stopped serving");
    let response = tokio::select! {
        biased;
        response = channel.call(request.map(|body| until(body, orphaned))) => response,
        _ = abandoned.changed() => Err(failure()),
    };
    let response = response.map_err(|status| member.name_in(status, &channel))?;
    let ended = Box::pin(async move {
        let _ = abandoned.changed().await;
        drop((owner, member));
        Some(failure())
    });
    Ok(response.map(|body| until(body, ended)))
}

/// The endpoints in the order in which they are tried. Never empty.
pub(crate) struct Endpoints(Mutex<VecDeque<Endpoint>>);

impl Endpoints {
    pub(crate) fn new(all: impl IntoIterator<Item = Endpoint>) -> Endpoints {
        let all: VecDeque<_> = all.into_iter().collect();
        assert!(!all.is_empty(), "a client needs at least one endpoint");
        Endpoints(Mutex::new(all))
    }

    pub(crate) fn all(&self) -> VecDeque<Endpoint> {
        self.0.lock().expect("lock poisoned").clone()
    }

    /// Replaces the endpoints. Those that stay keep their connections and their order.
    #[cfg(not(madsim))]
    pub(crate) fn replace(&self, wanted: Vec<Endpoint>) {
        let mut all = self.0.lock().expect("lock poisoned");
        all.retain(|known| wanted.iter().any(|it| it.origin() == known.origin()));
        for endpoint in wanted {
            if all.iter().all(|known| known.origin() != endpoint.origin()) {
                all.push_back(endpoint);
            }
        }
    }

    /// Returns the current endpoint, or the next one that accepts a connection.
    pub(crate) async fn connected(&self) -> Result<Endpoint, Status> {
        let mut causes = Vec::new();
        for endpoint in self.all() {
            let Err(status) = endpoint.channel.open().await else { return Ok(endpoint) };
            self.report(&endpoint, &status);
            causes.push(endpoint.member.name_in(status, &endpoint.channel).message().to_owned());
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
        let mut all = self.0.lock().expect("lock poisoned");
        if all[0].is_same_member(endpoint) {
            all.rotate_left(1);
        }
    }

    /// Makes `endpoint` the last choice, and ends its calls.
    pub(crate) fn abandon(&self, endpoint: &Endpoint) {
        self.0
            .lock()
            .expect("lock poisoned")
            .make_contiguous()
            .sort_by_key(|it| it.is_same_member(endpoint));
        endpoint.channel.renew();
        if planted!("streams_stay_on_failed_member") {
            return;
        }
        endpoint.member.abandoned.send_replace(());
    }
}
