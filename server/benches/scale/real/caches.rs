//! Measures what the client's watch cache and the proxy save the server.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_client::{Cache, CacheOptions, Client, Consistency, KeyRange, Options};
use tokio::time::sleep;

use super::load::{Load, Pace};
use super::rows::{Rows, ms};
use super::streams::follow;
use crate::members::calls::expect_ok;
use crate::members::cluster::{Cluster, Setup};
use crate::members::data;
use crate::members::ports::free_addr;
use crate::members::process::Process;
use crate::members::watching::WatchStream;

pub(crate) const LIMITS: &str = "a cache holds up to 1 GiB of keys and 16 MiB of recent changes. The comparison of \
proxies uses the `etcd` on `PATH`.";

const KEYS: u64 = 100_000;
const WATCHERS: usize = 1_000;
const CONNECTIONS: usize = 10;

pub(crate) async fn measure(setup: &Setup, rows: &Rows) {
    rows.attempt("consistent list", lists(setup, rows)).await;
    rows.attempt("proxy", proxies(setup, rows)).await;
}

async fn lists(setup: &Setup, rows: &Rows) {
    let cluster = Cluster::start(setup, "cache", 1).await;
    data::fill(cluster.channel(0), KEYS, 256, 1).await;
    let client = Client::new([cluster.client_addr(0).to_string()], Options::default()).unwrap();
    let range = KeyRange::prefix(data::PREFIX);
    let cache = Cache::new(client.clone(), range.clone(), CacheOptions::default());
    cache.ready().await.unwrap();
    // Let the member finish its background work.
    cluster.idle_memory().await;
    let mut kv = KvClient::new(cluster.channel(0));
    let mut cpu_per_list = async |is_cached: bool, rounds: u32| {
        let before = cluster.cpu();
        for round in 0..rounds {
            if round % 10 == 0 {
                expect_ok(kv.put(pb::PutRequest { key: "other".into(), ..Default::default() }))
                    .await;
            }
            let listing = if is_cached {
                cache.list(range.clone(), Consistency::Linearizable).await
            } else {
                client.list(range.clone()).await
            };
            assert_eq!(listing.unwrap().value.len() as u64, KEYS);
        }
        cluster.cpu().saturating_sub(before) / rounds
    };
    let (direct, cached) = (cpu_per_list(false, 20).await, cpu_per_list(true, 500).await);
    let ratio = direct.as_secs_f64() / cached.as_secs_f64();
    rows.record_with_target(
        "server CPU per consistent list",
        "100,000 keys of 256 B; pages of 1,000; includes a put of another key before every tenth list",
        &format!("{} from the cache, {} direct: 1/{ratio:.0}", ms(cached), ms(direct)),
        "1/100",
        ratio >= 100.0,
    );
}

/// A proxy process, which is killed on drop.
pub(super) struct Proxy {
    child: Child,
    pub(super) addr: SocketAddr,
}

impl Proxy {
    pub(super) async fn start(program: &Path, setup: &Setup, cluster: &Cluster) -> Proxy {
        let addr = free_addr();
        let mut command = Command::new(program);
        command
            .args(["grpc-proxy", "start"])
            .arg(format!("--endpoints={}", cluster.client_addr(0)));
        // etcd's proxy exits unless it can reach itself at this address.
        command.arg(format!("--advertise-client-url={addr}"));
        command.arg(format!("--listen-addr={addr}")).current_dir(&setup.dir).stderr(Stdio::null());
        let proxy = Proxy { child: command.spawn().expect("cannot start the proxy"), addr };
        sleep(Duration::from_secs(2)).await;
        proxy
    }

    pub(super) fn process(&self) -> Process {
        Process::new(self.child.id())
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

async fn proxies(setup: &Setup, rows: &Rows) {
    let (own, upstream) = through(&setup.server, setup).await;
    let description = "1,000 watchers of one key on 10 connections; 10 puts/s of 256 B for 20 s";
    rows.record_with_target(
        "watchers on the server",
        description,
        &upstream.to_string(),
        "1",
        upstream == 1,
    );
    let (etcd, _) = through(Path::new("etcd"), setup).await;
    let version = Command::new("etcd").arg("--version").output().unwrap().stdout;
    let version =
        String::from_utf8_lossy(&version).split_whitespace().nth(2).unwrap_or_default().to_owned();
    let measured = format!("{own:.2} µs; etcd {version}: {etcd:.2} µs; ratio {:.2}", own / etcd);
    rows.record_with_target(
        "proxy CPU per event",
        "same load",
        &measured,
        "0.5",
        own <= etcd / 2.0,
    );
}

/// Runs `program` as a proxy. Returns its CPU time per event in microseconds, and the server's number of watchers.
async fn through(program: &Path, setup: &Setup) -> (f64, u64) {
    let cluster = Cluster::start(setup, "proxy", 1).await;
    let proxy = Proxy::start(program, setup, &cluster).await;
    let watcher = pb::WatchCreateRequest { key: data::key(0), ..Default::default() };
    let mut streams = Vec::new();
    for _ in 0..CONNECTIONS {
        let watchers = vec![watcher.clone(); WATCHERS / CONNECTIONS];
        streams.push(WatchStream::open(cluster.channel_to(proxy.addr), watchers).await);
    }
    let process = proxy.process();
    // etcd's proxy cancels a stream that is blocked for 50 ms, so the load must leave the watchers time to read.
    let (load, before) =
        (Load { pace: Pace::PerSecond(10), keys: 1, value_bytes: 256 }, process.cpu());
    let (_, events) = follow(&cluster, &mut streams, load, Duration::from_secs(20), WATCHERS).await;
    assert_eq!(events.count, events.due, "events delivered");
    let cpu = process.cpu().saturating_sub(before).as_secs_f64() * 1e6 / events.count as f64;
    (cpu, watchers_at(cluster.client_addr(0)))
}

fn watchers_at(member: SocketAddr) -> u64 {
    let (mut connection, mut page) = (TcpStream::connect(member).unwrap(), String::new());
    connection.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    connection.read_to_string(&mut page).unwrap();
    let count =
        page.lines().find_map(|line| line.strip_prefix("etcd_debugging_mvcc_watcher_total "));
    count.expect("the member has this metric").parse().unwrap()
}
