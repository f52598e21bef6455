//! Tests `--discovery-endpoints` and `--discovery-token`. The discovery service is `mettled`, or etcd in auth tests.

use sha1::{Digest as _, Sha1};

use super::super::cluster::{mettled, which};
use super::super::tls::{authority, certify};
use super::{Member, WAITING};
use crate::ports::free_addr;

const SIZE: &str = "/_etcd/registry/t/_config/size";

fn flags(endpoints: &str, more: &[&str]) -> Vec<String> {
    let own = [format!("--discovery-endpoints={endpoints}"), "--discovery-token=t".to_owned()];
    own.into_iter().chain(more.iter().map(|flag| (*flag).to_owned())).collect()
}

#[test(needs(ETCDCTL))]
fn members_bootstrap_through_a_service_and_restart_without_it() {
    let mut service = Member::started("service", &[]);
    service.etcdctl(&["put", SIZE, "2"]);
    // The first endpoint is unreachable.
    let flags = flags(&format!("{},http://{}", free_addr(), service.client), &[]);
    let mut first = Member::started("a", &flags);
    first.wait_for_log(WAITING);
    Member::started("a", &flags).fails("two members have the name");
    let no_certificate = ["--listen-client-urls=https://127.0.0.1:1".to_owned()];
    Member::started("x", &[&flags[..], &no_certificate].concat()).fails("--cert-file");
    first.stop();
    first.start(&flags);
    let mut second = Member::started("b", &flags);
    let members = first.lists(&[&first, &second]);
    first.etcdctl(&["put", "k", "v"]);
    Member::started("c", &flags).fails("the cluster is full");

    let registered = service.etcdctl(&["get", "--prefix", "/_etcd/registry/t/members/"]);
    assert_eq!(registered.lines().count(), 4, "{registered}");
    for Member { name, peer, .. } in [&first, &second] {
        let sha = Sha1::digest(format!("http://{peer}t"));
        let id = format!("{:x}", u64::from_be_bytes(sha[..8].try_into().unwrap()));
        assert!(registered.contains(&format!("/{id}\n{name}=http://{peer}\n")), "{registered}");
        assert!(members.contains(&format!("{id}, started, {name}, ")), "{members}");
    }

    service.stop();
    second.stop();
    second.start(&flags);
    assert_eq!(second.etcdctl(&["get", "k"]), "k\nv\n");
    assert_eq!(second.lists(&[&first, &second]), members);
}

#[test(needs(ETCDCTL))]
fn an_unreachable_service_is_retried_but_a_missing_size_is_fatal() {
    let mut service = Member::new("service");
    let endpoint = service.client.to_string();
    // Auth is disabled, so discovery must succeed even though credentials are set.
    let flags = flags(&endpoint, &["--discovery-user=me:pw"]);
    let mut node = Member::started("a", &flags);
    node.wait_for_log("discovery request failed; retrying");
    service.start(&[]);
    node.fails(&format!("{SIZE} does not exist"));
    service.etcdctl(&["put", SIZE, "0"]);
    node.start(&flags);
    node.fails(&format!("{SIZE} has the invalid value"));
    node.start(&[&flags[..], &["--initial-cluster-state=existing".to_owned()]].concat());
    node.fails("a discovery service only lists the initial members");
}

#[test(needs(ETCDCTL))]
fn a_service_is_verified_and_is_shown_a_certificate() {
    let mut service = Member::new("service");
    certify(&service.dir, "both", &authority(&service.dir, "ca"));
    authority(&service.dir, "other");
    let dir = service.dir.clone();
    let file = |flag: &str, name: &str| format!("--{flag}={}", dir.join(name).display());
    let secure = free_addr().to_string();
    service.start(&[
        format!("--listen-client-urls=http://{},https://{secure}", service.client),
        file("cert-file", "both.pem"),
        file("key-file", "both.key"),
        file("trusted-ca-file", "ca.pem"),
    ]);
    service.etcdctl(&["put", SIZE, "9"]);
    let (cert, key) = (file("discovery-cert", "both.pem"), file("discovery-key", "both.key"));
    let started = |name, trust: &str| Member::started(name, &flags(&secure, &[&cert, &key, trust]));
    started("a", &file("discovery-cacert", "ca.pem")).wait_for_log(WAITING);
    started("b", &file("discovery-cacert", "other.pem")).wait_for_log("invalid peer certificate");
    started("c", "--discovery-insecure-transport=false").wait_for_log("invalid peer certificate");
    started("d", "--discovery-insecure-skip-tls-verify").wait_for_log(WAITING);
}

#[test(needs(ETCD, ETCDCTL))]
fn a_member_authenticates_to_an_etcd_service() {
    let mut service = Member::new("service");
    let alone = format!("--initial-cluster=service=http://{}", service.peer);
    service.start_as(&which("etcd").unwrap(), &[alone, "--bcrypt-cost=4".to_owned()]);
    service.etcdctl(&["put", SIZE, "2"]);
    service.etcdctl(&["user", "add", "root:s3cret"]);
    service.etcdctl(&["auth", "enable"]);
    let started = |password| {
        Member::started(
            "a",
            &flags(&service.client.to_string(), &["--discovery-user=root", password]),
        )
    };
    started("--discovery-password=wrong").fails("authentication failed");
    let node = started("--discovery-password=s3cret");
    node.wait_for_log(WAITING);
    assert!(!node.log().contains("s3cret"));
}

/// With discovery, each restored member would become a single-member cluster. An etcd data directory needs no
/// discovery, because it lists its members.
#[test(needs(ETCDCTL))]
fn restored_data_never_uses_discovery() {
    let (source, mut node) = (Member::started("source", &[]), Member::new("a"));
    let file = source.dir.join("backup.db").display().to_string();
    let dir = format!("--data-dir={}", node.dir.join("data").display());
    source.etcdctl(&["snapshot", "save", &file]);
    let flags = flags("127.0.0.1:1", &[]);
    let output = mettled(&["snapshot", "restore", &file, &dir, &flags[0], &flags[1]]);
    assert!(output.contains("list the members in --initial-cluster"), "{output}");
    source.etcdctl(&["snapshot", "restore", &file, &dir]);
    node.start(&flags);
    node.wait_for_log("determined the member and cluster ids");
    assert!(!node.log().contains(WAITING), "{}", node.log());
}
