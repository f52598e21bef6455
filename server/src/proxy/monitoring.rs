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
use serde_json::{Value, json};

use super::state::State;
use crate::platform::timeout;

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

async fn health(state: &State) -> (StatusCode, Json<Value>) {
    let reason = match timeout(&*state.clock, HEALTH_TIMEOUT, Box::pin(state.probe())).await {
        Ok(Ok(())) => return (StatusCode::OK, Json(json!({ "health": "true", "reason": "" }))),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "no member with a leader responds".to_owned(),
    };
    (StatusCode::SERVICE_UNAVAILABLE, Json(json!({ "health": "false", "reason": reason })))
}

fn metrics(State { counters, cache, .. }: &State) -> String {
    let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    let all = [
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
