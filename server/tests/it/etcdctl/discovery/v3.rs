//! `--discovery-endpoints` and `--discovery-token`. The service is another `mettled`, or an etcd where users count.

use sha1::{Digest as _, Sha1};

use super::super::cluster::{mettled, on_path};
use super::super::tls::{authority, certify};
use super::{Founder, WAITS};
use crate::ports::free_addr;

const SIZE: &str = "/_etcd/registry/t/_config/size";

fn flags(endpoints: &str, more: &[&str]) -> Vec<String> {
    let own = [format!("--discovery-endpoints={endpoints}"), "--discovery-token=t".to_owned()];
    own.into_iter().chain(more.iter().map(|flag| (*flag).to_owned())).collect()
}

#[test(needs(ETCDCTL))]
fn founders_meet_at_a_service_and_start_again_without_it() {
    let mut service = Founder::started("service", &[]);
    service.etcdctl(&["put", SIZE, "2"]);
    // Nobody listens at the first endpoint.
    let flags = flags(&format!("{},http://{}", free_addr(), service.client), &[]);
    let mut first = Founder::started("a", &flags);
    first.says(WAITS);
    Founder::started("a", &flags).fails("two members have the name");
    let no_certificate = ["--listen-client-urls=https://127.0.0.1:1".to_owned()];
    Founder::started("x", &[&flags[..], &no_certificate].concat()).fails("--cert-file");
    first.stop();
    first.start(&flags);
    let mut second = Founder::started("b", &flags);
    let members = first.lists(&[&first, &second]);
    first.etcdctl(&["put", "k", "v"]);
    Founder::started("c", &flags).fails("the cluster is full");

    let registered = service.etcdctl(&["get", "--prefix", "/_etcd/registry/t/members/"]);
    assert_eq!(registered.lines().count(), 4, "{registered}");
    for Founder { name, peer, .. } in [&first, &second] {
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
fn a_founder_waits_for_the_service_and_not_for_its_size() {
    let mut service = Founder::new("service");
    let endpoint = service.client.to_string();
    // A `mettled` asks for no login.
    let flags = flags(&endpoint, &["--discovery-user=me:pw"]);
    let mut founder = Founder::started("a", &flags);
    founder.says("the discovery service is asked again");
    service.start(&[]);
    founder.fails(&format!("{SIZE} is not found"));
    service.etcdctl(&["put", SIZE, "0"]);
    founder.start(&flags);
    founder.fails(&format!("{SIZE} holds"));
    founder.start(&[&flags[..], &["--initial-cluster-state=existing".to_owned()]].concat());
    founder.fails("a service knows the founders only");
}

#[test(needs(ETCDCTL))]
fn a_service_is_verified_and_is_shown_a_certificate() {
    let mut service = Founder::new("service");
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
    let started =
        |name, trust: &str| Founder::started(name, &flags(&secure, &[&cert, &key, trust]));
    started("a", &file("discovery-cacert", "ca.pem")).says(WAITS);
    started("b", &file("discovery-cacert", "other.pem")).says("invalid peer certificate");
    started("c", "--discovery-insecure-transport=false").says("invalid peer certificate");
    started("d", "--discovery-insecure-skip-tls-verify").says(WAITS);
}

#[test(needs(ETCD, ETCDCTL))]
fn a_founder_logs_in_at_an_etcd() {
    let mut service = Founder::new("service");
    let alone = format!("--initial-cluster=service=http://{}", service.peer);
    service.start_as(&on_path("etcd").unwrap(), &[alone, "--bcrypt-cost=4".to_owned()]);
    service.etcdctl(&["put", SIZE, "2"]);
    service.etcdctl(&["user", "add", "root:s3cret"]);
    service.etcdctl(&["auth", "enable"]);
    let started = |password| {
        Founder::started(
            "a",
            &flags(&service.client.to_string(), &["--discovery-user=root", password]),
        )
    };
    started("--discovery-password=wrong").fails("authentication failed");
    let founder = started("--discovery-password=s3cret");
    founder.says(WAITS);
    assert!(!founder.log().contains("s3cret"));
}

/// After a restore each member would go on as a cluster of one. A directory of etcd lists the members itself.
#[test(needs(ETCDCTL))]
fn data_from_outside_never_use_discovery() {
    let (source, mut founder) = (Founder::started("source", &[]), Founder::new("a"));
    let file = source.dir.join("backup.db").display().to_string();
    let dir = format!("--data-dir={}", founder.dir.join("data").display());
    source.etcdctl(&["snapshot", "save", &file]);
    let flags = flags("127.0.0.1:1", &[]);
    let said = mettled(&["snapshot", "restore", &file, &dir, &flags[0], &flags[1]]);
    assert!(said.contains("name them in --initial-cluster"), "{said}");
    source.etcdctl(&["snapshot", "restore", &file, &dir]);
    founder.start(&flags);
    founder.says("this member knows its ids");
    assert!(!founder.log().contains(WAITS), "{}", founder.log());
}
