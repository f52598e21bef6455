//! Simulates a client certificate for root, so that simulated operator actions work with authentication enabled.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::OptionFuture;
use mettle_observe::spec::RunSpec;
use mettle_platform::{BoxFuture, Listener, Net, Stream, TlsSession};
use mettle_scenarios::Plan;
use mettle_scenarios::tape::Step;
use mettle_world::host::{CLIENT_PORT, ClientNumber, HTTP_PORT, Host};

/// Wraps a member's network, so that connections from all clients but those of users have the common name `root`.
pub fn with_root_certificates(net: Arc<dyn Net>, shares_port: bool) -> Arc<dyn Net> {
    Arc::new(Certified { net, shares_port })
}

/// Returns whether a workload or a scripted call may enable authentication.
pub fn may_authenticate(plan: &Plan) -> bool {
    plan.traffic.access
        || plan.tape.as_ref().is_some_and(|tape| tape.steps.iter().any(Step::is_rpc))
}

/// Returns whether clients call the JSON gateway on its own port. With authentication they do, because the gateway
/// rejects a certificate with a common name, and connections to that port have none.
pub(crate) fn is_http_apart(spec: &RunSpec) -> bool {
    spec.limits.http_apart == 1 || may_authenticate(spec.plan())
}

struct Certified {
    net: Arc<dyn Net>,
    /// Whether the member has one listener for gRPC and JSON, to which the gateway's port is then forwarded.
    shares_port: bool,
}

impl Net for Certified {
    fn listen(&self, addr: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let inner = self.net.listen(addr).await?;
            if addr.port() == HTTP_PORT {
                return Ok(inner);
            }
            let mut forwarded = None;
            if self.shares_port && addr.port() == CLIENT_PORT {
                forwarded = Some(self.net.listen(SocketAddr::new(addr.ip(), HTTP_PORT)).await?);
            }
            Ok(Box::new(CertifiedListener { inner, forwarded, session: None }) as Box<dyn Listener>)
        })
    }

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        self.net.connect(addr)
    }

    fn peer_message(&self, to: SocketAddr, message: Bytes) -> Vec<Bytes> {
        self.net.peer_message(to, message)
    }
}

struct CertifiedListener {
    inner: Box<dyn Listener>,
    forwarded: Option<Box<dyn Listener>>,
    session: Option<TlsSession>,
}

impl Listener for CertifiedListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, SocketAddr)>> {
        Box::pin(async move {
            self.session = None;
            let forwarded = OptionFuture::from(self.forwarded.as_mut().map(|it| it.accept()));
            let (stream, from) = tokio::select! {
                biased;
                accepted = self.inner.accept() => accepted?,
                Some(accepted) = forwarded => return accepted,
            };
            let is_harness = |number: ClientNumber| !Step::ACCESS_CLIENTS.contains(&number.get());
            let is_root =
                matches!(Host::of(from.ip()), Some(Host::Client(number)) if is_harness(number));
            self.session = is_root.then(TlsSession::default);
            self.session.iter().for_each(|session| session.establish(Some("root".to_owned())));
            Ok((stream, from))
        })
    }

    fn take_session(&mut self) -> Option<TlsSession> {
        self.session.take()
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }
}
