//! Tests `mettle-client` against `mettled` and against the etcd on `PATH`.

use std::time::Duration;

use mettle_client::Consistency::{Linearizable, Serializable};
use mettle_client::{
    Cache, CacheOptions, Change, Client, Error, Informer, KeyRange, Login, Options, Outcome, Tls,
    Write,
};
use mettle_server::platform::{real, timeout};

use super::cluster::{Binary, Cluster, wait_until};
use super::tls::{authority, certify};
use crate::boot::temp_dir;
use crate::ports::free_addr;

/// Awaits `future`, and fails the test if that takes more than 30 s.
pub(super) async fn soon<T>(future: impl Future<Output = T>) -> T {
    timeout(&*real::clock(), Duration::from_secs(30), Box::pin(future)).await.expect("timed out")
}

/// Returns a client of the members with the given indices.
pub(super) fn client(cluster: &Cluster, members: &[usize], options: Options) -> Client {
    Client::new(members.iter().map(|n| cluster.client_addr(*n).to_string()), options).unwrap()
}

/// Sets a key whatever its revision is, and returns the new revision.
pub(super) async fn put(client: &Client, key: &str, value: &str) -> i64 {
    let mut expected = 0;
    loop {
        match soon(client.write(Write::put(key.to_owned(), value.to_owned(), expected))).await {
            Ok(Outcome::Applied(revision)) => return revision,
            Ok(Outcome::Conflict(found)) => expected = found.value.map_or(0, |kv| kv.mod_revision),
            Err(error) => assert!(matches!(error, Error::OutcomeUnknown(_)), "{error}"),
        }
    }
}

async fn loaded(client: &Client, prefix: &'static str) -> Cache {
    let cache = Cache::new(client.clone(), KeyRange::prefix(prefix), CacheOptions::default());
    soon(cache.ready()).await.unwrap();
    cache
}

async fn writes_are_conditional(client: &Client) {
    let Outcome::Applied(created) = client.write(Write::put("a", "1", 0)).await.unwrap() else {
        panic!("conflict")
    };
    for stale in [
        Write::put("a", "2", 0),
        Write::put("a", "2", created + 1),
        Write::delete("a", created - 1),
    ] {
        let Outcome::Conflict(found) = client.write(stale).await.unwrap() else {
            panic!("a stale write was applied")
        };
        assert_eq!(found.value.map(|kv| (kv.value, kv.mod_revision)), Some(("1".into(), created)));
    }
    assert_eq!(
        client.write(Write::delete("a", created)).await.unwrap(),
        Outcome::Applied(created + 1)
    );
    assert_eq!(client.get("a").await.unwrap().value, None);
}

async fn pages_share_one_revision(client: &Client) {
    for key in ["p/1", "p/2", "p/3", "p/4", "p/5"] {
        put(client, key, "old").await;
    }
    let first = client.page(KeyRange::prefix("p/"), 0).await.unwrap();
    put(client, "p/3", "new").await;
    let second = client.page(first.rest.unwrap(), first.listing.revision).await.unwrap().listing;
    assert_eq!((&second.value[0].key[..], &second.value[0].value[..]), (&b"p/3"[..], &b"old"[..]));
    assert_eq!(client.list(KeyRange::prefix("p/")).await.unwrap().value.len(), 5);
    assert_eq!(client.count(KeyRange::prefix("p/")).await.unwrap().value, 5);
}

async fn cached_reads_are_consistent(client: &Client) {
    let cache = loaded(client, "c/").await;
    let mut watcher = cache.watch(KeyRange::prefix("c/"), 0).unwrap();
    for round in 0..30 {
        let value = round.to_string();
        let written = put(client, "c/k", &value).await;
        // No event tells the cache of this revision.
        let latest = put(client, "elsewhere", &value).await;
        let read = cache.get("c/k", Linearizable).await.unwrap();
        assert_eq!((read.value.unwrap().value, read.revision), (value.into(), latest));
        let events = soon(watcher.next()).await.unwrap().events;
        assert_eq!(
            events.iter().map(|event| event.kv.as_ref().unwrap().mod_revision).collect::<Vec<_>>(),
            [written]
        );
    }
    assert!(matches!(cache.get("elsewhere", Serializable).await, Err(Error::NotCached)));
}

async fn a_deposed_leader_is_fenced(cluster: &Cluster, client: &Client) {
    let ttl = Duration::from_secs(5);
    let first = soon(client.campaign("election", "first", ttl)).await.unwrap();
    let other = client.clone();
    let second =
        tokio::spawn(
            async move { Box::pin(other.campaign("election", "second", ttl)).await.unwrap() },
        );
    assert!(matches!(first.write(Write::put("fenced", "1", 0)).await, Ok(Outcome::Applied(_))));
    wait_until(|| cluster.etcdctl(&["get", "election/", "--prefix"], "").contains("second"))
        .unwrap();
    assert!(!second.is_finished(), "two candidates lead");
    let candidates = client.list(KeyRange::prefix("election/")).await.unwrap().value;
    let own = candidates.into_iter().find(|kv| kv.value == "first").unwrap();
    cluster.etcdctl(&["lease", "revoke", &format!("{:x}", own.lease)], "");
    let second = soon(second).await.unwrap();
    soon(first.lost()).await;
    assert!(second.fence() > first.fence());
    assert!(matches!(first.write(Write::put("late", "1", 0)).await, Err(Error::NotLeader)));
    second.resign().await.unwrap();
    assert_eq!(client.count(KeyRange::prefix("election/")).await.unwrap().value, 0);
}

/// The client exists before authentication is enabled, and the restart invalidates its token.
async fn the_client_logs_in_when_needed(cluster: &mut Cluster) {
    let login = |password: &str| {
        let login = Some(Login { user: "root".to_owned(), password: password.to_owned() });
        Options { login, ..Options::default() }
    };
    let root = client(cluster, &[0], login("secret"));
    let cache = loaded(&root, "s/").await;
    for command in [
        &["user", "add", "root:secret"][..],
        &["user", "grant-role", "root", "root"],
        &["auth", "enable"],
    ] {
        assert!(!cluster.etcdctl(command, "").contains("Error"), "{command:?}");
    }
    put(&root, "s/k", "1").await;
    cluster.kill(0);
    cluster.start_member(0);
    let written = put(&root, "s/k", "2").await;
    wait_until(|| cache.header().revision >= written).expect("the cache must log in again");
    let error = client(cluster, &[0], login("wrong")).get("s/k").await.unwrap_err();
    assert!(error.to_string().contains("authentication failed"), "{error}");
}

async fn with_one_member(binary: Binary) {
    let mut cluster = Cluster::start(binary, 1);
    let client = client(&cluster, &[0], Options { page_keys: 2, ..Options::default() });
    soon(writes_are_conditional(&client)).await;
    soon(pages_share_one_revision(&client)).await;
    soon(cached_reads_are_consistent(&client)).await;
    soon(a_deposed_leader_is_fenced(&cluster, &client)).await;
    soon(the_client_logs_in_when_needed(&mut cluster)).await;
}

/// Kills the only member of a cache, and compacts the changes that the cache misses.
async fn with_failures(binary: Binary) {
    let mut cluster = Cluster::start(binary, 3);
    let any = client(&cluster, &[2, 0, 1], Options::default());
    put(&any, "k/deleted", "1").await;
    put(&any, "k/updated", "1").await;
    let cache = loaded(&client(&cluster, &[2], Options::default()), "k/").await;
    let mut informer = Informer::new(&cache);
    let mut next = async || match soon(informer.next()).await.unwrap() {
        Change::Added(kv) => format!("added {}", kv.key.escape_ascii()),
        Change::Updated { new, .. } => format!("updated {}", new.key.escape_ascii()),
        Change::Deleted(kv) => format!("deleted {}", kv.key.escape_ascii()),
    };
    assert_eq!([next().await, next().await], ["added k/deleted", "added k/updated"]);
    cluster.kill(2);
    put(&any, "k/updated", "2").await;
    assert_eq!(cluster.etcdctl(&["del", "k/deleted"], ""), "1\n");
    let last = put(&any, "k/new", "1").await;
    assert!(cluster.etcdctl(&["compact", &last.to_string()], "").starts_with("compacted"));
    assert_eq!(
        cache.count(KeyRange::prefix("k/"), Serializable).await.unwrap().value,
        2,
        "stale reads still work"
    );
    cluster.start_member(2);
    assert_eq!(
        [next().await, next().await, next().await],
        ["deleted k/deleted", "added k/new", "updated k/updated"]
    );
}

async fn with_tls(binary: Binary) {
    let dir = temp_dir(&format!("client-tls-{binary:?}"));
    std::fs::create_dir_all(&dir).unwrap();
    let issuer = authority(&dir, "ca");
    certify(&dir, "member", &issuer);
    certify(&dir, "client", &issuer);
    let (mut cluster, url) =
        (Cluster::start_some(binary, 1, 0), format!("https://{}", free_addr()));
    let flag = |name: &str, file: &str| format!("--{name}={}", dir.join(file).display());
    let files = [
        flag("cert-file", "member.pem"),
        flag("key-file", "member.key"),
        flag("trusted-ca-file", "ca.pem"),
    ];
    let listen = format!("--listen-client-urls={url}");
    cluster.start_member_with(0, &[&listen, "--client-cert-auth", &files[0], &files[1], &files[2]]);
    let connect = |identity, retry_for| {
        let tls = Some(Tls { ca_file: Some(dir.join("ca.pem")), identity, skip_verify: false });
        Client::new([&url], Options { tls, retry_for, ..Options::default() }).unwrap()
    };
    let known =
        connect(Some((dir.join("client.pem"), dir.join("client.key"))), Duration::from_secs(20));
    assert_eq!(put(&known, "k", "v").await, 2);
    assert!(
        connect(None, Duration::ZERO).get("k").await.is_err(),
        "the member requires a certificate"
    );
}

#[test(needs(ETCDCTL))]
#[tokio::main]
async fn the_client_works_with_mettled() {
    Box::pin(with_one_member(Binary::Mettled)).await;
    Box::pin(with_failures(Binary::Mettled)).await;
    Box::pin(with_tls(Binary::Mettled)).await;
}

#[test(needs(ETCD, ETCDCTL), slow)]
#[tokio::main]
async fn the_client_works_with_etcd_itself() {
    Box::pin(with_one_member(Binary::Etcd)).await;
    Box::pin(with_failures(Binary::Etcd)).await;
    Box::pin(with_tls(Binary::Etcd)).await;
}
