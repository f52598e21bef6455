//! Binds all listen addresses, and serves the peer and metrics ports.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse as _, Response};
use http::{StatusCode, header};
use mettle_core::config::Config;
use mettle_core::listener::{peer_routes, serve};
use mettle_core::node::{BudgetedInbox, Fatal, Tasks};
use mettle_core::peer::PeerListener;
use mettle_core::platform::{Listener, Platform};
use mettle_core::transport::{Settings, SlowClients};
use tonic::service::Routes;

use super::ok;
use crate::api::{self, MetricsService, Protocol};

/// A client listener, and its protocol if it serves only one of gRPC and HTTP.
pub(super) type ClientListener = (Box<dyn Listener>, Option<Protocol>);

pub(super) type PeerPort = PeerListener<BudgetedInbox>;

pub(super) struct Listeners {
    pub(super) client: Vec<ClientListener>,
    /// The handler of the metrics addresses, which are already being served.
    pub(super) pages: MetricsService,
    pub(super) peer: Vec<Box<dyn Listener>>,
}

impl Listeners {
    pub(super) async fn bind(
        config: &Config,
        platform: &Platform,
        tasks: &Tasks,
    ) -> Result<Listeners, Fatal> {
        let clients = bind_all(platform, &config.listen_client, "client").await?;
        let http = bind_all(platform, &config.listen_client_http, "client").await?;
        let only = (!http.is_empty()).then_some(Protocol::Grpc);
        let mut client: Vec<_> = clients.into_iter().map(|listener| (listener, only)).collect();
        client.extend(http.into_iter().map(|listener| (listener, Some(Protocol::Http))));
        let peer = bind_all(platform, &config.listen_peer, "peer").await?;
        let pages = MetricsService::default();
        for listener in bind_all(platform, &config.listen_metrics, "metrics").await? {
            let served =
                serve(listener, pages.clone(), platform.clock.clone(), client_settings(config));
            tasks.spawn_lasting("metrics listener", ok(served));
        }
        Ok(Listeners { client, pages, peer })
    }
}

/// Returns the connection settings for client and metrics addresses.
pub(super) fn client_settings(config: &Config) -> Settings {
    let limits = &config.limits;
    let timeout = Duration::from_secs(limits.slow_client_seconds as u64);
    let slow = SlowClients { patience: timeout, streams: api::STREAMS };
    let addresses = config.addresses_for_clients();
    Settings {
        // The connection limit is split evenly among the addresses.
        max_connections: limits.client_connections / addresses.max(1),
        max_concurrent_streams: limits.client_streams,
        slow_clients: (!timeout.is_zero()).then_some(slow),
        ..Settings::client_api()
    }
}

async fn bind_all(
    platform: &Platform,
    addrs: &[SocketAddr],
    whose: &str,
) -> Result<Vec<Box<dyn Listener>>, Fatal> {
    let mut bound = Vec::new();
    for &addr in addrs {
        let listener = platform.net.listen(addr).await.map_err(Fatal::io(format!(
            "listen for {whose} traffic on {addr} (is another process using the port?)"
        )))?;
        tracing::info!(address = %listener.local_addr().unwrap_or(addr), "listening for {whose} traffic");
        bound.push(listener);
    }
    Ok(bound)
}

pub(super) fn serve_peers(
    listeners: Vec<Box<dyn Listener>>,
    port: Arc<PeerPort>,
    platform: &Platform,
    tasks: &Tasks,
) {
    for listener in listeners {
        let routes = peer_routes(&port).into_axum_router().fallback(api::unserved);
        let routes = Routes::from(routes.layer(from_fn(refuse_web_pages))).prepare();
        let served = serve(listener, routes, platform.clock.clone(), Settings::peer());
        tasks.spawn_lasting("peer listener", ok(served));
    }
}

/// A page in a browser on this machine can post any bytes to a loopback port, but cannot omit its origin.
async fn refuse_web_pages(request: Request, next: Next) -> Response {
    if request.headers().contains_key(header::ORIGIN) {
        return StatusCode::FORBIDDEN.into_response();
    }
    next.run(request).await
}
