//! Binds every address on which a member listens, and serves the peers.

use std::net::SocketAddr;

use mettle_api::peer::peer_server::PeerServer;
use tonic::service::Routes;

use super::ok;
use crate::api;
use crate::config::Config;
use crate::node::{Entrance, Fatal, Tasks};
use crate::peer::PeerService;
use crate::platform::{Listener, Platform};
use crate::transport::{Settings, serve};

pub(super) struct Listeners {
    pub(super) client: Vec<Box<dyn Listener>>,
    pub(super) metrics: Vec<Box<dyn Listener>>,
    pub(super) peer: Vec<Box<dyn Listener>>,
}

impl Listeners {
    pub(super) async fn bind(config: &Config, platform: &Platform) -> Result<Listeners, Fatal> {
        let client = bind_all(platform, &config.listen_client, "client").await?;
        let peer = bind_all(platform, &config.listen_peer, "peer").await?;
        let metrics = bind_all(platform, &config.listen_metrics, "metrics").await?;
        Ok(Listeners { client, metrics, peer })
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
    service: PeerService<Entrance>,
    platform: &Platform,
    tasks: &Tasks,
) {
    let service = PeerServer::new(service).max_decoding_message_size(usize::MAX);
    for listener in listeners {
        let routes = Routes::new(service.clone()).into_axum_router().fallback(api::unserved);
        let routes = Routes::from(routes).prepare();
        let served = serve(listener, routes, platform.clock.clone(), Settings::peer());
        tasks.spawn_lasting("listener for peers", ok(served));
    }
}
