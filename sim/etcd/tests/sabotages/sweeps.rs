//! The small sweeps of the sabotage tests, each with the coverage counters that it must reach.

use std::path::PathBuf;

use serde_json::Value;

use crate::simulated::root;

/// A scenario in this directory, with its seeds and expected coverage.
#[derive(Clone, Copy)]
pub(crate) struct SweepSpec {
    /// File name without the extension.
    pub(crate) file: &'static str,
    /// The value of `--seeds`.
    pub(crate) seeds: &'static str,
    /// Counters in the sweep's `examined` or `seen` that must not be zero.
    facts: &'static [&'static str],
}

/// Every kind of traffic, without faults.
pub(crate) const QUIET: SweepSpec = SweepSpec {
    file: "quiet",
    seeds: "1..2",
    facts: &[
        "header",
        "linearizability",
        "refusal",
        "serializable",
        "session",
        "service.answered",
        "service.latency",
        "service.stale",
        "service.term",
        "service.throughput",
        "watch.atomic",
        "watch.compacted",
        "watch.created",
        "watch.live",
        "watch.prev_kv",
        "watch.reliable",
        "observe.applied_one_by_one",
        "observe.entries_acknowledged_only_when_durable",
        "observe.a_new_leader_holds_what_is_committed",
        "observe.hashes_equal_at_equal_revision",
        "observe.logs_are_cut",
        "observe.logs_match_up_to_what_is_acknowledged",
        "observe.recovery_reads_what_survived",
        "observe.vote_given_only_when_durable",
        "observe.votes_only_for_a_log_as_up_to_date",
        "op compact",
        "op delete_range",
        "op put",
        "op range",
        "op txn",
        "op delete_range in txn",
        "op put in txn",
        "op range in txn",
        "op txn in txn",
        "refused etcdserver: duplicate key given in txn request",
        "refused etcdserver: key is not provided",
        "refused etcdserver: request is too large",
        "refused etcdserver: too many operations in txn request",
        "watch compacted",
    ],
};

/// A partition.
pub(crate) const CUT: SweepSpec = SweepSpec {
    file: "cut",
    seeds: "1..2",
    facts: &["fault isolate bytes_held", "fault isolate bytes_held_down", "watch progress"],
};

/// Power losses.
pub(crate) const POWER: SweepSpec = SweepSpec {
    file: "power",
    seeds: "1..3",
    facts: &[
        "fault power_loss unsynced_sectors",
        "fault power_loss sectors_kept",
        "fault power_loss sectors_lost",
        "fault power_loss sectors_torn",
        "fault power_loss sectors_garbage",
    ],
};

impl SweepSpec {
    /// Returns the path of the scenario file.
    pub(crate) fn path(&self) -> PathBuf {
        root().join("sim/etcd/tests/sabotages").join(self.file).with_extension("toml")
    }

    /// Returns the expected counters that are zero or absent in a sweep's JSON summary.
    pub(crate) fn missing<'a>(
        &self,
        summary: &'a Value,
    ) -> impl Iterator<Item = &'static str> + 'a {
        let count = |part: &str, fact: &str| summary[part][fact].as_u64().unwrap_or(0);
        self.facts
            .iter()
            .copied()
            .filter(move |fact| count("examined", fact) + count("seen", fact) == 0)
    }
}
