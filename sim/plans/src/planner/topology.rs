//! Fits the drawn roles to the drawn cluster size, and the timeouts to the drawn regions.

use mettle_scenarios::settings::{ClusterSettings, NetworkSettings};
use mettle_scenarios::time::{Draw, MILLISECOND};

use crate::stream::Streams;

/// The ranges of the round trips A-B, A-C and B-C that a swarm draws (ms).
const ROUND_TRIPS_MS: [(u64, u64); 3] = [(5, 80), (20, 100), (20, 140)];

/// Lowers the drawn roles until one voter with data is left, or two beside an arbiter. What `written` requires stays.
pub(super) fn fit_roles(
    cluster: &mut ClusterSettings,
    written: &ClusterSettings<Draw>,
    members: u64,
) {
    if members < 3 + written.replicas.least() {
        cluster.arbiter = written.arbiter.least();
    }
    let room = members.saturating_sub(1 + 2 * cluster.arbiter);
    cluster.replicas = cluster.replicas.min(room).max(written.replicas.least());
}

/// Places the members in three regions, with round trips divided by `factor`. Returns the longest (ns).
pub(super) fn draw_regions(network: &mut NetworkSettings, factor: u64, streams: Streams) -> u64 {
    let mut stream = streams.open("plan regions", 0, 0);
    let drawn = ROUND_TRIPS_MS.map(|(low, high)| stream.between(low, high) * MILLISECOND / factor);
    [network.round_trip_ab_ns, network.round_trip_ac_ns, network.round_trip_bc_ns] = drawn;
    drawn.into_iter().fold(0, u64::max)
}

/// Returns the shortest election timeout that etcd's tuning guide allows: ten round trips.
pub(super) fn least_election_ms(network: &NetworkSettings) -> u64 {
    let latency = network.longest_latency();
    (20 * (latency.base_ns + latency.jitter_ns)).div_ceil(MILLISECOND)
}
