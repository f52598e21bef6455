//! Serves a listener through one copy of the HTTP stack, whatever the type of its service.

use std::convert::Infallible;
use std::sync::Arc;

use http::{Request, Response};
use mettle_api::peer::peer_server::PeerServer;
use mettle_api::peer::reporter_server::ReporterServer;
use tonic::body::Body;
use tonic::service::Routes;
use tower::Service;
use tower::util::BoxCloneService;

use crate::node::BudgetedInbox;
use crate::peer::PeerListener;
use crate::platform::{BoxFuture, Clock, Listener};
use crate::transport::{self, Drain, Settings};

/// Like [`transport::serve`].
pub fn serve<S>(
    listener: Box<dyn Listener>,
    service: S,
    clock: Arc<dyn Clock>,
    settings: Settings,
) -> BoxFuture<'static, ()>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send + 'static,
{
    serve_with_drain(listener, service, clock, settings, Drain::new(|_| false))
}

/// Like [`transport::serve_with_drain`].
pub fn serve_with_drain<S>(
    listener: Box<dyn Listener>,
    service: S,
    clock: Arc<dyn Clock>,
    settings: Settings,
    drain: Drain,
) -> BoxFuture<'static, ()>
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send + 'static,
{
    serve_boxed(listener, BoxCloneService::new(service), clock, settings, drain)
}

fn serve_boxed(
    listener: Box<dyn Listener>,
    service: BoxCloneService<Request<Body>, Response<Body>, Infallible>,
    clock: Arc<dyn Clock>,
    settings: Settings,
    drain: Drain,
) -> BoxFuture<'static, ()> {
    Box::pin(transport::serve_with_drain(listener, service, clock, settings, drain))
}

/// Returns the services of the peer protocol.
pub fn peer_routes(port: &Arc<PeerListener<BudgetedInbox>>) -> Routes {
    let peers = PeerServer::from_arc(port.clone()).max_decoding_message_size(usize::MAX);
    Routes::new(peers).add_service(ReporterServer::from_arc(port.clone()))
}
