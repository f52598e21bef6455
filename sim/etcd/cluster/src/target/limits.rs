//! The server's limits that have no scenario key: those on requests, and those that a sweep never reached.

use std::time::Duration;

use mettle_checker::ClusterSettings;
use mettle_observe::spec::RunSpec;
use mettle_observe::spec::limits::{Drawn, LIMITS, PROBES};

/// The longest interval between lease checkpoints. The default of five minutes is longer than a run.
pub const LEASE_CHECKPOINT_MAX: Duration = Duration::from_secs(10);

/// Begins the name of each probe that the server's `at_limit!` reports.
pub const PROBE_PREFIX: &str = "limit ";

/// Returns settings with the limits that Mettle puts on a request.
pub fn of_requests(spec: &RunSpec) -> ClusterSettings {
    with_lowered(|name| spec.lowered(name))
}

/// Like [`of_requests`], given the value of each limit that is not the default.
pub(crate) fn with_lowered(lowered: impl Fn(&str) -> Option<usize>) -> ClusterSettings {
    let defaults = ClusterSettings::default();
    ClusterSettings {
        max_txn_ops: lowered("max-txn-ops").unwrap_or(defaults.max_txn_ops),
        max_request_bytes: lowered("max-request-bytes")
            .map_or(defaults.max_request_bytes, |bytes| bytes as u64),
        ..defaults
    }
}

/// Names the limits that no member reported as reached, given which probes were. A limit that is never drawn comes
/// with the reason.
pub fn unreached(has_probe: impl Fn(&str) -> bool) -> Vec<String> {
    let is_reached = |name| match PROBES.iter().find(|(limit, _)| *limit == name) {
        Some((_, probe)) => has_probe(probe),
        None => has_probe(&format!("{PROBE_PREFIX}{name}")),
    };
    let describe = |(name, drawn): &(&str, Drawn)| match drawn {
        Drawn::Never(reason) => format!("{name} (not drawn: {reason})"),
        _ => (*name).to_owned(),
    };
    LIMITS.iter().filter(|(name, _)| !is_reached(*name)).map(describe).collect()
}
