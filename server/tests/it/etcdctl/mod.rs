//! Conformance: the unmodified etcdctl and stock gRPC calls against real `mettled` processes, side by
//! side with a real etcd where one is installed.
//!
//! The scripts show what etcdctl prints. They were written by running them against etcd; to write them again:
//! `UPDATE_GOLDENFILES=1 cargo test -p mettle-server --test it etcd_itself`.
//!
//! The programs are those on the `PATH`; with another version there, all of this is compared with that version.

mod adopted;
mod backup;
mod checks;
mod cluster;
mod dashboard;
mod discovery;
mod disk_lost;
mod downgrade;
mod large;
mod load;
mod logs;
mod members;
mod mixed;
mod moves;
mod names;
mod operator;
mod pressure;
mod protocols;
mod quota;
mod salvage;
mod script;
mod services;
mod side_by_side;
mod size;
mod slow_clients;
mod sockets;
mod tls;
mod tls_origins;
mod tls_setups;
mod upgrade;

pub(crate) use cluster::wait_until;
use cluster::{Cluster, Program};
use script::Etcdctl;

const SCRIPTS: [&str; 2] = [
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/etcdctl/kv.script"),
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/etcdctl/upkeep.script"),
];

#[test(needs(ETCDCTL))]
fn one_member_answers_etcdctl_as_etcd_does() {
    run_scripts(Program::Mettled);
}

#[test(needs(ETCDCTL))]
fn three_members_answer_etcdctl_as_etcd_does() {
    let cluster = Cluster::start(Program::Mettled, 3);
    goldenscript::run(&mut Etcdctl::new(&cluster), SCRIPTS[0]).unwrap();
    every_member_shows_the_cluster(&cluster);
    every_member_answers_at_its_url(&cluster);
    leadership_is_handed_over(&cluster);
}

#[test(needs(ETCD, ETCDCTL))]
fn etcd_itself_prints_what_the_script_says() {
    run_scripts(Program::Etcd);
}

/// Each script with a cluster of its own.
fn run_scripts(program: Program) {
    for script in SCRIPTS {
        let cluster = Cluster::start(program, 1);
        goldenscript::run(&mut Etcdctl::new(&cluster), script).unwrap();
    }
}

fn urls(cluster: &Cluster) -> Vec<String> {
    (0..cluster.size()).map(|n| format!("http://{}", cluster.client_addr(n))).collect()
}

/// `--cluster` takes the URLs that the members advertise. etcdctl 3.4 sends them as `:authority`.
fn every_member_answers_at_its_url(cluster: &Cluster) {
    for command in [&["endpoint", "status"][..], &["endpoint", "hashkv"], &["defrag"]] {
        let mut said = String::new();
        // A member advertises its URL some time after it serves.
        let all = wait_until(|| {
            said = cluster.etcdctl(&[command, &["--cluster"]].concat(), "");
            urls(cluster).iter().all(|url| said.contains(url))
        });
        assert_eq!(all, Ok(()), "{command:?} does not reach every member: {said}");
    }
}

fn leadership_is_handed_over(cluster: &Cluster) {
    let all = format!("endpoints={}", urls(cluster).join(","));
    // The members' ids, and who leads.
    let standing = || {
        let status = cluster.etcdctl(&[&all, "endpoint", "status"], "");
        let members = status.lines().map(|line| {
            let fields: Vec<_> = line.split(", ").collect();
            (fields[1].to_owned(), fields[4] == "true")
        });
        members.collect::<Vec<_>>()
    };
    let before = standing();
    let (follower, _) = before.iter().find(|(_, leads)| !leads).unwrap();
    let said = cluster.etcdctl(&[&all, "move-leader", follower], "");
    assert!(said.contains("Leadership transferred from"), "{said}");
    assert!(standing().contains(&(follower.clone(), true)), "{:?}", standing());
    let said = cluster.etcdctl(&[&all, "move-leader", "abcd"], "");
    assert!(said.contains("etcdserver: bad leader transferee"), "{said}");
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
        // A linearizable read before brings the member up to date, so that all hash the same.
        cluster.etcdctl(&[&endpoint, "get", "a"], "");
        let hash = cluster.etcdctl(&[&endpoint, "endpoint", "hashkv"], "");
        hashes.extend(hash.trim_end().split(", ").nth(1).map(str::to_owned));
    }
    assert_eq!(leaders, 1);
    assert!(hashes.iter().all(|hash| *hash == hashes[0]), "{hashes:?}");
    assert_eq!(hashes.len(), cluster.size());
}
