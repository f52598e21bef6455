//! Connection settings for simulated clients.
//!
//! The checker expects responses within a few election timeouts after a fault. A client still waiting on a dead
//! connection would make the cluster look unavailable, so client timeouts shrink with a short election timeout.

use std::time::Duration;

use mettle_platform::transport::Settings;

/// HTTP/2 stream window in bytes: gRPC's initial window, which etcd's clients also use. A watcher that stops reading
/// applies backpressure to the server after this much data.
const STREAM_WINDOW_BYTES: u32 = 65_535;

/// Election timeout below which client timeouts are scaled down proportionally (ms). A client then detects a dead
/// connection within four election timeouts, and the cluster has five to recover.
const ELECTION_BASELINE_MS: u32 = 1000;

/// TCP's initial SYN retransmission timeout.
const DIAL_REPEATED_AFTER: Duration = Duration::from_secs(1);

/// Returns the client transport settings for a cluster with election timeout `election_ms`.
pub(super) fn settings(election_ms: u64) -> Settings {
    let defaults = Settings { stream_window_bytes: STREAM_WINDOW_BYTES, ..Settings::peer() };
    let Ok(election_ms @ ..ELECTION_BASELINE_MS) = u32::try_from(election_ms) else {
        return defaults;
    };
    let shorter = |wait: Duration| wait * election_ms / ELECTION_BASELINE_MS;
    Settings {
        keepalive_interval: defaults.keepalive_interval.map(shorter),
        keepalive_timeout: shorter(defaults.keepalive_timeout),
        redial_after: Some(shorter(DIAL_REPEATED_AFTER)),
        ..defaults
    }
}

/// Returns the longest time a client takes to detect a dead connection (ns), given the cluster's election timeout.
pub fn notices_silence_ns(election_ms: u64) -> u64 {
    let Settings { keepalive_interval, keepalive_timeout, .. } = settings(election_ms);
    (keepalive_interval.unwrap_or_default() + keepalive_timeout).as_nanos() as u64
}
