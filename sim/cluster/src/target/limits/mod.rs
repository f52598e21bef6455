//! Draws the server's limits that have no scenario key, and lists the limits that a sweep never reached.

mod table;

use std::time::Duration;

use mettle_checker::ClusterSettings;
use mettle_scenarios::Plan;
use mettle_world::stream::Streams;

pub(crate) use table::FAULT_WRITES_MAX;
pub use table::{AUTH_NAME_BYTES_MAX, Drawn, LIMITS, PILE_MAX, PROBES};

/// The longest interval between lease checkpoints. The default of five minutes is longer than a run.
pub const LEASE_CHECKPOINT_MAX: Duration = Duration::from_secs(10);

/// Begins the name of each probe that the server's `at_limit!` reports.
pub const PROBE_PREFIX: &str = "limit ";

/// Returns the value of the limit `name`, if the run lowers it. All members have the same one.
pub fn lowered(plan: &Plan, name: &str) -> Option<usize> {
    let (_, Drawn::Within(range)) = LIMITS.iter().find(|(it, _)| *it == name)? else { return None };
    let mut stream =
        Streams::new(plan.seed).open(&format!("limit {name}"), mettle_observe::salt::of(plan), 0);
    let is_lowered = plan.traffic.weights.has_edge_cases()
        && stream.below(1000) < plan.limits.thresholds_permille;
    let (least, most) = range(plan).filter(|_| is_lowered)?;
    Some(mettle_scenarios::settings::wide(least, most, |low, high| stream.between(low, high))
        as usize)
}

/// Returns settings with the limits that Mettle puts on a request.
pub fn of_requests(plan: &Plan) -> ClusterSettings {
    let lowered = |name| lowered(plan, name);
    let defaults = ClusterSettings::default();
    ClusterSettings {
        max_txn_ops: lowered("max-txn-ops").unwrap_or(defaults.max_txn_ops),
        max_request_bytes: lowered("max-request-bytes")
            .map_or(defaults.max_request_bytes, |it| it as u64),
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
