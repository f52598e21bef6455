//! Short swarm runs: a few simulated seconds, with dense faults and small thresholds.
//!
//! The plan is drawn for a longer time and then compressed, so faults keep their length relative to an election.

use mettle_scenarios::settings::{ClusterSettings, NetworkSettings};
use mettle_scenarios::{Plan, Scenario};
use serde_json::Value;

use super::topology::least_election_ms;
use crate::stream::Streams;

/// The time for which a short plan is drawn, and the factor by which it is then compressed.
const DRAWN_NS: u64 = 20_000_000_000;
pub(super) const FACTOR: u64 = 4;

/// The shortest timeouts that the default latencies of network and disk allow.
const HEARTBEAT_MS_MIN: u64 = 20;
const ELECTION_MS_MIN: u64 = 150;

/// Returns the scenario to draw a short plan from, or `None` if this seed has a run of full length.
pub(super) fn scenario(scenario: &Scenario, streams: Streams) -> Option<Scenario> {
    let permille = scenario.swarm.as_ref()?.short_permille;
    let is_short = streams.open("swarm short", 0, 0).between(0, 999) < u64::from(permille);
    let fits = scenario.faults.iter().all(|rule| rule.at.max_ns < DRAWN_NS);
    (is_short && fits)
        .then(|| Scenario { duration_ns: scenario.duration_ns.min(DRAWN_NS), ..scenario.clone() })
}

/// Returns the election timeout of a short run.
pub(super) fn election_ms(drawn: &ClusterSettings, network: &NetworkSettings) -> u64 {
    shorter(drawn.election_ms, ELECTION_MS_MIN.max(least_election_ms(network)))
}

fn shorter(time: u64, least: u64) -> u64 {
    (time / FACTOR).max(least).min(time)
}

/// Divides the plan's duration, and all times of its faults, by `factor`.
pub fn compress_faults(plan: &mut Plan, factor: u64) {
    plan.duration_ns /= factor;
    let mut faults = serde_json::to_value(&plan.faults).expect("faults serialize");
    divide_times(&mut faults, factor);
    plan.faults = serde_json::from_value(faults).expect("only times have changed");
    plan.faults.sort_by_key(|fault| (fault.at_ns, fault.id));
}

pub(super) fn compress(plan: &mut Plan) {
    compress_faults(plan, FACTOR);
    let cluster = &mut plan.cluster;
    cluster.election_ms = election_ms(cluster, &plan.network);
    cluster.heartbeat_ms =
        shorter(cluster.heartbeat_ms, HEARTBEAT_MS_MIN).min(cluster.election_ms / 5);
    // Startup does not get faster, and most faults need a cluster that has formed.
    let startup_ns = 2 * cluster.election_ms * 1_000_000;
    plan.duration_ns += startup_ns;
    for fault in &mut plan.faults {
        if fault.fault.word() != "found" {
            fault.at_ns += startup_ns;
        }
        if let Some(start) = &mut fault.start {
            start.until_ns += startup_ns;
        }
    }
    // A short run has about a tenth of the writes.
    cluster.snapshot_count = cluster.snapshot_count.div_ceil(10);
    cluster.catch_up_entries /= 10;
    cluster.retention_s = shorter(cluster.retention_s, 2);
    plan.traffic.compact_every_ns /= FACTOR;
    plan.traffic.progress_every_ns /= FACTOR;
    plan.traffic.deadline_ns /= 2;
    // Otherwise few leases would expire and few watches resume while the faults last.
    plan.traffic.longest_ttl_s = plan.traffic.longest_ttl_s.div_ceil(FACTOR);
    plan.traffic.watch_for_ns = plan.traffic.watch_for_ns.div_ceil(FACTOR);
    let floor = &mut plan.floor;
    for least in
        floor.traffic.values_mut().chain([&mut floor.ok_operations, &mut floor.watch_events])
    {
        *least = least.div_ceil(10);
    }
}

fn divide_times(value: &mut Value, factor: u64) {
    match value {
        Value::Array(all) => all.iter_mut().for_each(|value| divide_times(value, factor)),
        Value::Object(fields) => {
            for (key, value) in fields {
                match value.as_u64().filter(|_| key.ends_with("_ns")) {
                    Some(ns) => *value = ns.div_ceil(factor).into(),
                    None => divide_times(value, factor),
                }
            }
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_of_the_seeds_is_short_and_keeps_its_faults() {
        let text = "title = 't'\nwhy = 'w'\n[cluster]\n[swarm]\nshort_permille = 750\n[traffic]\nduration = '60s'";
        let swarm = mettle_scenarios::parse("x", "x", text, &[]).unwrap();
        let plans =
            (0..100).map(|seed| crate::planner::without_quiet_period(&swarm, seed, &[], &[]));
        let short: Vec<Plan> = plans.filter(|plan| plan.duration_ns == 5_500_000_000).collect();
        assert!((60..90).contains(&short.len()), "{}", short.len());
        assert!(short.iter().map(|plan| plan.faults.len()).sum::<usize>() > 4 * short.len());
        for plan in short {
            assert!(plan.faults.iter().all(|fault| fault.at_ns <= plan.duration_ns));
            assert_eq!((plan.cluster.heartbeat_ms, plan.cluster.election_ms), (25, 250));
            assert_eq!((plan.traffic.longest_ttl_s, plan.traffic.watch_for_ns), (2, 1_000_000_000));
        }
    }
}
