//! The gRPC client channel: one HTTP/2 connection, opened lazily and reopened after it closes.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use http::uri::{Authority, PathAndQuery, Scheme};
use http::{Request, Response, Uri, Version};
use http_body_util::BodyExt as _;
use hyper::client::conn::http2::SendRequest;
use hyper_util::rt::TokioIo;
use tonic::Status;
use tonic::body::Body;
use tower_service::Service;

use super::dial::dial;
use super::{Executor, Settings, Timer, deadline, error};
use crate::{BoxFuture, Clock, Net};

/// Maximum retries, each on a new connection, of a request that hyper returns unsent.
const UNSENT_RETRIES_MAX: u32 = 2;

/// A gRPC connection to one address, shared by its clones. Never sends a request twice.
#[derive(Clone)]
pub struct Channel(Arc<Inner>);

/// A response extension: the sequence number, within its channel, of the connection that carried the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dial(pub u64);

struct Inner {
    net: Arc<dyn Net>,
    clock: Arc<dyn Clock>,
    to: SocketAddr,
    authority: Authority,
    settings: Settings,
    pings_when_idle: bool,
    state: Mutex<State>,
    dial: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    connection: Option<SendRequest<Body>>,
    /// The number of completed connection attempts. If one fails, all callers waiting for it get its error.
    dials: u64,
    failure: Option<Status>,
}

impl Channel {
    /// Creates a channel to `to`. The first call opens the connection.
    pub fn new(
        net: Arc<dyn Net>,
        clock: Arc<dyn Clock>,
        to: SocketAddr,
        settings: Settings,
    ) -> Channel {
        Channel::create(net, clock, to, settings, true)
    }

    /// Like [`Channel::new`], but sends keepalive pings only while a call is open. grpc-go disconnects a client that
    /// pings on an idle connection.
    pub fn quiet_when_idle(
        net: Arc<dyn Net>,
        clock: Arc<dyn Clock>,
        to: SocketAddr,
        settings: Settings,
    ) -> Channel {
        Channel::create(net, clock, to, settings, false)
    }

    fn create(
        net: Arc<dyn Net>,
        clock: Arc<dyn Clock>,
        to: SocketAddr,
        settings: Settings,
        pings_when_idle: bool,
    ) -> Channel {
        let authority = to.to_string().parse().expect("a socket address is a valid URI authority");
        let state = Mutex::new(State::default());
        let dial = tokio::sync::Mutex::new(());
        Channel(Arc::new(Inner {
            net,
            clock,
            to,
            authority,
            settings,
            pings_when_idle,
            state,
            dial,
        }))
    }

    /// Returns a channel to the same address with a connection of its own, whose flow control window is `window_bytes`.
    #[must_use]
    pub fn separate(&self, window_bytes: u32) -> Channel {
        let Inner { net, clock, to, settings, pings_when_idle, .. } = &*self.0;
        let settings = Settings { connection_window_bytes: window_bytes, ..settings.clone() };
        Channel::create(net.clone(), clock.clone(), *to, settings, *pings_when_idle)
    }

    /// Opens the connection, unless it is open. A caller with several channels can so pick one before it sends.
    pub async fn open(&self) -> Result<(), Status> {
        self.0.connection().await.map(drop)
    }

    /// Returns the remote address.
    pub fn to(&self) -> SocketAddr {
        self.0.to
    }

    /// Forces the next call to open a new connection, for use when the current one is open but suspected dead.
    pub fn renew(&self) {
        self.0.state.lock().expect("lock poisoned").connection = None;
    }

    async fn send(self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let Some(limit) = deadline::grpc_timeout(request.headers()) else {
            return self.0.send(request, &AtomicBool::new(false)).await;
        };
        let mut timer = self.0.clock.sleep(limit);
        let handed_over = AtomicBool::new(false);
        tokio::select! {
            biased;
            response = self.0.send(request, &handed_over) => {
                response.map(|response| deadline::hold(response, timer))
            }
            () = &mut timer => {
                let status = deadline::exceeded();
                let sent = handed_over.load(Ordering::Relaxed);
                Err(if sent { status } else { error::mark_never_sent(status) })
            }
        }
    }
}

impl Inner {
    /// Sends the request on a live connection. `handed_over` is true while hyper owns the request.
    async fn send(
        &self,
        mut request: Request<Body>,
        handed_over: &AtomicBool,
    ) -> Result<Response<Body>, Status> {
        self.address(&mut request);
        let mut retries = 0;
        loop {
            let (mut connection, dial) = self.connection().await.map_err(error::mark_never_sent)?;
            handed_over.store(true, Ordering::Relaxed);
            let mut failed = match connection.try_send_request(request).await {
                Ok(response) => {
                    let mut response = response.map(from_wire);
                    response.extensions_mut().insert(Dial(dial));
                    return Ok(response);
                }
                Err(failed) => failed,
            };
            let Some(untouched) = failed.take_message() else {
                return Err(error::status(&failed.into_error()));
            };
            handed_over.store(false, Ordering::Relaxed);
            self.forget(dial);
            if retries == UNSENT_RETRIES_MAX {
                return Err(error::mark_never_sent(error::status(&failed.into_error())));
            }
            retries += 1;
            request = untouched;
        }
    }

    /// Fills in the URI scheme and authority, which generated clients without an origin omit.
    fn address(&self, request: &mut Request<Body>) {
        let mut parts = std::mem::take(request.uri_mut()).into_parts();
        parts.scheme.get_or_insert(Scheme::HTTP);
        parts.authority.get_or_insert_with(|| self.authority.clone());
        parts.path_and_query.get_or_insert_with(|| PathAndQuery::from_static("/"));
        *request.uri_mut() = Uri::from_parts(parts).expect("scheme, authority and path are set");
        *request.version_mut() = Version::HTTP_2;
    }

    /// Returns the live connection and its sequence number, or else the number of connection attempts so far.
    fn live(&self) -> Result<(SendRequest<Body>, u64), u64> {
        let state = self.state.lock().expect("lock poisoned");
        let live = state.connection.as_ref().filter(|connection| !connection.is_closed());
        live.map(|connection| (connection.clone(), state.dials)).ok_or(state.dials)
    }

    /// Drops connection number `dial`. Needed because `is_closed` can still be false after the connection has failed.
    fn forget(&self, dial: u64) {
        let mut state = self.state.lock().expect("lock poisoned");
        if state.dials == dial {
            state.connection = None;
        }
    }

    async fn connection(&self) -> Result<(SendRequest<Body>, u64), Status> {
        let dials = match self.live() {
            Ok(live) => return Ok(live),
            Err(dials) => dials,
        };
        let _one_dial = self.dial.lock().await;
        match self.live() {
            Ok(live) => return Ok(live),
            Err(now) if now != dials => {
                let state = self.state.lock().expect("lock poisoned");
                if let Some(failure) = &state.failure {
                    return Err(failure.clone());
                }
            }
            Err(_) => {}
        }
        let dialled = self.connect().await;
        let mut state = self.state.lock().expect("lock poisoned");
        state.dials += 1;
        state.connection = dialled.as_ref().ok().cloned();
        state.failure = dialled.as_ref().err().cloned();
        dialled.map(|connection| (connection, state.dials))
    }

    async fn connect(&self) -> Result<SendRequest<Body>, Status> {
        let failed = |why: &dyn std::fmt::Display| {
            Status::unavailable(format!("connect to {}: {why}", self.to))
        };
        let stream = dial(&*self.net, &*self.clock, self.to, &self.settings)
            .await
            .map_err(|_| failed(&"timed out"))?
            .map_err(|error| failed(&error))?;
        let (sender, connection) = hyper::client::conn::http2::Builder::new(Executor)
            .timer(Timer::new(self.clock.clone()))
            .keep_alive_interval(self.settings.keepalive_interval)
            .keep_alive_timeout(self.settings.keepalive_timeout)
            .keep_alive_while_idle(self.pings_when_idle)
            .initial_stream_window_size(self.settings.stream_window_bytes)
            .initial_connection_window_size(self.settings.connection_window_bytes)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(|error| failed(&error::chain(&error)))?;
        let to = self.to;
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%to, error = error::chain(&error), "connection ended");
            }
        });
        Ok(sender)
    }
}

fn from_wire(body: hyper::body::Incoming) -> Body {
    Body::new(body.map_err(|e| error::status(&e)))
}

impl Service<Request<Body>> for Channel {
    // Uses tonic's body type, because a client with an interceptor requires a body that implements `Default`.
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.clone().send(request))
    }
}
