//! Metrics in the Prometheus text format, under the names that etcd's dashboards and alerts use.
//!
//! Some differ from etcd's in ways that their help texts omit:
//!
//! - The buckets of the defragmentation and snapshot durations range from 1 ms to 8 s.
//! - Request and apply durations omit reads of users and roles, which are not proposed. Membership changes, rejoins and
//!   digest reports have the label `Unknown`.
//! - The range duration includes waiting for memory, but neither `RangeStream` nor streaming a very large response.
//! - Compactions that overlap count as one.

mod copies;
mod page;
#[cfg(all(target_os = "linux", not(madsim)))]
mod process;
mod repairs;
mod requests;
mod storage;

use mettle_core::node::Handle;
use mettle_core::node::metrics::Metrics;
use mettle_core::peer::PeerCounters;

use super::call_metrics::Calls;
use super::versions::{self, Versions};
pub(super) use page::Page;

/// Renders all metrics of a member, including its gRPC call metrics.
pub(super) fn render(node: &Handle, calls: &Calls) -> String {
    let mut page = Page::default();
    write_cluster(&mut page, node);
    write_store(&mut page, node);
    write_watchers(&mut page, node);
    write_budgets(&mut page, node);
    write_counters(&mut page, node);
    write_peers(&mut page, node);
    copies::write_metrics(&mut page, node);
    repairs::write_metrics(&mut page, node.metrics());
    write_alarms(&mut page, node);
    write_feature_gates(&mut page, node);
    requests::write_metrics(&mut page, &node.meters().readings);
    storage::write_metrics(&mut page, &node.meters().readings);
    calls.write_metrics(&mut page);
    #[cfg(all(target_os = "linux", not(madsim)))]
    process::write_metrics(&mut page);
    page.text()
}

fn write_cluster(page: &mut Page, node: &Handle) {
    let status = node.status();
    let own = node.identity().member_id;
    let leads = status.leader == own;
    let committed = status.commit_index;
    let pending = node.metrics().proposals_pending.get();
    page.gauge("etcd_server_has_leader", "1 if a leader is known.", u8::from(status.leader != 0));
    page.gauge("etcd_server_is_leader", "1 if this member is the leader.", u8::from(leads));
    page.gauge(
        "etcd_server_is_learner",
        "1 if this member is a learner.",
        u8::from(node.is_learner()),
    );
    page.gauge("etcd_server_proposals_committed_total", "Raft commit index.", committed);
    page.gauge("etcd_server_proposals_applied_total", "Raft applied index.", status.applied_index);
    page.gauge("etcd_server_proposals_pending", "Proposals that wait for their result.", pending);
    for (name, about, label, value) in [
        (
            "etcd_server_id",
            "Always 1; the label is the member id.",
            "server_id",
            format!("{own:x}"),
        ),
        (
            "etcd_server_version",
            "Always 1; the label is the etcd API version of this member.",
            "server_version",
            versions::SERVER.to_owned(),
        ),
        (
            "etcd_cluster_version",
            "Always 1; the label is the cluster version.",
            "cluster_version",
            Versions::of(node).short_cluster().to_owned(),
        ),
    ] {
        page.family(name, about, "gauge");
        page.sample(name, &format!("{label}=\"{value}\""), 1);
    }
}

fn write_alarms(page: &mut Page, node: &Handle) {
    let name = "etcd_debugging_server_alarms";
    page.family(name, "1 while the alarm is raised for the member.", "gauge");
    let members = node.members().iter().map(|member| member.id).collect();
    for (kind, raised) in [("CORRUPT", node.corrupt_members()), ("NOSPACE", node.alarms())] {
        for id in raised.union(&members) {
            let labels = format!("alarm_type=\"{kind}\",server_id=\"{id:x}\"");
            page.sample(name, &labels, u8::from(raised.contains(id)));
        }
    }
}

fn write_feature_gates(page: &mut Page, node: &Handle) {
    let (name, checks) = ("etcd_server_feature_enabled", node.config().limits.checks);
    page.family(name, "1 if the feature gate is enabled.", "gauge");
    for (gate, is_enabled) in [
        ("CompactHashCheck", checks.after_compaction.is_some()),
        ("InitialCorruptCheck", checks.at_start),
    ] {
        page.sample(name, &format!("name=\"{gate}\",stage=\"ALPHA\""), u8::from(is_enabled));
    }
}

fn write_store(page: &mut Page, node: &Handle) {
    let store = node.store();
    page.gauge(
        "etcd_server_quota_backend_bytes",
        "Backend size in bytes above which writes are rejected.",
        node.config().quota_backend_bytes,
    );
    // Dashboards written before etcd 3.4 use only the second name.
    for name in ["etcd_mvcc_db_total_size_in_bytes", "etcd_debugging_mvcc_db_total_size_in_bytes"] {
        page.gauge(name, "Size of the backend on disk, in bytes.", store.size());
    }
    page.gauge(
        "etcd_mvcc_db_total_size_in_use_in_bytes",
        "Size of the live records in the backend, in bytes.",
        store.size_in_use(),
    );
    page.gauge("etcd_debugging_auth_revision", "Auth revision.", store.auth().policy().revision);
    page.gauge(
        "etcd_disk_defrag_inflight",
        "1 during a Defragment call.",
        node.metrics().defragmenting.get().min(1),
    );
    page.gauge("etcd_debugging_mvcc_keys_total", "Keys in the store.", store.keys());
    page.gauge("etcd_debugging_mvcc_current_revision", "Current store revision.", store.revision());
    page.gauge(
        "etcd_debugging_mvcc_compact_revision",
        "Revision of the last compaction.",
        store.compact_revision(),
    );
}

fn write_watchers(page: &mut Page, node: &Handle) {
    let (streams, watchers, slow, pending) = {
        let hub = node.hub().lock().expect("lock poisoned");
        (hub.streams(), hub.watchers(), hub.slow_watchers(), hub.pending_events())
    };
    page.counter(
        "etcd_debugging_mvcc_events_total",
        "Watch events sent.",
        node.metrics().events_sent.get(),
    );
    page.gauge("etcd_debugging_mvcc_watch_stream_total", "Number of watch streams.", streams);
    page.gauge("etcd_debugging_mvcc_watcher_total", "Number of watchers.", watchers);
    page.gauge("etcd_debugging_mvcc_slow_watcher_total", "Number of unsynced watchers.", slow);
    page.gauge(
        "etcd_debugging_mvcc_pending_events_total",
        "Watch events queued for clients.",
        pending,
    );
}

fn write_budgets(page: &mut Page, node: &Handle) {
    let budgets = [&node.shared().reads, &node.shared().proposed, node.answers()];
    page.gauge(
        "mettle_reserved_bytes",
        "Memory reserved for requests in progress and unread responses.",
        budgets.into_iter().map(mettle_core::peer::ByteBudget::taken_bytes).sum::<usize>(),
    );
}

/// Writes the operation counters and latency histograms.
fn write_counters(page: &mut Page, node: &Handle) {
    let metrics = node.metrics();
    for (name, about, count) in [
        ("etcd_mvcc_put_total", "Number of puts.", &metrics.puts),
        ("etcd_mvcc_delete_total", "Number of keys deleted.", &metrics.deletes),
        ("etcd_mvcc_range_total", "Range reads, including those in transactions.", &metrics.ranges),
        ("etcd_mvcc_txn_total", "Transactions with more than one operation.", &metrics.txns),
        ("etcd_debugging_lease_granted_total", "Leases granted.", &metrics.leases_granted),
        (
            "etcd_debugging_lease_renewed_total",
            "Leases renewed by this member as leader.",
            &metrics.leases_renewed,
        ),
        (
            "etcd_debugging_lease_revoked_total",
            "Leases revoked or expired.",
            &metrics.leases_revoked,
        ),
        (
            "etcd_server_leader_changes_seen_total",
            "Leader changes seen by this member.",
            &metrics.leader_changes,
        ),
        (
            "etcd_server_heartbeat_send_failures_total",
            "Leader heartbeats sent at least one heartbeat interval late.",
            &metrics.late_heartbeats,
        ),
        (
            "etcd_server_proposals_failed_total",
            "Proposals that ended without a result from Raft.",
            &metrics.proposals_failed,
        ),
        (
            "etcd_debugging_server_lease_expired_total",
            "Leases that expired.",
            &metrics.leases_expired,
        ),
        ("etcd_server_health_success", "Successful /health checks.", &metrics.healthy),
        ("etcd_server_health_failures", "Failed /health checks.", &metrics.unhealthy),
        (
            "etcd_server_slow_apply_total",
            "Batches of entries that took more than 100 ms to apply.",
            &metrics.slow_applies,
        ),
        (
            "etcd_server_slow_read_indexes_total",
            "Read index requests that timed out waiting for a quorum.",
            &metrics.slow_reads,
        ),
        (
            "etcd_server_read_indexes_failed_total",
            "Read index requests that failed for a reason other than a timeout.",
            &metrics.failed_reads,
        ),
    ] {
        page.counter(name, about, count.get());
    }
    write_latencies(page, metrics);
}

fn write_latencies(page: &mut Page, metrics: &Metrics) {
    for (name, about, times) in [
        (
            "etcd_disk_wal_fsync_duration_seconds",
            "Latency of WAL fsyncs, in seconds.",
            &metrics.log_syncs,
        ),
        (
            "etcd_disk_backend_commit_duration_seconds",
            "Latency of durable backend commits, in seconds.",
            &metrics.state_syncs,
        ),
        (
            "etcd_disk_backend_defrag_duration_seconds",
            "Duration of backend defragmentation, in seconds.",
            &metrics.defragmentations,
        ),
        (
            "etcd_disk_backend_snapshot_duration_seconds",
            "Time to send a snapshot to a client or a peer, in seconds.",
            &metrics.snapshots,
        ),
    ] {
        page.family(name, about, "histogram");
        page.times(name, "", times);
    }
}

fn write_peers(page: &mut Page, node: &Handle) {
    let own = node.identity().member_id;
    let mut told = |name: &str, about: &str, value: &dyn Fn(u64) -> u8| {
        page.family(name, about, "gauge");
        for peer in node.members().iter().map(|member| member.id).filter(|id| *id != own) {
            page.sample(name, &format!("Local=\"{own:x}\",Remote=\"{peer:x}\""), value(peer));
        }
    };
    told("etcd_network_known_peers", "Always 1; one series per known peer.", &|_| 1);
    told("etcd_network_active_peers", "1 while the peer is connected to this member.", &|peer| {
        u8::from(node.traffic().connected_since(peer).is_some())
    });
    let peers = node.traffic().all();
    let mut write_metrics =
        |name: &str, about: &str, label: &str, value: fn(&PeerCounters) -> u64| {
            page.family(name, about, "counter");
            for (peer, counts) in &peers {
                page.sample(name, &format!("{label}=\"{peer:x}\""), value(counts));
            }
        };
    write_metrics(
        "etcd_network_peer_sent_bytes_total",
        "Bytes sent to a peer.",
        "To",
        PeerCounters::sent_bytes,
    );
    write_metrics(
        "etcd_network_peer_received_bytes_total",
        "Bytes received from a peer.",
        "From",
        PeerCounters::received_bytes,
    );
    write_metrics(
        "etcd_network_peer_sent_failures_total",
        "Messages to a peer that were dropped before sending.",
        "To",
        PeerCounters::send_failures,
    );
    write_metrics(
        "etcd_network_peer_received_failures_total",
        "Messages from a peer that were corrupt or rejected.",
        "From",
        PeerCounters::receive_failures,
    );
    let name = "etcd_network_disconnected_peers_total";
    page.family(name, "Number of times that a peer's last stream to this member ended.", "counter");
    for (peer, counts) in &peers {
        page.sample(name, &format!("Local=\"{own:x}\",Remote=\"{peer:x}\""), counts.disconnects());
    }
    let name = "etcd_network_peer_round_trip_time_seconds";
    page.family(name, "Heartbeat round-trip time to a peer, in seconds.", "histogram");
    for (peer, counts) in &peers {
        page.times(name, &format!("To=\"{peer:x}\""), &counts.round_trips);
    }
}
