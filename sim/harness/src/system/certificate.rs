//! Simulates a client certificate for root, so that simulated operator actions work with authentication enabled.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use mettle_platform::{BoxFuture, Listener, Net, Stream, TlsSession};
use mettle_scenarios::plan::Plan;
use mettle_scenarios::tape::Step;

use crate::host::{ClientNumber, HTTP_PORT, Host};

/// Wraps a member's network, so that connections from all clients but those of users have the common name `root`.
pub(crate) fn with_root_certificates(net: Arc<dyn Net>) -> Arc<dyn Net> {
    Arc::new(Certified(net))
}

/// Returns whether the JSON gateway has its own port. With authentication it needs one that asks for no certificate,
/// because it rejects those with a common name.
pub(crate) fn is_http_apart(plan: &Plan) -> bool {
    plan.limits.http_apart == 1 || plan.traffic.access
}

struct Certified(Arc<dyn Net>);

impl Net for Certified {
    fn listen(&self, addr: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let inner = self.0.listen(addr).await?;
            if addr.port() == HTTP_PORT {
                return Ok(inner);
            }
            Ok(Box::new(CertifiedListener { inner, session: None }) as Box<dyn Listener>)
        })
    }

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        self.0.connect(addr)
    }

    fn peer_message(&self, to: SocketAddr, message: Bytes) -> Vec<Bytes> {
        self.0.peer_message(to, message)
    }
}

struct CertifiedListener {
    inner: Box<dyn Listener>,
    session: Option<TlsSession>,
}

impl Listener for CertifiedListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, SocketAddr)>> {
        Box::pin(async move {
            let (stream, from) = self.inner.accept().await?;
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
