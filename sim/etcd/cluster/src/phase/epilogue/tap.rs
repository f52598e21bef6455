//! Stands between a member and the proxy or the library. It lists their requests, fails them, and holds back events.
//!
//! Its two endpoints lead to the same member, so that a failover never explains a stale read.

use std::convert::Infallible;
use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll};

use futures_util::StreamExt as _;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt as _, BodyStream, StreamBody};
use mettle_client::{Client, Options};
use mettle_platform::transport::{Channel, Settings, serve};
use mettle_platform::{BoxFuture, Listener};
use mettle_scenarios::kinds::shipped::EPILOGUE_ID;
use mettle_world::host::{ClientNumber, Host};
use mettle_world::net::{NetHandle, Reset};
use mettle_world::stream::FaultId;
use tokio::sync::{OwnedRwLockWriteGuard, RwLock};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;

use super::line::Line;
use crate::client::ClientEnv;
use crate::context::RunContext;
use crate::transcript::{Connection, Writer};

pub(super) const TAP: ClientNumber = ClientNumber::auxiliary(56);
pub(super) const FAULT: FaultId = FaultId(EPILOGUE_ID);
const PORTS: [u16; 2] = [2379, 2479];
const NO_LEADER: &str = "etcdserver: no leader";

/// What happens to one request. After all but the first, the member has applied it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mishap {
    Declined,
    Unavailable(&'static str),
    Cancelled,
    Reset,
    Silence,
}

impl Mishap {
    pub(super) const ALL: &[Mishap] = &[
        Mishap::Declined,
        Mishap::Declined,
        Mishap::Unavailable("etcdserver: request timed out"),
        Mishap::Unavailable("etcdserver: leader changed"),
        Mishap::Unavailable("etcdserver: server stopped"),
        Mishap::Cancelled,
        Mishap::Reset,
        Mishap::Silence,
    ];
}

impl fmt::Display for Mishap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Mishap::Declined => f.write_str("a refusal"),
            Mishap::Unavailable(text) => write!(f, "the error \"{text}\""),
            Mishap::Cancelled => f.write_str("a cancellation"),
            Mishap::Reset => f.write_str("a connection reset"),
            Mishap::Silence => f.write_str("a lost response"),
        }
    }
}

/// A request that has arrived.
pub(super) struct Seen {
    method: String,
    pub(super) port: u16,
    pub(super) headers: HeaderMap,
}

#[derive(Default)]
struct State {
    seen: Vec<Seen>,
    next: Option<(&'static str, Mishap)>,
    is_down: bool,
    /// The proxy, if the requests are not the library's.
    caller: Option<ClientNumber>,
}

#[derive(Clone)]
pub(super) struct Tap {
    member: Line,
    net: NetHandle,
    state: Arc<Mutex<State>>,
    events: Arc<RwLock<()>>,
    port: u16,
    transcript: Writer,
}

fn address(port: u16) -> SocketAddr {
    SocketAddr::new(Host::Client(TAP).ip(), port)
}

pub(super) fn client(env: &ClientEnv, options: Options) -> Client {
    let channel = |port| {
        Channel::new(env.net.clone(), env.clock.clone(), address(port), Settings::client_api())
    };
    Client::with_channels(PORTS.map(channel).into(), env.clock.clone(), options)
}

impl Tap {
    pub(super) async fn start(run: &RunContext, env: &ClientEnv, member: Line) -> Tap {
        let (net, transcript) = (run.environment.net.clone(), run.transcript());
        let tap =
            Tap { member, net, state: Arc::default(), events: Arc::default(), port: 0, transcript };
        for port in PORTS {
            let listener = env.net.listen(address(port)).await.expect("the port is free");
            Tap { port, ..tap.clone() }.spawn(listener, env);
        }
        tap
    }

    fn spawn(self, listener: Box<dyn Listener>, env: &ClientEnv) {
        tokio::spawn(serve(listener, self, env.clock.clone(), Settings::client_api()));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }

    /// Records the requests as those of a proxy.
    pub(super) fn set_caller(&self, proxy: ClientNumber) {
        self.state().caller = Some(proxy);
    }

    /// Returns the requests for `method` since the last such call.
    pub(super) fn take(&self, method: &str) -> Vec<Seen> {
        self.state().seen.extract_if(.., |it| it.method == method).collect()
    }

    /// Fails the next request for `method`, and forgets the earlier ones.
    pub(super) fn fail(&self, method: &'static str, mishap: Mishap) {
        self.take(method);
        self.transcript.step(None, format!("the {TAP} will fail the next {method} with {mishap}"));
        self.state().next = Some((method, mishap));
    }

    /// Begins or ends an outage, which breaks all streams and declines all requests.
    pub(super) fn set_down(&self, is_down: bool) {
        self.transcript.step(None, format!("the {TAP} is {}", if is_down { "down" } else { "up" }));
        self.state().is_down = is_down;
        if is_down {
            self.reset();
        }
    }

    /// Holds back all watch responses until the result is dropped.
    pub(super) async fn hold(&self) -> OwnedRwLockWriteGuard<()> {
        self.transcript.remark(None, format!("the {TAP} holds back watch responses for a moment"));
        self.events.clone().write_owned().await
    }

    fn reset(&self) {
        let hosts = self.net.with(|it, _| it.connected_to(Host::Client(TAP)));
        for client in hosts.into_iter().filter(|it| it.member().is_none()) {
            self.net.reset(FAULT, Host::Client(TAP), client, Reset::Both);
        }
    }

    async fn forward(mut self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let method = request.uri().path().rsplit('/').next().unwrap_or_default().to_owned();
        let is_watch = method == "Watch";
        let mishap = {
            let mut state = self.state();
            let next = state.next.take_if(|it| it.0 == method).map(|it| it.1);
            state.seen.push(Seen { method, port: self.port, headers: request.headers().clone() });
            if state.is_down { Some(Mishap::Declined) } else { next }
        };
        if mishap == Some(Mishap::Declined) {
            return Err(Status::unavailable(NO_LEADER));
        }
        let response = self.member.call(request).await?;
        let Some(mishap) = mishap else {
            return Ok(response.map(|body| if is_watch { gated(body, self.events) } else { body }));
        };
        response.into_body().collect().await?;
        match mishap {
            Mishap::Unavailable(text) => return Err(Status::unavailable(text)),
            Mishap::Cancelled => return Err(Status::cancelled("context canceled")),
            Mishap::Reset => self.reset(),
            Mishap::Declined | Mishap::Silence => {}
        }
        std::future::pending().await
    }
}

fn gated(body: Body, gate: Arc<RwLock<()>>) -> Body {
    Body::new(StreamBody::new(BodyStream::new(body).then(move |frame| {
        let opened = gate.clone().read_owned();
        async move {
            drop(opened.await);
            frame
        }
    })))
}

impl Service<Request<Body>> for Tap {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let from = self.state().caller.map_or_else(|| "library".to_owned(), |it| it.to_string());
        let recorded = Connection { writer: self.transcript.clone(), from, to: Host::Client(TAP) };
        let forwarded = recorded.call(request, |it| Box::pin(self.clone().forward(it)));
        Box::pin(async { Ok(forwarded.await.unwrap_or_else(Status::into_http)) })
    }
}
