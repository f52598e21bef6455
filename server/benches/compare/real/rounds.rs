//! Measures the servers in short alternating rounds, so that drift in machine speed affects all of them equally.
//! All servers keep running throughout.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::load::{Client, Load};
use crate::members::cluster::Cluster;
use crate::members::latencies::Latencies;

/// Number of rounds per server and table row.
pub(crate) const ROUNDS: u32 = 4;

/// The results of one server for one table row.
#[derive(Clone, Copy)]
pub(crate) struct Figures {
    pub(crate) calls_per_second: f64,
    /// CPU time per request, summed over all members, in microseconds.
    pub(crate) cpu_us: f64,
    pub(crate) latencies: Latencies,
    /// WAL fsyncs on the leader per request.
    pub(crate) syncs_per_call: f64,
    /// Kilobytes written to disk per request, summed over all members.
    pub(crate) written_kb: f64,
}

/// The resources that a cluster has used so far.
struct Usage {
    cpu: Duration,
    written: u64,
    /// WAL fsyncs on the leader.
    syncs: u64,
}

/// A cluster with its clients and its measurements for the current row.
struct Measurement<'a> {
    cluster: &'a Cluster,
    leader: usize,
    clients: Vec<Client>,
    latencies: Vec<Duration>,
    /// Total duration of this cluster's rounds.
    took: Duration,
}

impl Measurement<'_> {
    fn usage(&self) -> Usage {
        let mut connection = TcpStream::connect(self.cluster.client_addr(self.leader)).unwrap();
        let request = "GET /metrics HTTP/1.1\r\nhost: m1\r\nconnection: close\r\n\r\n";
        connection.write_all(request.as_bytes()).unwrap();
        let mut metrics = String::new();
        connection.read_to_string(&mut metrics).unwrap();
        let name = "etcd_disk_wal_fsync_duration_seconds_count ";
        let syncs = metrics.lines().find_map(|line| line.strip_prefix(name));
        let syncs = syncs.expect("/metrics has no WAL fsync count").parse().unwrap();
        Usage { cpu: self.cluster.cpu(), written: self.cluster.written(), syncs }
    }

    fn figures(self, before: Usage) -> Figures {
        let Usage { cpu, written, syncs } = self.usage();
        let calls = self.latencies.len() as f64;
        Figures {
            calls_per_second: calls / self.took.as_secs_f64(),
            cpu_us: cpu.saturating_sub(before.cpu).as_secs_f64() * 1e6 / calls,
            latencies: Latencies::of(self.latencies),
            syncs_per_call: (syncs - before.syncs) as f64 / calls,
            written_kb: (written - before.written) as f64 / 1e3 / calls,
        }
    }
}

/// Loads each cluster for a total of `duration`. Returns the results in the order of `clusters`.
pub(crate) async fn measure(clusters: &[Cluster], load: Load, duration: Duration) -> Vec<Figures> {
    // Write the keys and open the connections before measuring.
    let mut servers = Vec::new();
    for cluster in clusters {
        let leader = cluster.leader().await;
        let clients = load.connect(cluster, leader).await;
        servers.push(Measurement {
            cluster,
            leader,
            clients,
            latencies: Vec::new(),
            took: Duration::ZERO,
        });
    }
    // Usage is also counted during the other servers' rounds, so that deferred work is included.
    let before: Vec<Usage> = servers.iter().map(Measurement::usage).collect();
    let mut order: Vec<usize> = (0..servers.len()).collect();
    for _ in 0..ROUNDS {
        for &n in &order {
            let (server, began) = (&mut servers[n], Instant::now());
            let latencies = load.run(&mut server.clients, duration / ROUNDS).await;
            server.took += began.elapsed();
            server.latencies.extend(latencies);
        }
        // Alternating the order cancels out a steady drift in machine speed.
        order.reverse();
    }
    servers.into_iter().zip(before).map(|(server, before)| server.figures(before)).collect()
}
