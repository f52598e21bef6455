//! Gives the simulator the limits that otherwise only the command line sets.

use std::sync::Arc;

use mettle_client::Client;
use mettle_core::platform::{Clock, Listener};
use mettle_core::transport::Settings;

use super::config::{ProxyConfig, Setup};
use super::state::State;

/// Like [`super::run`], with the values of `--bound-answers-bytes` and `--max-recv-bytes`.
pub async fn run(
    config: ProxyConfig,
    budget_bytes: usize,
    response_bytes: usize,
    client: Client,
    clock: Arc<dyn Clock>,
    listener: Box<dyn Listener>,
) {
    let setup = Setup { response_bytes, budget_bytes, ..Setup::new(config) };
    let state = Arc::new(State::new(setup, client, clock));
    Box::pin(super::serve_all(state, (listener, Settings::client_api()), None)).await;
}
