//! Conformance tests: runs unmodified etcdctl and standard gRPC clients against real `mettled` processes, and compares
//! the results with a real etcd's.
//!
//! The `.script` files hold the expected etcdctl output, recorded against etcd. To regenerate them:
//! `UPDATE_GOLDENFILES=1 cargo test -p mettle-server --test it etcd_itself`.
//!
//! The tests use the `etcd` and `etcdctl` on `PATH`. To compare with another version, put it there.

mod auth;
mod backup;
mod client;
mod cluster;
mod concurrent_clients;
mod copies;
mod corruption_checks;
mod dashboard;
mod discovery;
mod disk_lost;
mod downgrade;
mod etcd_operator;
mod host_names;
mod impostor;
mod joining;
mod large_store;
mod load;
mod log_rotation;
mod logs;
mod members;
mod metrics;
mod mixed_versions;
mod operator;
mod peer_url_updates;
mod peer_urls;
mod protocols;
mod proxy;
mod quota;
mod recovery;
mod request_size;
mod roles;
mod safe_defaults;
mod salvage;
mod script;
mod services;
mod side_by_side;
mod slow_clients;
mod sockets;
mod takeover;
mod tls;
mod tls_peer_san;
mod tls_setups;
mod upgrade;

pub(crate) use cluster::wait_until;
use cluster::{Binary, Cluster};
use script::Etcdctl;

const SCRIPTS: [&str; 2] = [
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/etcdctl/kv.script"),
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/etcdctl/upkeep.script"),
];

#[test(needs(ETCDCTL), slow)]
fn one_member_responds_to_etcdctl_as_etcd_does() {
    run_scripts(Binary::Mettled);
}

#[test(needs(ETCDCTL))]
fn three_members_respond_to_etcdctl_as_etcd_does() {
    let cluster = Cluster::start(Binary::Mettled, 3);
    goldenscript::run(&mut Etcdctl::new(&cluster), SCRIPTS[0]).unwrap();
    every_member_shows_the_cluster(&cluster);
    every_member_serves_at_its_url(&cluster);
    leadership_is_transferred(&cluster);
}

#[test(needs(ETCD, ETCDCTL), slow)]
fn etcd_itself_prints_what_the_script_says() {
    run_scripts(Binary::Etcd);
}

/// Runs each script against a new single-member cluster.
fn run_scripts(binary: Binary) {
    for script in SCRIPTS {
        let cluster = Cluster::start(binary, 1);
        goldenscript::run(&mut Etcdctl::new(&cluster), script).unwrap();
    }
}

fn urls(cluster: &Cluster) -> Vec<String> {
    (0..cluster.size()).map(|n| format!("http://{}", cluster.client_addr(n))).collect()
}

/// `--cluster` connects to the advertised client URLs. etcdctl 3.4 sends the full URL as `:authority`.
fn every_member_serves_at_its_url(cluster: &Cluster) {
    for command in [&["endpoint", "status"][..], &["endpoint", "hashkv"], &["defrag"]] {
        let mut output = String::new();
        // A member publishes its client URL shortly after it starts serving.
        let all = wait_until(|| {
            output = cluster.etcdctl(&[command, &["--cluster"]].concat(), "");
            urls(cluster).iter().all(|url| output.contains(url))
        });
        assert_eq!(all, Ok(()), "{command:?} does not reach every member: {output}");
    }
}

fn leadership_is_transferred(cluster: &Cluster) {
    let all = format!("endpoints={}", urls(cluster).join(","));
    // Each member's id, and whether it is the leader.
    let roles = || {
        let status = cluster.etcdctl(&[&all, "endpoint", "status"], "");
        let members = status.lines().map(|line| {
            let fields: Vec<_> = line.split(", ").collect();
            (fields[1].to_owned(), fields[4] == "true")
        });
        members.collect::<Vec<_>>()
    };
    let before = roles();
    let (follower, _) = before.iter().find(|(_, leads)| !leads).unwrap();
    let output = cluster.etcdctl(&[&all, "move-leader", follower], "");
    assert!(output.contains("Leadership transferred from"), "{output}");
    assert!(roles().contains(&(follower.clone(), true)), "{:?}", roles());
    let output = cluster.etcdctl(&[&all, "move-leader", "abcd"], "");
    assert!(output.contains("etcdserver: bad leader transferee"), "{output}");
}

fn every_member_shows_the_cluster(cluster: &Cluster) {
    let mut leaders = 0;
    let mut hashes = Vec::new();
    for n in 0..cluster.size() {
        let endpoint = format!("endpoints={}", cluster.client_addr(n));
        let members = cluster.etcdctl(&[&endpoint, "member", "list"], "");
        let names: Vec<_> = members.lines().filter_map(|line| line.split(", ").nth(2)).collect();
        assert_eq!(names.len(), cluster.size(), "{members}");
        let status = cluster.etcdctl(&[&endpoint, "endpoint", "status"], "");
        let fields: Vec<_> = status.trim_end().split(", ").collect();
        assert_eq!(fields[0], cluster.client_addr(n).to_string(), "{status}");
        leaders += u32::from(fields[4] == "true");
        let health = cluster.etcdctl(&[&endpoint, "endpoint", "health"], "");
        assert!(!health.contains("Error"), "{health}");
        // A linearizable read brings the member up to date, so that all hashes cover the same revision.
        cluster.etcdctl(&[&endpoint, "get", "a"], "");
        let hash = cluster.etcdctl(&[&endpoint, "endpoint", "hashkv"], "");
        hashes.extend(hash.trim_end().split(", ").nth(1).map(str::to_owned));
    }
    assert_eq!(leaders, 1);
    assert!(hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:?}");
    assert_eq!(hashes.len(), cluster.size());
}
