//! Metrics of requests, client streams, health checks and learner promotions.

use std::sync::atomic::Ordering::Relaxed;

use mettle_core::histogram::Distribution;
use mettle_core::meters::{ByOutcome, Readings};

use super::Page;

pub(super) fn write_metrics(page: &mut Page, readings: &Readings) {
    let name = "etcd_server_request_duration_seconds";
    page.family(name, "Latency of reads and proposals, by type.", "histogram");
    for (operation, series) in readings.requests.iter() {
        write_outcomes(page, name, series, |success| format!("{success},type=\"{operation:?}\""));
    }
    let name = "etcd_server_apply_duration_seconds";
    page.family(name, "Time to apply a command.", "histogram");
    for (operation, series) in readings.applies.iter() {
        write_outcomes(page, name, series, |success| {
            format!("op=\"{operation:?}\",{success},version=\"v3\"")
        });
    }
    let name = "etcd_server_range_duration_seconds";
    page.family(name, "Time to read a range, without the wait for a read index.", "histogram");
    write_outcomes(page, name, &readings.ranges, |success| success);
    write_streams(page, readings);
    write_health_checks(page, readings);
    write_promotions(page, readings);
}

/// Writes both series. `labels` adds the other labels to `success`.
fn write_outcomes<const FIRST: u64, const N: usize>(
    page: &mut Page,
    name: &str,
    series: &ByOutcome<Distribution<FIRST, N>>,
    labels: impl Fn(String) -> String,
) {
    for is_success in [false, true] {
        page.distribution(
            name,
            &labels(format!("success=\"{is_success}\"")),
            series.get(is_success),
        );
    }
}

fn write_streams(page: &mut Page, readings: &Readings) {
    let streams = &readings.streams;
    let name = "etcd_network_server_stream_failures_total";
    page.family(name, "Streams that ended on a malformed or oversized message.", "counter");
    for (api, kind, failures) in [
        ("lease-keepalive", "receive", &streams.keep_alive_receive_failures),
        ("watch", "receive", &streams.watch_receive_failures),
        ("watch", "send", &streams.watch_send_failures),
    ] {
        page.sample(name, &format!("API=\"{api}\",Type=\"{kind}\""), failures.0.load(Relaxed));
    }
    page.histogram(
        "etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds",
        "Time to schedule and encode a chunk with watch events.",
        &streams.events,
    );
    page.histogram(
        "etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds",
        "Time to schedule and encode a chunk, divided by its number of events.",
        &streams.per_event,
    );
    page.histogram(
        "etcd_debugging_server_watch_send_loop_control_stream_duration_seconds",
        "Time to schedule and encode a chunk that creates or cancels a watcher.",
        &streams.control,
    );
    page.histogram(
        "etcd_debugging_server_watch_send_loop_progress_duration_seconds",
        "Time to schedule and encode a chunk with a progress notification.",
        &streams.progress,
    );
}

fn write_health_checks(page: &mut Page, readings: &Readings) {
    let checks = readings.health_checks.lock().expect("lock poisoned");
    let name = "etcd_server_healthcheck";
    page.family(name, "1 if the check passed when it last ran.", "gauge");
    for ((endpoint, check), results) in checks.iter() {
        let labels = format!("name=\"{check}\",type=\"{endpoint}\"");
        page.sample(name, &labels, u8::from(results.is_passing));
    }
    let name = "etcd_server_healthchecks_total";
    page.family(name, "Runs of each check behind /livez and /readyz.", "counter");
    for ((endpoint, check), results) in checks.iter() {
        for (status, count) in [("error", results.errors), ("success", results.successes)] {
            let labels = format!("name=\"{check}\",status=\"{status}\",type=\"{endpoint}\"");
            page.sample(name, &labels, count);
        }
    }
}

fn write_promotions(page: &mut Page, readings: &Readings) {
    page.counter(
        "etcd_server_learner_promote_successes",
        "Learners promoted while this member was the leader.",
        readings.promotions.load(Relaxed),
    );
    let name = "etcd_server_learner_promote_failures";
    page.family(name, "Promotions rejected while this member was the leader.", "counter");
    for (reason, count) in readings.promotion_failures.lock().expect("lock poisoned").iter() {
        page.sample(name, &format!("Reason={reason:?}"), count);
    }
}
