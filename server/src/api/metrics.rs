//! Metrics in Prometheus' text format, under the names that etcd's dashboard and alerts ask for.

mod damage;
mod page;
#[cfg(all(target_os = "linux", not(madsim)))]
mod process;

use super::calls::Calls;
use super::versions::{self, Versions};
use crate::node::Handle;
use crate::node::metrics::Metrics;
use crate::peer::Counts;

pub(super) use page::Page;

/// All metrics of a member, and of the calls to it.
pub(super) fn told(node: &Handle, calls: &Calls) -> String {
    let mut page = Page::default();
    tell_of_the_cluster(&mut page, node);
    tell_of_the_state(&mut page, node);
    tell_of_watchers(&mut page, node);
    tell_of_work(&mut page, node);
    tell_of_peers(&mut page, node);
    damage::tell(&mut page, node.metrics());
    calls.tell(&mut page);
    #[cfg(all(target_os = "linux", not(madsim)))]
    process::tell(&mut page);
    page.text()
}

fn tell_of_the_cluster(page: &mut Page, node: &Handle) {
    let status = node.status();
    let own = node.identity().member_id;
    let leads = status.leader == own;
    let committed = status.commit_index;
    let behind = committed.saturating_sub(status.applied_index);
    page.gauge("etcd_server_has_leader", "1 if somebody leads.", u8::from(status.leader != 0));
    page.gauge("etcd_server_is_leader", "1 if this member leads.", u8::from(leads));
    page.gauge(
        "etcd_server_is_learner",
        "1 if this member is a learner.",
        u8::from(node.is_learner()),
    );
    page.gauge("etcd_server_proposals_committed_total", "Entries committed.", committed);
    page.gauge("etcd_server_proposals_applied_total", "Entries applied.", status.applied_index);
    page.gauge("etcd_server_proposals_pending", "Entries committed and not applied.", behind);
    for (name, about, label, value) in [
        ("etcd_server_id", "1 for the id of this member.", "server_id", format!("{own:x}")),
        (
            "etcd_server_version",
            "1 for the version of the API that is served.",
            "server_version",
            versions::SERVER.to_owned(),
        ),
        (
            "etcd_cluster_version",
            "1 for the version that all members serve.",
            "cluster_version",
            Versions::of(node).short_cluster().to_owned(),
        ),
    ] {
        page.family(name, about, "gauge");
        page.sample(name, &format!("{label}=\"{value}\""), 1);
    }
}

fn tell_of_the_state(page: &mut Page, node: &Handle) {
    let store = node.store();
    page.gauge(
        "etcd_server_quota_backend_bytes",
        "Size of the state above which writes are refused.",
        node.config().quota_backend_bytes,
    );
    // Dashboards from before etcd 3.4 know the second name alone.
    for name in ["etcd_mvcc_db_total_size_in_bytes", "etcd_debugging_mvcc_db_total_size_in_bytes"] {
        page.gauge(name, "Bytes that the state's file takes.", store.size());
    }
    page.gauge(
        "etcd_mvcc_db_total_size_in_use_in_bytes",
        "Bytes of all records that can be read.",
        store.size_in_use(),
    );
    page.gauge("etcd_debugging_mvcc_keys_total", "Keys in the store.", store.keys());
    page.gauge("etcd_debugging_mvcc_current_revision", "The store's revision.", store.revision());
    page.gauge(
        "etcd_debugging_mvcc_compact_revision",
        "History below this cannot be read.",
        store.compact_revision(),
    );
}

fn tell_of_watchers(page: &mut Page, node: &Handle) {
    let (watchers, slow, pending) = {
        let hub = node.hub().lock().expect("no holder panics");
        (hub.watchers(), hub.slow_watchers(), hub.pending_events())
    };
    page.gauge("etcd_debugging_mvcc_watcher_total", "Watchers of clients.", watchers);
    page.gauge("etcd_debugging_mvcc_slow_watcher_total", "Watchers that are behind.", slow);
    page.gauge(
        "etcd_debugging_mvcc_pending_events_total",
        "Events that wait for clients to take them.",
        pending,
    );
}

/// What the member has done since it started, and how long that took.
fn tell_of_work(page: &mut Page, node: &Handle) {
    let metrics = node.metrics();
    for (name, about, count) in [
        ("etcd_mvcc_put_total", "Keys put.", &metrics.puts),
        ("etcd_mvcc_delete_total", "Keys deleted.", &metrics.deletes),
        ("etcd_mvcc_range_total", "Ranges read, in transactions too.", &metrics.ranges),
        ("etcd_mvcc_txn_total", "Transactions that did more than one thing.", &metrics.txns),
        ("etcd_debugging_lease_granted_total", "Leases granted.", &metrics.leases_granted),
        (
            "etcd_debugging_lease_renewed_total",
            "Renewals of leases by this member, as leader.",
            &metrics.leases_renewed,
        ),
        (
            "etcd_debugging_lease_revoked_total",
            "Leases that were revoked or ran out.",
            &metrics.leases_revoked,
        ),
        (
            "etcd_server_leader_changes_seen_total",
            "Changes of leader that this member has seen.",
            &metrics.leader_changes,
        ),
        (
            "etcd_server_heartbeat_send_failures_total",
            "Heartbeats of this member, as leader, that left an interval late or later.",
            &metrics.late_heartbeats,
        ),
        (
            "etcd_server_proposals_failed_total",
            "Proposals that got no answer from the log.",
            &metrics.proposals_failed,
        ),
        (
            "etcd_server_health_success",
            "Questions for this member's health that it answered well.",
            &metrics.healthy,
        ),
        (
            "etcd_server_health_failures",
            "Questions for this member's health that it answered otherwise.",
            &metrics.unhealthy,
        ),
        (
            "etcd_server_slow_apply_total",
            "Groups of entries that took more than 100 ms to apply.",
            &metrics.slow_applies,
        ),
        (
            "etcd_server_slow_read_indexes_total",
            "Reads that no quorum confirmed in time.",
            &metrics.slow_reads,
        ),
        (
            "etcd_server_read_indexes_failed_total",
            "Reads that were given up for another reason.",
            &metrics.failed_reads,
        ),
    ] {
        page.counter(name, about, count.get());
    }
    tell_of_times(page, metrics);
}

fn tell_of_times(page: &mut Page, metrics: &Metrics) {
    for (name, about, times) in [
        (
            "etcd_disk_wal_fsync_duration_seconds",
            "Time to make a group of log entries durable.",
            &metrics.log_syncs,
        ),
        (
            "etcd_disk_backend_commit_duration_seconds",
            "Time to make the state durable.",
            &metrics.state_syncs,
        ),
        (
            "etcd_disk_backend_defrag_duration_seconds",
            "Time to write the state into a new file.",
            &metrics.defragmentations,
        ),
        (
            "etcd_disk_backend_snapshot_duration_seconds",
            "Time to send the whole state to a client or a peer.",
            &metrics.snapshots,
        ),
    ] {
        page.family(name, about, "histogram");
        page.times(name, "", times);
    }
}

fn tell_of_peers(page: &mut Page, node: &Handle) {
    let own = node.identity().member_id;
    let mut told = |name: &str, about: &str, value: &dyn Fn(u64) -> u8| {
        page.family(name, about, "gauge");
        for peer in node.members().iter().map(|member| member.id).filter(|id| *id != own) {
            page.sample(name, &format!("Local=\"{own:x}\",Remote=\"{peer:x}\""), value(peer));
        }
    };
    told("etcd_network_known_peers", "1 for each other member.", &|_| 1);
    told("etcd_network_active_peers", "1 while a member is connected to this one.", &|peer| {
        u8::from(node.traffic().connected_since(peer).is_some())
    });
    let peers = node.traffic().all();
    let mut tell = |name: &str, about: &str, label: &str, value: fn(&Counts) -> u64| {
        page.family(name, about, "counter");
        for (peer, counts) in &peers {
            page.sample(name, &format!("{label}=\"{peer:x}\""), value(counts));
        }
    };
    tell(
        "etcd_network_peer_sent_bytes_total",
        "Bytes of messages to a peer.",
        "To",
        Counts::sent_bytes,
    );
    tell(
        "etcd_network_peer_received_bytes_total",
        "Bytes of messages from a peer.",
        "From",
        Counts::received_bytes,
    );
    tell(
        "etcd_network_peer_sent_failures_total",
        "Messages to a peer that were dropped.",
        "To",
        Counts::send_failures,
    );
    let name = "etcd_network_peer_round_trip_time_seconds";
    page.family(name, "Time until a peer answered a heartbeat of this member.", "histogram");
    for (peer, counts) in &peers {
        page.times(name, &format!("To=\"{peer:x}\""), &counts.round_trips);
    }
}
