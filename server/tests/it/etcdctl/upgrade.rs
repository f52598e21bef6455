//! Upgrades a cluster from a release one member at a time under load, and then rolls every member back.
//!
//! A put may fail only while its member restarts or the leadership moves. A peer stream may break only at a restart.
//!
//! `cargo ci all upgrade` builds the old binary and passes its path in `METTLE_EARLIER`.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use mettle_api::etcdserverpb::PutRequest;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_server::platform::{Clock, Platform, real};
use mettle_server::transport::Channel;
use tokio::task::JoinHandle;
use tonic::Request;

use super::cluster::{Binary, Cluster, EARLIER_BUILD, wait_until};
use super::load::all_keys;
use super::mixed_versions::at;
use crate::boot::temp_dir;

const MEMBERS: usize = 3;
const WRITERS: usize = 4;
const PUT_TIMEOUT: Duration = Duration::from_secs(5);
/// The leader audits state digests every 100 heartbeats, so short heartbeats make audits frequent.
const FLAGS: [&str; 1] = ["--heartbeat-interval=20"];
/// Long enough for one audit.
const TIME_AS_LEADER: Duration = Duration::from_millis(2500);
/// The log message of a member whose stream to a peer has failed.
const BROKEN_STREAM: &str = "peer not reached";

#[derive(Default)]
struct Progress {
    acknowledged: AtomicUsize,
    stop: AtomicBool,
    /// Counts the starts and ends of each member's planned disruptions, so it is odd during one.
    disruptions: [AtomicUsize; MEMBERS],
}

/// Concurrent clients that write to all members.
struct Load {
    progress: Arc<Progress>,
    writers: Vec<JoinHandle<Vec<String>>>,
}

impl Load {
    fn start(cluster: &Cluster, platform: &Platform, phase: &str) -> Load {
        let progress = Arc::new(Progress::default());
        let spawn = |writer: usize| {
            let channel = |n| cluster.channel(n, &platform.net, &platform.clock);
            let channels = (0..MEMBERS).map(channel).collect();
            let prefix = format!("{phase}/{writer}");
            tokio::spawn(write(prefix, channels, platform.clock.clone(), progress.clone()))
        };
        let writers = (0..WRITERS).map(spawn).collect();
        Load { progress, writers }
    }

    /// Runs `step`, and allows the puts to `members` that overlap it to fail.
    fn disrupt(&self, members: Range<usize>, step: impl FnOnce()) {
        let count = || {
            for counter in &self.progress.disruptions[members.clone()] {
                counter.fetch_add(1, Ordering::SeqCst);
            }
        };
        count();
        step();
        count();
    }

    /// Waits until the cluster has acknowledged a hundred more writes.
    fn advance(&self) {
        let acknowledged = || self.progress.acknowledged.load(Ordering::Relaxed);
        let goal = acknowledged() + 100;
        assert_eq!(
            wait_until(|| acknowledged() >= goal),
            Ok(()),
            "the cluster stopped acknowledging writes"
        );
        assert!(!self.writers.iter().any(JoinHandle::is_finished), "a put failed");
    }

    /// Returns the keys whose put was acknowledged.
    async fn stop(self) -> Vec<String> {
        self.progress.stop.store(true, Ordering::Relaxed);
        let mut keys = Vec::new();
        for writer in self.writers {
            keys.extend(writer.await.unwrap());
        }
        keys
    }
}

/// Puts each key once, with itself as the value, through the members in turn.
async fn write(
    prefix: String,
    channels: Vec<Channel>,
    clock: Arc<dyn Clock>,
    progress: Arc<Progress>,
) -> Vec<String> {
    let mut acknowledged = Vec::new();
    let mut number = 0;
    while !progress.stop.load(Ordering::Relaxed) {
        number += 1;
        let key = format!("{prefix}/{number}");
        let put =
            PutRequest { key: key.clone().into(), value: key.clone().into(), ..Default::default() };
        let mut request = Request::new(put);
        request.set_timeout(PUT_TIMEOUT);
        let n = number % MEMBERS;
        let disruptions = || progress.disruptions[n].load(Ordering::SeqCst);
        let before = disruptions();
        match KvClient::new(channels[n].clone()).put(request).await {
            Ok(_) => {
                acknowledged.push(key);
                progress.acknowledged.fetch_add(1, Ordering::Relaxed);
            }
            Err(_) if before % 2 == 1 || disruptions() != before => {}
            Err(status) => panic!("the put of {key} through m{} failed: {status}", n + 1),
        }
        clock.sleep(Duration::from_millis(5)).await;
    }
    acknowledged
}

fn make_leader(cluster: &Cluster, n: usize) {
    let leads = wait_until(|| {
        let status = at(cluster, n, &["endpoint", "status"]);
        let Some(id) = status.split(", ").nth(1) else { return false };
        at(cluster, cluster.leader(), &["move-leader", id]);
        cluster.leader() == n
    });
    assert_eq!(leads, Ok(()), "m{} did not become the leader", n + 1);
    cluster.wait_until_serving();
}

/// Returns each member's log lines about failed streams.
fn broken_streams(cluster: &Cluster) -> [Vec<String>; MEMBERS] {
    std::array::from_fn(|n| {
        cluster.log(n).lines().filter(|it| it.contains(BROKEN_STREAM)).map(str::to_owned).collect()
    })
}

/// Asserts that a member is running, has started `starts` times, has sent only messages that its peers can decode, and
/// has found no corruption and no digest mismatch.
fn assert_healthy(cluster: &Cluster, n: usize, starts: usize) {
    let log = cluster.log(n);
    assert_eq!(log.matches(r#""msg":"starting""#).count(), starts, "starts of m{}: {log}", n + 1);
    assert!(!log.contains("undecodable"), "a peer rejected a message of m{}: {log}", n + 1);
    let metrics = cluster.metrics(n);
    for name in ["mettle_damage_found_total", "mettle_digests_differed_total"] {
        let samples: Vec<&str> = metrics.lines().filter(|line| line.starts_with(name)).collect();
        assert!(!samples.is_empty(), "m{} has no metric {name}", n + 1);
        assert!(samples.iter().all(|line| line.ends_with(" 0")), "m{}: {samples:?}", n + 1);
    }
}

/// The cluster under test, and how often the test has started each member.
struct Upgrade {
    cluster: Cluster,
    platform: Platform,
    starts: [usize; MEMBERS],
}

impl Upgrade {
    fn start_member(&mut self, n: usize, binary: Binary) {
        self.cluster.set_binary(binary);
        self.cluster.start_member_with(n, &FLAGS);
        self.starts[n] += 1;
    }

    /// Restarts member `n` with `binary` while `leader` is the leader. Then makes each version lead in turn.
    async fn replace(&mut self, n: usize, binary: Binary, leader: usize, load: &Load) {
        load.disrupt(0..MEMBERS, || make_leader(&self.cluster, leader));
        load.advance();
        assert_healthy(&self.cluster, n, self.starts[n]);
        let before_restart = broken_streams(&self.cluster);
        load.disrupt(if n == leader { 0..MEMBERS } else { n..n + 1 }, || {
            self.cluster.stop(n);
            load.advance();
            self.start_member(n, binary);
            self.cluster.wait_until_serving();
        });
        // The leader has so far known this member as another version.
        self.platform.clock.sleep(TIME_AS_LEADER).await;
        load.advance();
        let after_restart = broken_streams(&self.cluster);
        assert_ne!(after_restart, before_restart, "the restart did not log {BROKEN_STREAM:?}");
        // The first and the last member have different versions whenever the cluster is mixed.
        for next in [0, MEMBERS - 1] {
            load.disrupt(0..MEMBERS, || make_leader(&self.cluster, next));
            self.platform.clock.sleep(TIME_AS_LEADER).await;
            load.advance();
        }
        assert_eq!(broken_streams(&self.cluster), after_restart, "a peer stream broke");
    }

    async fn verify(&self, acknowledged: &[String]) {
        let cluster = &self.cluster;
        for n in 0..MEMBERS {
            let stored = all_keys(cluster, n, &self.platform).await;
            for key in acknowledged {
                assert_eq!(stored.get(key), Some(key), "m{} lost an acknowledged write", n + 1);
            }
            assert_eq!(at(cluster, n, &["alarm", "list"]), "");
        }
        // A put that timed out may still be in flight.
        let mut hashes: Vec<Option<u32>> = Vec::new();
        let agree = wait_until(|| {
            let hash = |n| {
                let printed = at(cluster, n, &["endpoint", "hashkv"]);
                printed.trim_end().split(", ").nth(1).and_then(|hash| hash.parse::<u32>().ok())
            };
            hashes = (0..MEMBERS).map(hash).collect();
            hashes.iter().all(|hash| hash.is_some() && *hash == hashes[0])
        });
        assert_eq!(agree, Ok(()), "the hashes differ: {hashes:?}");
        for (n, starts) in self.starts.into_iter().enumerate() {
            assert_healthy(cluster, n, starts);
        }
    }
}

// The writers run on worker threads, because the test blocks while it waits for processes.
#[test(needs(ETCDCTL, EARLIER_BUILD), slow)]
#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_upgrade_and_a_rollback_under_load_lose_no_write() {
    let mut upgrade = Upgrade {
        cluster: Cluster::start_some(Binary::Earlier, MEMBERS, 0),
        platform: real::platform(&temp_dir("upgrade-clients")).unwrap(),
        starts: [0; MEMBERS],
    };
    for n in 0..MEMBERS {
        upgrade.start_member(n, Binary::Earlier);
    }
    upgrade.cluster.wait_until_serving();

    let load = Load::start(&upgrade.cluster, &upgrade.platform, "upgrade");
    // Upgrade the leader, then a follower of an upgraded leader, then the last old member while it leads.
    for (n, leader) in [(0, 0), (1, 0), (2, 2)] {
        upgrade.replace(n, Binary::Mettled, leader, &load).await;
    }
    let mut acknowledged = load.stop().await;
    upgrade.verify(&acknowledged).await;

    let load = Load::start(&upgrade.cluster, &upgrade.platform, "rollback");
    // Roll back a follower of an upgraded leader, then a leader, then a follower of an old leader.
    for (n, leader) in [(2, 0), (1, 1), (0, 2)] {
        upgrade.replace(n, Binary::Earlier, leader, &load).await;
    }
    acknowledged.extend(load.stop().await);
    upgrade.verify(&acknowledged).await;
}
