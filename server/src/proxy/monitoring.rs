//! The proxy's health and metrics pages.
//!
//! # Source
//! etcd `proxy/grpcproxy`, for the paths and for the names of the `etcd_grpc_proxy_` metrics.

use std::fmt::Write as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::routing::get;
use axum::{Json, Router};
use http::StatusCode;
use mettle_client::{Error, KeyRange};
use mettle_core::platform::timeout;
use serde_json::{Value, json};

use super::permission::is_denial;
use super::state::State;

const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn routes(state: &Arc<State>) -> Router {
    let mut router = Router::new();
    for prefix in ["", "/proxy"] {
        let (one, other) = (Arc::clone(state), Arc::clone(state));
        router = router
            .route(&format!("{prefix}/health"), get(async move || health(&one).await))
            .route(&format!("{prefix}/metrics"), get(async move || metrics(&other)));
    }
    router
}

/// Checks that a member with a quorum responds, and that it accepts the cache user.
async fn probe(state: &State) -> Result<(), String> {
    match state.client.count(KeyRange::key(state.cache.range().key.clone())).await {
        Err(Error::Failed(status)) if is_denial(&status) && state.setup.has_cache_user => {
            Err(format!("the cache user is rejected: {}", status.message()))
        }
        // A denial also comes from a member with a leader.
        Err(Error::Failed(status)) if is_denial(&status) => Ok(()),
        counted => counted.map(drop).map_err(|error| error.to_string()),
    }
}

/// Probes for as long as the proxy runs. A failure also replaces a connection that is dead but still open.
pub(super) async fn probe_periodically(state: &State) {
    loop {
        state.clock.sleep(state.setup.config.cache.probe_interval).await;
        if let Err(error) = probe(state).await {
            tracing::warn!(error, "the proxy is unhealthy");
        }
    }
}

async fn health(state: &State) -> (StatusCode, Json<Value>) {
    let reason = match timeout(&*state.clock, HEALTH_TIMEOUT, Box::pin(probe(state))).await {
        Ok(Ok(())) => return (StatusCode::OK, Json(json!({ "health": "true", "reason": "" }))),
        Ok(Err(reason)) => reason,
        Err(_) => "no member with a leader responds".to_owned(),
    };
    (StatusCode::SERVICE_UNAVAILABLE, Json(json!({ "health": "false", "reason": reason })))
}

fn metrics(State { counters, cache, budget, .. }: &State) -> String {
    let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    let all = [
        ("etcd_grpc_proxy_cache_keys_total", "gauge", "Cached keys.", cache.key_count() as u64),
        (
            "etcd_grpc_proxy_cache_hits_total",
            "counter",
            "Serializable reads served from the cache.",
            load(&counters.hits),
        ),
        (
            "etcd_grpc_proxy_cache_misses_total",
            "counter",
            "Serializable reads forwarded.",
            load(&counters.misses),
        ),
        (
            "etcd_grpc_proxy_watchers_coalescing_total",
            "gauge",
            "Watchers that the cache serves.",
            load(&counters.watchers),
        ),
        (
            "etcd_grpc_proxy_events_coalescing_total",
            "counter",
            "Events sent from the cache.",
            load(&counters.events),
        ),
        (
            "mettle_proxy_forwarded_watch_streams_total",
            "counter",
            "Watch streams moved to the cluster.",
            load(&counters.forwarded_streams),
        ),
        (
            "mettle_proxy_returned_watch_streams_total",
            "counter",
            "Watch streams moved back to the cache.",
            load(&counters.returned_streams),
        ),
        (
            "mettle_proxy_stalled_calls_total",
            "counter",
            "Calls ended because the client stopped reading.",
            load(&counters.stalled),
        ),
        (
            "mettle_proxy_reserved_bytes",
            "gauge",
            "Memory reserved for unread responses.",
            budget.taken_bytes() as u64,
        ),
        (
            "mettle_proxy_cache_connected",
            "gauge",
            "Whether the cache follows the cluster.",
            cache.is_connected().into(),
        ),
        (
            "mettle_proxy_cache_revision",
            "gauge",
            "The revision of the cache.",
            cache.header().revision as u64,
        ),
    ];
    all.iter().fold(String::new(), |mut page, (name, kind, help, value)| {
        let _ = writeln!(page, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}");
        page
    })
}
