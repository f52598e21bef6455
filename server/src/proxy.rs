//! `mettled proxy`: a gRPC proxy for any etcd cluster, with a watch cache in front of it.
//!
//! Serializable reads (`kv`) and watches (`watch`) are served from the cache, once the cluster has confirmed that the
//! caller may read the keys (`permission`). Everything else is forwarded with the caller's credentials (`forward`), and
//! so is any request that the cache cannot serve at the moment. `budget` and `stall` keep one client from harming
//! another. `docs/mettled/proxy.md` is the manual.

mod budget;
mod caller;
#[cfg(not(madsim))]
pub mod command;
mod config;
mod confined;
mod forward;
mod inflow;
mod kv;
mod method;
mod monitoring;
mod namespace;
mod permission;
mod policy;
mod routes;
#[cfg(madsim)]
pub mod simulated;
mod stall;
mod state;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use mettle_client::Client;
use mettle_core::listener::{serve, serve_with_drain};
use mettle_core::platform::{Clock, Listener, timeout};
use mettle_core::transport::Settings;

pub use config::ProxyConfig;
use config::Setup;
use state::State;

/// Time that a new proxy waits for its cache before it serves.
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
    let state = Arc::new(State::new(Setup::new(config), client, clock));
    Box::pin(serve_all(state, (listener, settings), monitoring)).await;
}

async fn serve_all(
    state: Arc<State>,
    (listener, settings): (Box<dyn Listener>, Settings),
    monitoring: Option<Box<dyn Listener>>,
) {
    let clock = state.clock.clone();
    let page_settings = Settings { slow_clients: settings.slow_clients, ..Settings::client_api() };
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
        serve_with_drain(
            listener,
            routes::all(&state),
            clock.clone(),
            settings,
            state.setup.drain.clone(),
        )
        .await;
    };
    let pages = async {
        let Some(listener) = monitoring else { return };
        let pages = tonic::service::Routes::from(monitoring::routes(&state)).prepare();
        serve(listener, pages, clock.clone(), page_settings).await;
    };
    let members = async {
        state.client.monitor_endpoints(state.cache.range().key.clone()).await;
    };
    tokio::join!(
        clients,
        pages,
        members,
        monitoring::probe_periodically(&state),
        policy::follow(&state)
    );
}
