//! `mettled proxy`: a gRPC proxy for any etcd cluster, with a watch cache in front of it.
//!
//! Serializable reads (`kv`) and watches (`watch`) are served from the cache, once the cluster has confirmed that the
//! caller may read the keys (`permission`). Everything else is forwarded with the caller's credentials (`forward`), and
//! so is any request that the cache cannot serve at the moment. `docs/proxy.md` is the manual.

#[cfg(not(madsim))]
pub mod command;
mod config;
mod forward;
mod kv;
mod monitoring;
mod namespace;
mod permission;
mod routes;
mod state;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use mettle_client::Client;

use crate::platform::{Clock, Listener, timeout};
use crate::transport::{Settings, serve};
pub use config::ProxyConfig;
use state::State;

/// Time that a new proxy waits for its cache before it serves. A watch stream that opens earlier bypasses the cache.
const LOAD_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs a proxy for the cluster of `client`, whose login is used only to fill the cache. `monitoring` serves only the
/// health and metrics pages. Drop the future to stop.
pub async fn run(
    config: ProxyConfig,
    client: Client,
    clock: Arc<dyn Clock>,
    (listener, settings): (Box<dyn Listener>, Settings),
    monitoring: Option<Box<dyn Listener>>,
) {
    let state = Arc::new(State::new(config, client, clock.clone()));
    let clients = async {
        match timeout(&*clock, LOAD_TIMEOUT, state.cache.ready()).await {
            Ok(Ok(())) => {
                tracing::info!(revision = state.cache.header().revision, "loaded the cache");
            }
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot load the cache: forwarding all requests meanwhile");
            }
            Err(_) => {
                tracing::warn!("the cache is not loaded yet: forwarding all requests meanwhile");
            }
        }
        serve(listener, routes::all(&state), clock.clone(), settings).await;
    };
    let pages = async {
        let Some(listener) = monitoring else { return };
        let pages = tonic::service::Routes::from(monitoring::routes(&state)).prepare();
        serve(listener, pages, clock.clone(), Settings::client_api()).await;
    };
    tokio::join!(clients, pages, state.probe_periodically());
}
