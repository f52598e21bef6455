//! What a cluster of drawn limits can take: a swarm asks for no more. Load beyond that is a fault of
//! its own, `overload`.
//!
//! Small limits make a log of small segments and few appends in flight. A swarm that draws them beside
//! many clients and large values would ask for several times what any server could do with them.

use mettle_scenarios::settings::{
    DiskSettings, Latency, LimitSettings, NetworkSettings, Traffic, Values,
};

const SECOND_NS: u64 = 1_000_000_000;
/// What the log writes as a whole, and what the head of a segment takes.
const PAGE: u64 = 4096;
/// Bytes of an entry beside its value.
const AROUND_VALUE: u64 = 100;

/// Events that a leader of five handles for one write when none share an append.
const EVENTS_PER_WRITE: u64 = 12;

/// Clients come together only where all are served within this time.
const LONGEST_QUEUE_NS: u64 = SECOND_NS / 10;

/// A run makes about so many operations at most: a sweep learns more from ten runs than from one that takes as long.
/// Clients that come together are as many at a time as before.
const MOST_OPERATIONS: u64 = 10_000;

/// The values of a run with very large ones have about so many bytes together, for the same reason.
const MOST_BYTES: u64 = 8 << 20;

/// Slows clients down to a half of what the cluster can take, and to what a run is worth.
pub(super) fn temper(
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
    // An open loop starts no more than a closed one would. Below one a second it becomes a closed one.
    traffic.rate = traffic.rate.min(traffic.depth.max(1) * SECOND_NS / traffic.pace_ns.max(1));
    // The last of those who come together waits for all others.
    if all_ns > LONGEST_QUEUE_NS {
        traffic.together_ns = 0;
    }
}

/// The time that one write takes of the narrowest part: the log, or the way to a follower.
fn write_ns(
    limits: &LimitSettings,
    disk: &DiskSettings,
    network: &NetworkSettings,
    bytes: u64,
) -> u64 {
    let sync_ns = mean_ns(disk.sync);
    // A segment costs a sync for what it holds, and one each for its head, its name and its removal.
    let room = limits.wal_segment_bytes.saturating_sub(PAGE).max(1);
    let log_ns = 4 * sync_ns * bytes / room.max(bytes);
    let in_append = (limits.append_bytes / bytes).max(1);
    let loop_ns = EVENTS_PER_WRITE * disk.event_ns;
    let round_trip_ns = 2 * mean_ns(network.latency) + sync_ns;
    // What is in flight fills half of an outbox at most.
    let appends = limits.inflight_appends.min(limits.outbox_messages / 2);
    let in_flight = (in_append * appends).min(limits.outbox_bytes / 2 / bytes);
    let follower_ns = round_trip_ns / in_flight.max(1);
    log_ns.max(follower_ns).max(loop_ns).min(SECOND_NS)
}

fn mean_ns(latency: Latency) -> u64 {
    latency.base_ns + latency.jitter_ns / 2
}

/// The mean size of an entry: each power of two is as likely a length as the next.
fn mean_bytes(values: &Values) -> u64 {
    let octaves = u64::from(values.most.max(1).ilog2()) + 1;
    values.least.max(2 * values.most / octaves) + AROUND_VALUE
}

/// What very large values add to that: a third of a mebibyte each.
fn mean_large_bytes(values: &Values) -> u64 {
    values.large_permille * ((1 << 20) / 3) / 1000
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pace(limits: &LimitSettings, clients: u64) -> u64 {
        let latency = |base_ns| Latency { base_ns, jitter_ns: 0, tail_permille: 0, tail_ns: 0 };
        let disk = DiskSettings { sync: latency(8_000_000), ..DiskSettings::default() };
        let network = NetworkSettings {
            latency: latency(1_000_000),
            segment_bytes: 0,
            tail_lost_permille: 0,
        };
        let values = Values { most: 16 << 10, ..Values::default() };
        let mut traffic =
            Traffic { clients, depth: 1, pace_ns: 50_000_000, values, ..Traffic::default() };
        temper(&mut traffic, 60 * SECOND_NS, limits, &disk, &network);
        traffic.pace_ns / 1_000_000
    }

    #[test]
    fn clients_are_slowed_where_limits_are_small_and_left_alone_elsewhere() {
        let usual = LimitSettings::default();
        assert_eq!(pace(&usual, 4), 50);
        let small = LimitSettings { wal_segment_bytes: 16 << 10, ..usual.clone() };
        assert_eq!(pace(&small, 4), 50);
        assert!((800..1200).contains(&pace(&small, 88)), "{}", pace(&small, 88));
        let narrow = LimitSettings { inflight_appends: 1, append_bytes: 1024, ..usual };
        assert_eq!(pace(&narrow, 10), 200, "10 ms for each append");
        assert_eq!(pace(&LimitSettings::default(), 100), 600, "10,000 operations in a minute");
    }
}
