//! Metrics of damage and repair, for which etcd has no names.

use super::Page;
use crate::node::metrics::Metrics;
use crate::node::repairs::{Means, Tally};

/// Every sample is there from the start, so that an alert sees the first repair as a rise.
pub(super) fn tell(page: &mut Page, metrics: &Metrics) {
    let tallies = Means::ALL.map(|means| (means.words(), metrics.repairs.tally(means)));
    let mut family = |name: &str, about: &str, kind: &str, value: fn(&Tally) -> f64| {
        page.family(name, about, kind);
        for ((what, by), tally) in &tallies {
            page.sample(name, &format!("what=\"{what}\",by=\"{by}\""), value(tally));
        }
    };
    family(
        "mettle_damage_found_total",
        "Times that this process had a damaged log or state to mend.",
        "counter",
        |tally| tally.found as f64,
    );
    family(
        "mettle_damage_mended_total",
        "Times that the member was whole again.",
        "counter",
        |tally| tally.mended as f64,
    );
    family(
        "mettle_last_repair_duration_seconds",
        "Time that the last repair took in this process.",
        "gauge",
        |tally| tally.took.as_secs_f64(),
    );
    family(
        "mettle_last_repair_timestamp_seconds",
        "When the member was whole again, since 1970; 0 without a repair.",
        "gauge",
        |tally| tally.whole_at.as_secs_f64(),
    );
    page.counter(
        "mettle_snapshots_refused_total",
        "Snapshots of a leader that came damaged, in part, or in an unknown format.",
        metrics.snapshots_refused.get(),
    );
    page.counter(
        "mettle_digests_differed_total",
        "Times that another member's state added up to something else than this member's.",
        metrics.digests_differed.get(),
    );
}
