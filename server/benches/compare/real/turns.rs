//! All servers run all the time and are asked in short turns, so that a machine whose speed drifts is as slow for one
//! as for the others.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use super::load::{Client, Load};
use crate::members::cluster::Cluster;
use crate::members::latencies::Latencies;

/// How often each server is asked for a row.
pub(crate) const TURNS: u32 = 4;

/// What one server did.
#[derive(Clone, Copy)]
pub(crate) struct Figures {
    pub(crate) calls_per_second: f64,
    /// Processor time of all members together (µs a call).
    pub(crate) cpu_us: f64,
    pub(crate) latencies: Latencies,
    /// Syncs of the log of the leader.
    pub(crate) syncs_per_call: f64,
}

/// A server during one row.
struct Asked<'a> {
    cluster: &'a Cluster,
    leader: usize,
    clients: Vec<Client>,
    latencies: Vec<Duration>,
    /// The length of its own turns.
    took: Duration,
}

impl Asked<'_> {
    /// Processor time and syncs so far.
    fn spent(&self) -> (Duration, u64) {
        let mut connection = TcpStream::connect(self.cluster.client_addr(self.leader)).unwrap();
        let request = "GET /metrics HTTP/1.1\r\nhost: m1\r\nconnection: close\r\n\r\n";
        connection.write_all(request.as_bytes()).unwrap();
        let mut metrics = String::new();
        connection.read_to_string(&mut metrics).unwrap();
        let name = "etcd_disk_wal_fsync_duration_seconds_count ";
        let syncs = metrics.lines().find_map(|line| line.strip_prefix(name));
        (self.cluster.cpu(), syncs.expect("all servers count syncs").parse().unwrap())
    }

    fn figures(self, (cpu_before, syncs_before): (Duration, u64)) -> Figures {
        let (cpu, syncs) = self.spent();
        let calls = self.latencies.len() as f64;
        Figures {
            calls_per_second: calls / self.took.as_secs_f64(),
            cpu_us: cpu.saturating_sub(cpu_before).as_secs_f64() * 1e6 / calls,
            latencies: Latencies::of(self.latencies),
            syncs_per_call: (syncs - syncs_before) as f64 / calls,
        }
    }
}

/// Asks each cluster for so long in all; answers their figures in their order.
pub(crate) async fn measure(clusters: &[Cluster], load: Load, duration: Duration) -> Vec<Figures> {
    // Keys are there, and connections are open, before anything is counted.
    let mut servers = Vec::new();
    for cluster in clusters {
        let leader = cluster.leader().await;
        let clients = load.connect(cluster, leader).await;
        servers.push(Asked {
            cluster,
            leader,
            clients,
            latencies: Vec::new(),
            took: Duration::ZERO,
        });
    }
    // The count runs through the turns of the others too, so that a server pays for the work that it puts off.
    let before: Vec<(Duration, u64)> = servers.iter().map(Asked::spent).collect();
    let mut order: Vec<usize> = (0..servers.len()).collect();
    for _ in 0..TURNS {
        for &n in &order {
            let (server, began) = (&mut servers[n], Instant::now());
            let latencies = load.run(&mut server.clients, duration / TURNS).await;
            server.took += began.elapsed();
            server.latencies.extend(latencies);
        }
        // A steady drift then favours nobody.
        order.reverse();
    }
    servers.into_iter().zip(before).map(|(server, before)| server.figures(before)).collect()
}
