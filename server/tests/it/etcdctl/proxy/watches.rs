//! Tests watchers across moves, restores and policy changes.

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::watch_client::WatchClient;
use mettle_api::etcdserverpb::watch_request::RequestUnion;
use mettle_client::{Client, Login, Options};
use tokio_stream::StreamExt as _;
use tonic::Code;

use super::stream::Stream;
use super::{Binary, Cluster, Proxy, direct, get, metric, wait_until};
use crate::etcdctl::client::{client, put};

fn watchers(cluster: &Cluster) -> u64 {
    metric(&cluster.metrics(0), "etcd_debugging_mvcc_watcher_total")
}

async fn moves_and_returns(binary: Binary) {
    let cluster = Cluster::start(binary, 1);
    let proxy = Proxy::start(&cluster, &["--cache-prefix=k"]);
    let client = proxy.client();
    let mut stream = Stream::open(&client, "k").await;
    assert_eq!(stream.create("k2", 0).await, 1);
    stream.cancel(1).await;
    let revision = put(&client, "k", "cached").await;
    stream.expect(0, "cached").await;

    assert_eq!(stream.create("uncached", 0).await, 2, "an id is not reused");
    wait_until(|| watchers(&cluster) == 3).expect("the stream must move");
    assert_eq!(stream.progress().await, revision);
    put(&client, "k", "forwarded").await;
    stream.expect(0, "forwarded").await;

    stream.cancel(2).await;
    wait_until(|| watchers(&cluster) == 1).expect("the stream must return");
    put(&client, "k", "returned").await;
    stream.expect(0, "returned").await;
    assert_eq!(stream.create("k", 0).await, 3);
}

#[test(needs(ETCDCTL))]
#[tokio::main]
async fn a_stream_moves_and_returns_unnoticed() {
    moves_and_returns(Binary::Mettled).await;
}

async fn follows_the_policy(binary: Binary) {
    let cluster = Cluster::start(binary, 1);
    for line in [
        "user add root:r",
        "user grant-role root root",
        "user add guest:g",
        "role add guest",
        "role grant-permission guest read a",
        "role grant-permission guest read b",
        "user grant-role guest guest",
    ] {
        direct(&cluster, line);
    }
    let login = |user: &str| {
        let login = Some(Login { user: user.to_owned(), password: user[..1].to_owned() });
        Options { login, ..Options::default() }
    };
    let (proxy, root) =
        (Proxy::start(&cluster, &["--cache-user=root:r"]), client(&cluster, &[0], login("root")));
    let mut anonymous = Stream::open(&proxy.client(), "a").await;
    direct(&cluster, "auth enable");
    let revision = put(&root, "a", "secret").await as u64;
    assert_eq!(anonymous.next().await.unwrap_err().code(), Code::Unavailable);
    wait_until(|| proxy.metric("mettle_proxy_cache_revision") == revision).unwrap();

    let mut guest =
        Stream::open(&Client::new([proxy.addr.to_string()], login("guest")).unwrap(), "a").await;
    guest.create("b", 0).await;
    assert_eq!(proxy.metric("etcd_grpc_proxy_watchers_coalescing_total"), 2);
    direct(&cluster, "user=root:r role revoke-permission guest a");
    put(&root, "a", "secret").await;
    let last = guest.next().await.unwrap();
    assert!(
        last.canceled && last.watch_id == 0 && last.cancel_reason.ends_with("permission denied"),
        "{last:?}"
    );
    put(&root, "b", "allowed").await;
    guest.expect(1, "allowed").await;
    direct(&cluster, "user=root:r user delete guest");
    put(&root, "b", "secret").await;
    assert_eq!(guest.next().await.unwrap_err().code(), Code::Unavailable);

    let rejected = Proxy::spawn(&cluster, &["--cache-user=root:wrong"]);
    wait_until(|| get(rejected.addr, "/health").contains("the cache user is rejected")).unwrap();
}

#[test(needs(ETCDCTL), slow)]
#[tokio::main]
async fn cached_watchers_follow_the_policy() {
    follows_the_policy(Binary::Mettled).await;
}

#[test(needs(ETCD, ETCDCTL), slow)]
#[tokio::main]
async fn proxied_watchers_behave_alike_with_etcd_itself() {
    moves_and_returns(Binary::Etcd).await;
    follows_the_policy(Binary::Etcd).await;
}

/// The first restore leaves the cluster with the same id, revision and last event. The second lowers the revision.
#[test(needs(ETCDCTL))]
#[tokio::main]
async fn the_cache_notices_a_restore() {
    let mut cluster = Cluster::start(Binary::Mettled, 1);
    let backup = cluster.path("backup");
    cluster.etcdctl(&["snapshot", "save", &backup], "");
    let proxy = Proxy::start(&cluster, &[]);
    let client = proxy.client();
    put(&client, "k", "discarded").await;
    put(&client, "last", "same").await;
    let mut stream = Stream::open(&client, "new").await;
    assert_eq!(stream.progress().await, 3);
    for writes in [&["put k kept", "put last same"][..], &["put k kept"]] {
        proxy.signal("-STOP");
        cluster.kill(0);
        cluster.wipe(0);
        // As on etcd, only the contents can reveal this restore.
        cluster.restore_member(0, Binary::Mettled, &backup, &["--reuse-revisions"]);
        cluster.start_member(0);
        cluster.wait_until_serving();
        for line in writes {
            direct(&cluster, line);
        }
        proxy.signal("-CONT");
        let last = stream.next().await.unwrap();
        assert!(last.canceled && last.compact_revision > 0, "{last:?}");
        wait_until(|| proxy.metric("mettle_proxy_cache_connected") == 1).unwrap();
        assert_eq!(proxy.etcdctl(&cluster, "get k consistency=s"), "k\nkept\n");
        let id = stream.create("new", 0).await;
        put(&client, "new", "seen").await;
        stream.expect(id, "seen").await;
    }
    assert_eq!(proxy.metric("etcd_grpc_proxy_cache_hits_total"), 2);
}

#[test(needs(ETCDCTL))]
#[tokio::main]
async fn dropping_a_response_ends_its_request_stream() {
    let cluster = Cluster::start(Binary::Mettled, 1);
    let client = client(&cluster, &[0], Options::default());
    let request_union = Some(RequestUnion::CreateRequest(pb::WatchCreateRequest::default()));
    let requests =
        tokio_stream::once(pb::WatchRequest { request_union }).chain(tokio_stream::pending());
    let responses =
        WatchClient::new(client.endpoint().await.unwrap()).watch(requests).await.unwrap();
    wait_until(|| watchers(&cluster) == 1).unwrap();
    drop(responses);
    wait_until(|| watchers(&cluster) == 0).expect("the watcher must end");
}
