//! How a client keeps its connections.
//!
//! The judge wants answers a few election timeouts after a fault. A client that still waits on a dead connection then
//! would be held against the cluster. So the clients of a cluster with a short election timeout are as much quicker.

use std::time::Duration;

use mettle_platform::transport::Settings;

/// So much may come on a stream before its client has read it: as etcd's clients, which leave gRPC's
/// first window as it is. A watcher that stops reading is felt by the server after as much.
const STREAM_WINDOW_BYTES: u32 = 65_535;

/// Below this election timeout, clients wait less than usual.
const ELECTION_USUAL_MS: u32 = 500;

/// So long TCP waits before it repeats the first packet of a dial.
const DIAL_REPEATED_AFTER: Duration = Duration::from_secs(1);

/// The settings of the clients of a cluster with this election timeout (ms).
pub(super) fn settings(election_ms: u64) -> Settings {
    let usual = Settings { stream_window_bytes: STREAM_WINDOW_BYTES, ..Settings::peer() };
    let Ok(election_ms @ ..ELECTION_USUAL_MS) = u32::try_from(election_ms) else { return usual };
    let shorter = |wait: Duration| wait * election_ms / ELECTION_USUAL_MS;
    Settings {
        keepalive_interval: usual.keepalive_interval.map(shorter),
        keepalive_timeout: shorter(usual.keepalive_timeout),
        redial_after: Some(shorter(DIAL_REPEATED_AFTER)),
        ..usual
    }
}

/// After so long at the latest a client notices that nothing comes back on a connection (ns), in a cluster with this
/// election timeout (ms).
pub fn notices_silence_ns(election_ms: u64) -> u64 {
    let Settings { keepalive_interval, keepalive_timeout, .. } = settings(election_ms);
    (keepalive_interval.unwrap_or_default() + keepalive_timeout).as_nanos() as u64
}
