//! Limits a randomly drawn workload to the estimated capacity of the cluster. Excess load is a separate fault,
//! `overload`.
//!
//! A swarm scenario may draw small WAL segments and few in-flight appends together with many clients and large values.
//! Without this cap, it would demand several times the throughput that any server could reach with those limits.

use mettle_scenarios::settings::{
    DiskSettings, Latency, LimitSettings, NetworkSettings, Traffic, Values,
};
use mettle_scenarios::time::SECOND;

/// The WAL's write unit, and the size of a segment header, in bytes.
const PAGE: u64 = 4096;
/// Per-entry overhead in addition to the value, in bytes.
const AROUND_VALUE: u64 = 100;

/// Number of events that the leader of five members handles per write, without batching.
const EVENTS_PER_WRITE: u64 = 12;

/// Clients send in synchronized bursts only if a whole burst can be served within this time.
const LONGEST_QUEUE_NS: u64 = SECOND / 10;

/// Approximate maximum number of operations per run. Ten short runs find more bugs than one run that is ten times as
/// long. The cap lowers the request rate, but not the size of a burst.
const MOST_OPERATIONS: u64 = 4_000;

/// Approximate maximum total size of the very large values in a run, which also keeps runs short.
const MOST_BYTES: u64 = 8 << 20;

/// Lowers the request rate to half of the estimated capacity, and to the per-run caps on operations and bytes.
pub(super) fn cap_load(
    traffic: &mut Traffic,
    duration_ns: u64,
    limits: &LimitSettings,
    disk: &DiskSettings,
    network: &NetworkSettings,
) {
    let in_flight = traffic.clients * traffic.depth.max(1);
    let large = mean_large_bytes(&traffic.values);
    let write_ns = write_ns(limits, disk, network, mean_bytes(&traffic.values) + large);
    let all_ns = in_flight * write_ns;
    let operations = MOST_OPERATIONS.min(MOST_BYTES / large.max(1)).max(1);
    let worth_ns = in_flight * duration_ns / operations;
    traffic.pace_ns = traffic.pace_ns.max(2 * all_ns).max(worth_ns);
    // Cap the open-loop rate at what a closed loop would reach. If it rounds down to 0, clients use a closed loop.
    traffic.rate = traffic.rate.min(traffic.depth.max(1) * SECOND / traffic.pace_ns.max(1));
    // The last request of a burst queues behind all the others.
    if all_ns > LONGEST_QUEUE_NS {
        traffic.together_ns = 0;
        traffic.calls.racing_permille = 0;
    }
}

/// Estimates the time per write at the bottleneck: the WAL, replication to a follower, or the event loop.
fn write_ns(
    limits: &LimitSettings,
    disk: &DiskSettings,
    network: &NetworkSettings,
    bytes: u64,
) -> u64 {
    let sync_ns = mean_ns(disk.sync);
    // A WAL segment costs four fsyncs: for its contents, its header, its directory entry and its removal.
    let payload_bytes = limits.wal_segment_bytes.saturating_sub(PAGE).max(1);
    let log_ns = 4 * sync_ns * bytes / payload_bytes.max(bytes);
    let in_append = (limits.append_bytes / bytes).max(1);
    let loop_ns = EVENTS_PER_WRITE * disk.event_ns;
    let round_trip_ns = 2 * mean_ns(network.longest_latency()) + sync_ns;
    // In-flight appends may use at most half of the outgoing message queue to a peer.
    let appends = limits.inflight_appends.min(limits.outbox_messages / 2);
    let in_flight = (in_append * appends).min(limits.outbox_bytes / 2 / bytes);
    let follower_ns = round_trip_ns / in_flight.max(1);
    log_ns.max(follower_ns).max(loop_ns).min(SECOND)
}

fn mean_ns(latency: Latency) -> u64 {
    latency.base_ns + latency.jitter_ns / 2
}

/// Estimates the mean entry size. Value lengths are log-uniformly distributed.
fn mean_bytes(values: &Values) -> u64 {
    let octaves = u64::from(values.most.max(1).ilog2()) + 1;
    values.least.max(2 * values.most / octaves) + AROUND_VALUE
}

/// Returns how many bytes the very large values (about a third of a MiB each) add to the mean entry size.
fn mean_large_bytes(values: &Values) -> u64 {
    values.large_permille * ((1 << 20) / 3) / 1000
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pace(limits: &LimitSettings, clients: u64) -> u64 {
        let latency = |base_ns| Latency { base_ns, jitter_ns: 0, tail_permille: 0, tail_ns: 0 };
        let disk = DiskSettings { sync: latency(8_000_000), ..DiskSettings::default() };
        let network = NetworkSettings { latency: latency(1_000_000), ..NetworkSettings::default() };
        let values = Values { most: 16 << 10, ..Values::default() };
        let mut traffic =
            Traffic { clients, depth: 1, pace_ns: 50_000_000, values, ..Traffic::default() };
        cap_load(&mut traffic, 20 * SECOND, limits, &disk, &network);
        traffic.pace_ns / 1_000_000
    }

    #[test]
    fn clients_are_slowed_where_limits_are_small_and_left_alone_elsewhere() {
        let defaults = LimitSettings::default();
        assert_eq!(pace(&defaults, 4), 50);
        let small = LimitSettings { wal_segment_bytes: 16 << 10, ..defaults.clone() };
        assert_eq!(pace(&small, 4), 50);
        assert!((800..1200).contains(&pace(&small, 88)), "{}", pace(&small, 88));
        let narrow = LimitSettings { inflight_appends: 1, append_bytes: 1024, ..defaults };
        assert_eq!(pace(&narrow, 10), 200, "10 ms for each append");
        assert_eq!(pace(&LimitSettings::default(), 100), 500, "4,000 operations in 20 s");
    }
}
