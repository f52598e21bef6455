//! Corruption and repair metrics, which have no etcd equivalent.

use mettle_core::node::integrity::repair_stats::{RepairMethod, RepairStats};
use mettle_core::node::metrics::Metrics;

use super::Page;

/// Writes the repair metrics. Every series exists from startup, so that alerts see the first repair as an increase.
pub(super) fn write_metrics(page: &mut Page, metrics: &Metrics) {
    let tallies = RepairMethod::ALL.map(|means| (means.words(), metrics.repairs.tally(means)));
    let mut family = |name: &str, about: &str, kind: &str, value: fn(&RepairStats) -> f64| {
        page.family(name, about, kind);
        for ((what, by), tally) in &tallies {
            page.sample(name, &format!("what=\"{what}\",by=\"{by}\""), value(tally));
        }
    };
    family(
        "mettle_damage_found_total",
        "Number of times that this process found its log or state corrupt.",
        "counter",
        |tally| tally.found as f64,
    );
    family("mettle_damage_mended_total", "Number of completed repairs.", "counter", |tally| {
        tally.mended as f64
    });
    family(
        "mettle_last_repair_duration_seconds",
        "Duration of this process's last repair, in seconds.",
        "gauge",
        |tally| tally.took.as_secs_f64(),
    );
    family(
        "mettle_last_repair_timestamp_seconds",
        "Unix time at which the last repair completed; 0 if there was none.",
        "gauge",
        |tally| tally.whole_at.as_secs_f64(),
    );
    page.counter(
        "mettle_snapshots_refused_total",
        "Snapshots from a leader rejected as corrupt, incomplete or of an unknown format.",
        metrics.snapshots_refused.get(),
    );
    page.counter(
        "mettle_digests_differed_total",
        "Number of times that a peer's state digest differed from this member's.",
        metrics.digests_differed.get(),
    );
}
