//! The restore workload: each server's restore tool creates a data directory from that server's snapshot.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use rustix::process::Signal;

use super::rounds::{Figures, ROUNDS};
use super::snapshot;
use crate::members::cluster::Cluster;
use crate::members::data;
use crate::members::latencies::Latencies;
use crate::members::process::reaped_children_cpu;

/// Returns the `etcdctl` in the directory of the etcd binary `peer`, or prints a warning if there is none.
pub(crate) fn sibling_etcdctl(peer: &Path) -> Option<PathBuf> {
    let etcdctl = peer.with_file_name("etcdctl");
    if etcdctl.is_file() {
        return Some(etcdctl);
    }
    eprintln!("skipping the restore row for {}: no etcdctl in the same directory", peer.display());
    None
}

/// A single-member cluster and its restore measurements.
struct Restored<'a> {
    cluster: &'a mut Cluster,
    tool: &'a Path,
    file: PathBuf,
    cpu: Duration,
    latencies: Vec<Duration>,
}

impl Restored<'_> {
    /// Replaces the member's data with the snapshot. Only the restore tool is timed.
    async fn round(&mut self) {
        self.cluster.end(0, Signal::KILL).await;
        std::fs::remove_dir_all(self.cluster.data_dir(0)).unwrap();
        let mut restore = Command::new(self.tool);
        restore.env_clear().env("ETCDCTL_API", "3").args(["snapshot", "restore"]);
        restore.arg(&self.file).args(self.cluster.identity(0));
        let (before, began) = (reaped_children_cpu(), Instant::now());
        let output = restore.output().unwrap();
        self.latencies.push(began.elapsed());
        self.cpu += reaped_children_cpu().saturating_sub(before);
        assert!(output.status.success(), "{restore:?} failed: {output:?}");
        self.cluster.start_member(0);
        self.cluster.wait_until_serving(0).await;
        let keys = data::count(self.cluster.channel(0)).await;
        assert_eq!(keys, snapshot::VALUES as u64, "key count after {restore:?}");
    }

    fn figures(self) -> Figures {
        let took: Duration = self.latencies.iter().sum();
        Figures {
            calls_per_second: f64::from(ROUNDS) / took.as_secs_f64(),
            cpu_us: self.cpu.as_secs_f64() * 1e6 / f64::from(ROUNDS),
            latencies: Latencies::of(self.latencies),
            syncs_per_call: 0.0,
            written_kb: 0.0,
        }
    }
}

/// Restores each cluster with its tool, once per round. Returns the results in the order of `clusters`, with `None`
/// for a cluster that has no tool.
pub(crate) async fn measure(
    clusters: &mut [Cluster],
    tools: &[Option<PathBuf>],
) -> Vec<Option<Figures>> {
    let mut servers = Vec::new();
    for (cluster, tool) in clusters.iter_mut().zip(tools) {
        let Some(tool) = tool.as_deref() else {
            servers.push(None);
            continue;
        };
        let path = cluster.data_dir(0).with_file_name("snapshot.db");
        let file = File::create(&path).unwrap();
        snapshot::take(&mut MaintenanceClient::new(cluster.channel(0)), &file).await;
        // Sync now, so that writeback of the snapshot file does not slow down the tool.
        file.sync_all().unwrap();
        let (cpu, latencies) = (Duration::ZERO, Vec::new());
        servers.push(Some(Restored { cluster, tool, file: path, cpu, latencies }));
    }
    let mut order: Vec<usize> = (0..servers.len()).collect();
    for _ in 0..ROUNDS {
        for &n in &order {
            if let Some(server) = &mut servers[n] {
                Box::pin(server.round()).await;
            }
        }
        // Alternating the order cancels out a steady drift in machine speed.
        order.reverse();
    }
    servers.into_iter().map(|server| server.map(Restored::figures)).collect()
}
