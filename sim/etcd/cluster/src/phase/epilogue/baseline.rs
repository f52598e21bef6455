//! Checks that a process without clients holds nothing for them, by its gauges, its tasks and its sockets.

use std::collections::BTreeMap;

use madsim::runtime::Handle;
use mettle_api::etcdserverpb::{PutRequest, RangeRequest};
use mettle_world::host::{CLIENT_PORT, ClientNumber, HTTP_PORT, Host};
use mettle_world::member::Member;

use super::rig::{CALLER, Checked, Rig, ensure};
use super::tap::TAP;
use crate::client::ClientProcesses;
use crate::show::Show as _;

/// A call whose client has left may first run into the server's request timeout.
const UNITS: u32 = 15;

const STREAMS: &str = "etcd_debugging_mvcc_watch_stream_total";
pub(super) const RESERVED: &str = "mettle_reserved_bytes";
pub(super) const PROXY_RESERVED: &str = "mettle_proxy_reserved_bytes";

/// Returns the sum of a metric's samples, if it has any.
pub(super) fn metric(page: &str, name: &str) -> Option<u64> {
    let starts = page.match_indices(name).map(|it| it.0);
    let lines = starts.filter(|at| *at == 0 || page[..*at].ends_with('\n'));
    let rests = lines.filter_map(|at| page[at + name.len()..].lines().next());
    let samples = rests.filter_map(|it| it.strip_prefix([' ', '{']));
    samples.filter_map(|it| it.rsplit(' ').next()?.parse::<u64>().ok()).reduce(|sum, it| sum + it)
}

pub(super) async fn metrics_of(rig: &Rig, member: Member) -> Checked<String> {
    let port = if rig.env.is_http_apart { HTTP_PORT } else { CLIENT_PORT };
    let line = rig.connect(Host::Member(member), port);
    match rig.within(2, "metrics", line.page("/metrics")).await {
        Ok(Ok((_, page))) if metric(&page, STREAMS).is_some() => Ok(page),
        // The converge phase lets a member wait for its operator.
        _ => {
            rig.direct.disturb();
            Err(format!("{member} serves no metrics").into())
        }
    }
}

pub(super) async fn of_members(rig: &Rig) -> Checked {
    let running = rig.run.cluster.running();
    for member in rig.run.model().serving() {
        if running.contains(&member) {
            of_member(rig, member, 0, None).await?;
        }
    }
    Ok(())
}

/// Waits until a member serves only the watches of this many `caches`. An `idle` client may stay connected.
pub(super) async fn of_member(
    rig: &Rig,
    member: Member,
    caches: u64,
    idle: Option<ClientNumber>,
) -> Checked {
    rig.eventually(UNITS, || async move {
        let page = metrics_of(rig, member).await?;
        for (name, expected) in [
            (STREAMS, caches),
            ("etcd_debugging_mvcc_watcher_total", caches),
            ("etcd_debugging_mvcc_slow_watcher_total", 0),
            ("etcd_debugging_mvcc_pending_events_total", 0),
            ("etcd_server_proposals_pending", 0),
            (RESERVED, 0),
            ("grpc_server_started_total", caches + metric(&page, "grpc_server_handled_total").unwrap_or(0)),
        ] {
            let found = metric(&page, name).unwrap_or(0);
            ensure!(rig, found == expected, "a member keeps resources of departed clients: {name} is {found} at {member}, expected {expected}");
        }
        of_process(rig, Host::Member(member), &member.to_string(), idle)
    })
    .await
}

/// Waits until the member no longer refuses a small read or write as overload. Other errors, such as a full quota,
/// can last without clients.
pub(super) async fn admits_requests(rig: &Rig) -> Checked {
    const KEY: &str = "~other";
    rig.eventually(UNITS, || async move {
        let mut kv = rig.direct.kv();
        let mut refusal =
            kv.range(RangeRequest { key: KEY.into(), ..Default::default() }).await.err();
        // The read shows that there is a leader, without which proposals may queue up.
        if refusal.is_none() {
            refusal = kv.put(PutRequest { key: KEY.into(), ..Default::default() }).await.err();
        }
        ensure!(
            rig,
            refusal.is_none_or(|it| !it.message().contains("too many requests")),
            "a member without clients stays overloaded: {} refuses a small request",
            rig.member
        );
        Ok(())
    })
    .await
}

pub(super) async fn of_proxy(
    rig: &Rig,
    number: ClientNumber,
    idle: Option<ClientNumber>,
) -> Checked {
    let (host, node) =
        (Host::Client(number), &ClientProcesses::of(rig.run.model()).node_name(number));
    let line = &rig.connect(host, CLIENT_PORT);
    rig.eventually(UNITS, || async move {
        let (_, page) = line.page("/metrics").await?;
        for name in ["etcd_grpc_proxy_watchers_coalescing_total", PROXY_RESERVED] {
            let found = metric(&page, name);
            ensure!(
                rig,
                found == Some(0),
                "the proxy keeps resources of departed clients: {name} is {}",
                found.show()
            );
        }
        let peers = rig.run.environment.net.with(|it, _| it.connected_to(host));
        for peer in peers.iter().filter(|it| **it != Host::Client(CALLER)) {
            // The cache's watch may still be on a connection that has been replaced. The tap has two endpoints.
            let count = peers.iter().filter(|it| *it == peer).count();
            ensure!(
                rig,
                count <= 2,
                "the proxy keeps connections of departed clients: {count} to {peer}"
            );
        }
        of_process(rig, host, node, idle)
    })
    .await
}

fn of_process(rig: &Rig, host: Host, node: &str, idle: Option<ClientNumber>) -> Checked {
    let peers = rig.run.environment.net.with(|it, _| it.connected_to(host));
    for peer in &peers {
        let has_left = matches!(peer, Host::Client(it) if ![Some(CALLER), Some(TAP), idle].contains(&Some(*it)));
        ensure!(rig, !has_left, "a connection outlives its client: {host} keeps one to {peer}");
    }
    let listing = Handle::current().metrics().num_tasks_by_node_by_spawn();
    let tasks = tasks_of(&listing, node);
    ensure!(rig, !tasks.is_empty(), "the runtime lists no task of {host}");
    for (site, count) in tasks {
        let most = tasks_max(site, peers.len());
        ensure!(
            rig,
            count <= most,
            "tasks outlive their clients: {host} has {count} from {site}, expected at most {most}"
        );
    }
    Ok(())
}

/// Returns how many tasks from one file a process without clients may have.
fn tasks_max(file: &str, sockets: usize) -> usize {
    match file.rsplit_once("src/").map_or(file, |(_, path)| path) {
        "transport/serve.rs" | "transport/channel.rs" => sockets,
        // hyper has a task for a connection, and up to two for each call on it.
        "transport/rt.rs" => 3 * sockets,
        "cache.rs" => 1,
        // A member's supervised tasks do not depend on clients, and a send timeout sleeps out its time.
        "node/tasks.rs" | "transport/send_timeout.rs" => usize::MAX,
        _ if file.starts_with("server/") => 0,
        _ => usize::MAX,
    }
}

/// Counts a node's tasks by the file that spawned them. The runtime offers only the debug form of a nested map.
fn tasks_of<'l>(listing: &'l str, node: &str) -> BTreeMap<&'l str, usize> {
    let (head, mut tasks) = (format!("{node:?}: {{"), BTreeMap::new());
    let lines = listing.lines().map(str::trim).skip_while(|it| *it != head).skip(1);
    for (site, count) in lines.map_while(|it| it.strip_prefix('"')?.split_once("\": ")) {
        let file = site.split(':').next().unwrap_or(site);
        *tasks.entry(file).or_default() += count.trim_end_matches(',').parse().unwrap_or(0);
    }
    tasks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_of_a_call_exceeds_the_baseline() {
        let sites =
            BTreeMap::from([("server/src/api/a.rs:1:2", 1), ("server/src/api/a.rs:9:2", 2)]);
        let listing = format!("{:#?}", BTreeMap::from([("m1", &sites), ("m2", &sites)]));
        assert_eq!(tasks_of(&listing, "m1"), BTreeMap::from([("server/src/api/a.rs", 3)]));
        assert_eq!(tasks_max("server/src/api/a.rs", 9), 0);
    }

    #[test]
    fn samples_add_up_across_labels() {
        let page = "# HELP a 1\na{b=\"c d\"} 2\na 3\na_b 9\n";
        assert_eq!(["a", "b"].map(|it| metric(page, it)), [Some(5), None]);
    }
}
