//! Metrics of the WAL, the store, compactions and snapshot transfers.

use std::sync::atomic::Ordering::Relaxed;

use mettle_core::meters::{PeerTransfers, Readings, Transfers};

use super::Page;

pub(super) fn write_metrics(page: &mut Page, readings: &Readings) {
    // etcd declares these two totals as gauges.
    page.gauge(
        "etcd_disk_wal_write_bytes_total",
        "Bytes written to the WAL, without padding.",
        readings.wal_bytes.load(Relaxed),
    );
    page.gauge(
        "etcd_debugging_mvcc_total_put_size_in_bytes",
        "Bytes of all keys and values put.",
        readings.put_bytes.load(Relaxed),
    );
    page.histogram(
        "etcd_disk_wal_write_duration_seconds",
        "Latency of WAL writes, including an fsync that is issued with the write.",
        &readings.wal_writes,
    );
    page.histogram("etcd_mvcc_hash_duration_seconds", "Time to hash the state.", &readings.hashes);
    page.histogram(
        "etcd_mvcc_hash_rev_duration_seconds",
        "Time to hash the keys up to a revision.",
        &readings.kv_hashes,
    );
    page.histogram(
        "etcd_debugging_lease_ttl_total",
        "TTLs of granted leases, in seconds.",
        &readings.lease_ttls,
    );
    write_compactions(page, readings);
    write_snapshots(page, readings);
}

fn write_compactions(page: &mut Page, readings: &Readings) {
    let compactions = &readings.compactions;
    page.histogram(
        "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
        "Duration of each step that prunes the index.",
        &compactions.index_steps,
    );
    page.histogram(
        "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
        "Duration of each backend write that removes compacted records.",
        &compactions.backend_steps,
    );
    page.histogram(
        "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
        "Time from applying a compaction to removing its last record.",
        &compactions.totals,
    );
    page.counter(
        "etcd_debugging_mvcc_db_compaction_keys_total",
        "Compacted records removed from the backend.",
        compactions.records.load(Relaxed),
    );
    page.gauge(
        "etcd_debugging_mvcc_db_compaction_last",
        "Unix time at which the last compaction finished; 0 if none has since startup.",
        compactions.last_unix_seconds.load(Relaxed),
    );
}

fn write_snapshots(page: &mut Page, readings: &Readings) {
    page.gauge(
        "etcd_server_snapshot_apply_in_progress_total",
        "1 while a snapshot from the leader is being installed.",
        u8::from(readings.is_installing.load(Relaxed)),
    );
    page.histogram(
        "etcd_snap_db_save_total_duration_seconds",
        "Time to receive and store a snapshot from the leader.",
        &readings.snapshot_saves,
    );
    page.histogram(
        "etcd_snap_db_fsync_duration_seconds",
        "Time to fsync and open a snapshot after its last chunk.",
        &readings.snapshot_syncs,
    );
    let names = [
        "etcd_network_snapshot_send_success",
        "etcd_network_snapshot_send_failures",
        "etcd_network_snapshot_send_inflights_total",
        "etcd_network_snapshot_send_total_duration_seconds",
    ];
    write_transfers(page, names, "To", &readings.snapshots_sent);
    let names = [
        "etcd_network_snapshot_receive_success",
        "etcd_network_snapshot_receive_failures",
        "etcd_network_snapshot_receive_inflights_total",
        "etcd_network_snapshot_receive_total_duration_seconds",
    ];
    write_transfers(page, names, "From", &readings.snapshots_received);
}

fn write_transfers(page: &mut Page, names: [&str; 4], label: &str, transfers: &Transfers) {
    let [successes, failures, in_flight, durations] = names;
    let peers = transfers.peers();
    let mut family = |name, about, kind, value: fn(&PeerTransfers) -> u64| {
        page.family(name, about, kind);
        for (id, peer) in peers.iter() {
            page.sample(name, &format!("{label}=\"{id:x}\""), value(peer));
        }
    };
    family(successes, "Completed snapshot transfers.", "counter", |peer| peer.successes);
    family(failures, "Failed snapshot transfers.", "counter", |peer| peer.failures);
    family(in_flight, "Snapshot transfers in progress.", "gauge", |peer| peer.in_flight);
    page.family(durations, "Duration of completed snapshot transfers.", "histogram");
    for (id, peer) in peers.iter() {
        page.distribution(durations, &format!("{label}=\"{id:x}\""), &peer.durations);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_transfer_metric_has_a_type_and_a_sample_per_peer() {
        let (mut page, transfers) = (Page::default(), Transfers::default());
        transfers.begin(0xa).succeed(std::time::Duration::from_secs(2));
        drop(transfers.begin(0xb));
        let _in_flight = [transfers.begin(0xa), transfers.begin(0xa)];
        write_transfers(&mut page, ["done", "failed", "active", "seconds"], "To", &transfers);
        let text = page.text();
        for expected in [
            "# TYPE done counter\ndone{To=\"a\"} 1\ndone{To=\"b\"} 0\n",
            "# TYPE failed counter\nfailed{To=\"a\"} 0\nfailed{To=\"b\"} 1\n",
            "# TYPE active gauge\nactive{To=\"a\"} 2\nactive{To=\"b\"} 0\n",
            "# TYPE seconds histogram\nseconds_bucket{To=\"a\",le=",
            "seconds_sum{To=\"a\"} 2\nseconds_count{To=\"a\"} 1\n",
            "seconds_count{To=\"b\"} 0\n",
        ] {
            assert!(text.contains(expected), "{expected} is missing from {text}");
        }
    }
}
