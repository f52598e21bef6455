//! Tests `mettled proxy` in front of `mettled` and of the etcd on `PATH`.

mod certificates;
mod failures;
mod stream;
mod watches;

use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_client::{Client, Options};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;

use super::client::soon;
use super::cluster::{Binary, Cluster, get, mettled, wait_until};
use super::tls::Members;
use crate::ports::free_addr;

/// A proxy process in front of the first member.
struct Proxy {
    addr: SocketAddr,
    process: Members,
}

impl Proxy {
    fn spawn(cluster: &Cluster, flags: &[&str]) -> Proxy {
        let addr = free_addr();
        let mut command = Command::new(env!("CARGO_BIN_EXE_mettled"));
        command.env_clear().args(["grpc-proxy", "start"]).args(flags).stderr(Stdio::null());
        if !flags.contains(&"--endpoints") {
            command.arg(format!("--endpoints={}", cluster.client_addr(0)));
        }
        command.arg(format!("--listen-addr={addr}"));
        let proxy = Proxy { addr, process: Members(vec![command.spawn().unwrap()]) };
        wait_until(|| TcpStream::connect(addr).is_ok()).expect("the proxy must listen");
        proxy
    }

    fn start(cluster: &Cluster, flags: &[&str]) -> Proxy {
        let proxy = Proxy::spawn(cluster, flags);
        wait_until(|| proxy.metric("mettle_proxy_cache_connected") == 1)
            .expect("the proxy must load its cache");
        proxy
    }

    fn client(&self) -> Client {
        Client::new([self.addr.to_string()], Options::default()).unwrap()
    }

    fn signal(&self, signal: &str) {
        let pid = self.process.0[0].id().to_string();
        assert!(Command::new("kill").args([signal, &pid]).status().unwrap().success());
    }

    fn etcdctl(&self, cluster: &Cluster, line: &str) -> String {
        let endpoint = format!("endpoints={}", self.addr);
        cluster.etcdctl(&[&[&endpoint[..]], &line.split(' ').collect::<Vec<_>>()[..]].concat(), "")
    }

    fn metric(&self, name: &str) -> u64 {
        metric(&get(self.addr, "/metrics"), name)
    }
}

fn metric(page: &str, name: &str) -> u64 {
    let value = page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap_or_else(|| panic!("no {name}")).parse().unwrap()
}

fn direct(cluster: &Cluster, line: &str) {
    let output = cluster.etcdctl(&line.split(' ').collect::<Vec<_>>(), "");
    assert!(!output.contains("Error"), "{line}: {output}");
}

fn reads_follow_all_writes(cluster: &Cluster, proxy: &Proxy) {
    assert_eq!(proxy.etcdctl(cluster, "put k 1"), "OK\n");
    assert_eq!(proxy.etcdctl(cluster, "get k consistency=s"), "k\n1\n");
    assert_eq!(proxy.metric("etcd_grpc_proxy_cache_hits_total"), 1);
    direct(cluster, "put k 2");
    assert_eq!(proxy.etcdctl(cluster, "get k"), "k\n2\n");
    wait_until(|| proxy.etcdctl(cluster, "get k consistency=s") == "k\n2\n")
        .expect("a write that bypasses the proxy shows");
    assert_eq!(proxy.metric("etcd_grpc_proxy_cache_misses_total"), 0);
    assert!(proxy.etcdctl(cluster, "lease grant 60").contains("granted with TTL(60s)"));
    assert!(proxy.etcdctl(cluster, "member list").contains(&format!("http://{}", proxy.addr)));
    assert!(proxy.etcdctl(cluster, "get k rev=99").contains("future revision"));
    assert!(get(proxy.addr, "/health").starts_with("HTTP/1.1 200"));
}

/// The store has `k` at revisions 2 and 3, and the proxy started at revision 1.
async fn watchers_share_one_watch(cluster: &Cluster, proxy: &Proxy) {
    let endpoint = proxy.client().endpoint().await.unwrap();
    let (requests, queue) = mpsc::unbounded_channel();
    let send = |request| requests.send(pb::WatchRequest { request_union: Some(request) }).unwrap();
    let create = |start_revision| {
        RequestUnion::CreateRequest(pb::WatchCreateRequest {
            key: "k".into(),
            start_revision,
            ..Default::default()
        })
    };
    let mut responses = WatchClient::new(endpoint)
        .watch(UnboundedReceiverStream::new(queue))
        .await
        .unwrap()
        .into_inner();
    let mut next = async || responses.message().await.unwrap().unwrap();
    for id in 0..20 {
        send(create(0));
        let created = next().await;
        assert_eq!((created.created, created.watch_id), (true, id));
    }
    let upstream = || metric(&cluster.metrics(0), "etcd_debugging_mvcc_watcher_total");
    assert_eq!(upstream(), 1);
    let mut all_see = async |value: &str, watchers: i64| {
        direct(cluster, &format!("put k {value}"));
        let mut seen = Vec::new();
        for _ in 0..watchers {
            let response = next().await;
            assert_eq!(
                response.events.iter().map(|it| &it.kv.as_ref().unwrap().value).collect::<Vec<_>>(),
                [value]
            );
            seen.push(response.watch_id);
        }
        seen.sort_unstable();
        assert!(seen.into_iter().eq(0..watchers));
    };
    all_see("3", 20).await;
    send(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}));
    let progress = next().await;
    assert_eq!((progress.watch_id, progress.header.unwrap().revision), (-1, 4));

    // The cache has no history from revision 1, so the whole stream moves to the cluster.
    send(create(1));
    assert_eq!(next().await.watch_id, 20);
    assert_eq!(next().await.events.len(), 3);
    assert_eq!(proxy.metric("mettle_proxy_forwarded_watch_streams_total"), 1);
    direct(cluster, "put k 4");
    for _ in 0..21 {
        assert_eq!(next().await.events[0].kv.as_ref().unwrap().value, "4");
    }
}

fn a_namespace_hides_other_keys(cluster: &Cluster) {
    let proxy = Proxy::start(cluster, &["--namespace=team/"]);
    assert_eq!(proxy.etcdctl(cluster, "put a 1"), "OK\n");
    assert_eq!(cluster.etcdctl(&["get", "team/a"], ""), "team/a\n1\n");
    for consistency in ["s", "l"] {
        assert_eq!(
            proxy.etcdctl(cluster, &format!("get a --from-key consistency={consistency}")),
            "a\n1\n"
        );
    }
    let grant = |key| {
        let granted = cluster.etcdctl(&["lease", "grant", "600"], "");
        let id = granted.split(' ').nth(1).unwrap().to_owned();
        cluster.etcdctl(&["put", key, "1", "--lease", &id], "");
        id
    };
    let (own, foreign) = (grant("team/leased"), grant("other/leased"));
    assert!(proxy.etcdctl(cluster, &format!("lease keep-alive {own} --once")).contains("TTL(600)"));
    let (renew, revoke) =
        (format!("lease keep-alive {foreign} --once"), format!("lease revoke {foreign}"));
    for line in ["compact 2", "lease list", &renew, &revoke] {
        assert!(proxy.etcdctl(cluster, line).contains("beyond the proxy's --namespace"), "{line}");
    }
}

fn permissions_apply_to_cached_keys(cluster: &Cluster) {
    for line in [
        "put open/k 1",
        "put secret/k 1",
        "user add root:r",
        "user grant-role root root",
        "user add guest:g",
        "role add guest",
        "role grant-permission guest read open/ --prefix",
        "user grant-role guest guest",
        "auth enable",
    ] {
        direct(cluster, line);
    }
    let proxy = Proxy::start(cluster, &["--cache-user=root:r"]);
    let read = |key: &str| proxy.etcdctl(cluster, &format!("user=guest:g get {key} consistency=s"));
    assert_eq!(read("open/k"), "open/k\n1\n");
    assert_eq!(proxy.metric("etcd_grpc_proxy_cache_hits_total"), 1);
    assert!(read("secret/k").contains("permission denied"));
    assert!(proxy.etcdctl(cluster, "get open/k consistency=s").contains("user name is empty"));
    assert!(proxy.etcdctl(cluster, "user=guest:g put open/k 2").contains("permission denied"));
    assert!(!proxy.etcdctl(cluster, "user=guest:g watch secret/k rev=1").contains("PUT"));
    direct(cluster, "user=root:r user revoke-role guest guest");
    assert!(
        read("open/k").contains("permission denied"),
        "a revoked permission takes effect at once"
    );
}

async fn in_front_of(binary: Binary) {
    let cluster = Cluster::start(binary, 1);
    let proxy = Proxy::start(&cluster, &[]);
    reads_follow_all_writes(&cluster, &proxy);
    soon(watchers_share_one_watch(&cluster, &proxy)).await;
    a_namespace_hides_other_keys(&cluster);
    permissions_apply_to_cached_keys(&cluster);
}

#[test(needs(ETCDCTL))]
#[tokio::main]
async fn the_proxy_works_with_mettled() {
    in_front_of(Binary::Mettled).await;
}

#[test(needs(ETCD, ETCDCTL), slow)]
#[tokio::main]
async fn the_proxy_works_with_etcd_itself() {
    in_front_of(Binary::Etcd).await;
}

#[test(needs(ETCDCTL))]
fn empty_and_zero_proxy_flags_mean_not_set() {
    let empty = "advertise-client-url cacert cert cert-file client-crl-file data-dir discovery-srv \
                 discovery-srv-name endpoints experimental-leasing-prefix key key-file listen-addr \
                 listen-cipher-suites metrics-addr namespace resolver-prefix tls-max-version \
                 tls-min-version trusted-ca-file";
    let zero = "auto-tls debug dial-keepalive-time dial-keepalive-timeout enable-pprof \
                endpoints-auto-sync-interval experimental-enable-grpc-logging \
                experimental-serializable-ordering grpc-keepalive-interval grpc-keepalive-min-time \
                grpc-keepalive-timeout insecure-discovery insecure-skip-tls-verify \
                max-concurrent-streams max-recv-bytes max-send-bytes permit-without-stream \
                resolver-ttl self-signed-cert-validity";
    let empty = empty.split(' ').map(|flag| format!("--{flag}="));
    let all: Vec<_> = empty.chain(zero.split(' ').map(|flag| format!("--{flag}=0"))).collect();
    let all: Vec<_> = all.iter().map(String::as_str).collect();
    let overridden = ["--cert=missing.pem", "--cert", "", "--max-send-bytes", "-1", "--key-file="];
    let cluster = Cluster::start(Binary::Mettled, 1);
    for flags in [&all[..], &overridden] {
        let proxy = Proxy::start(&cluster, flags);
        let endpoint = format!("endpoints={}", proxy.addr);
        assert_eq!(cluster.etcdctl(&[&endpoint, "put", "k"], &"v".repeat(1 << 20)), "OK\n");
        assert_eq!(proxy.etcdctl(&cluster, "get k").len(), (1 << 20) + 3);
    }
}

#[test]
fn invalid_proxy_flags_are_named() {
    for (flag, expected) in [
        ("--endpoints=nowhere", "expected a URL such as http://127.0.0.1:2379"),
        ("--endpoints=", "at least one endpoint is required"),
        ("--cache-user=root", "--cache-user: expected NAME:PASSWORD"),
        ("--trusted-ca-file=ca.pem", "--trusted-ca-file needs --cert-file"),
        ("--metrics-addr=https://127.0.0.1:0", "--metrics-addr with https needs --cert-file"),
        ("--metrics-addr=ftp://127.0.0.1:0", "expected an http or https URL"),
        ("--tls-max-version=TLS1.1", "expected TLS1.2 or TLS1.3"),
        ("--experimental-leasing-prefix=x", "unexpected argument '--experimental-leasing-prefix'"),
    ] {
        let output = mettled(&["proxy", flag]);
        assert!(output.contains(expected), "{flag}: {output}");
    }
}
