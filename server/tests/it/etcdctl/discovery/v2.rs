//! Tests `--discovery`, with a real etcd's v2 API as the discovery service.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;

use mettle_testing::Need;

use super::super::cluster::which;
use super::{Member, WAITING};

const DIRECTORY: &str = "/v2/keys/discovery/t";

/// Test prerequisite: an etcd with the v2 API, which etcd 3.6 removed.
const ETCD_V2: Need = Need {
    what: "an etcd with --enable-v2",
    is_met: || {
        Command::new("etcd").arg("--help").output().is_ok_and(|help| {
            String::from_utf8_lossy(&[help.stdout, help.stderr].concat()).contains("--enable-v2")
        })
    },
    is_installed_by_ci: false,
};

/// Starts an etcd with the v2 API enabled.
fn service() -> Member {
    let etcd = which("etcd").expect("the test declares this need");
    let mut service = Member::new("service");
    let alone = format!("--initial-cluster=service=http://{}", service.peer);
    service.start_as(&etcd, &[alone, "--enable-v2".to_owned()]);
    service.etcdctl(&["get", "k"]);
    service
}

fn set_size(service: &Member, size: usize) {
    let mut connection = TcpStream::connect(service.client).unwrap();
    write!(connection, "PUT {DIRECTORY}/_config/size?value={size} HTTP/1.0\r\n\r\n").unwrap();
    let mut response = String::new();
    connection.read_to_string(&mut response).unwrap();
    assert!(response.contains(" 201 "), "{response}");
}

fn flags(service: &Member, path: &str) -> [String; 1] {
    [format!("--discovery=http://{}{path}", service.client)]
}

#[test(needs(ETCD, ETCDCTL, ETCD_V2))]
fn members_bootstrap_through_an_etcd_and_restart_without_it() {
    let service = service();
    Member::started("a", &flags(&service, "/t")).fails("not an etcd v2 API response");
    let flags = flags(&service, DIRECTORY);
    Member::started("a", &flags).fails("/_config/size does not exist");
    set_size(&service, 2);
    let mut first = Member::started("a", &flags);
    first.wait_for_log(WAITING);
    first.stop();
    first.start(&[&flags[..], &["--name=other".to_owned()]].concat());
    first.fails("has registered with the peer URLs of this member");
    first.start(&flags);
    let mut second = Member::started("b", &flags);
    first.lists(&[&first, &second]);
    first.etcdctl(&["put", "k", "v"]);
    Member::started("c", &flags).fails("the cluster is full");
    drop(service);
    second.stop();
    second.start(&flags);
    assert_eq!(second.etcdctl(&["get", "k"]), "k\nv\n");
}

/// `mettled` and etcd cannot form a cluster together, but each reads the other's registration.
#[test(needs(ETCD, ETCDCTL, ETCD_V2))]
fn an_etcd_derives_the_same_ids() {
    let service = service();
    set_size(&service, 2);
    let flags = flags(&service, DIRECTORY);
    let (ours, mut theirs) = (Member::started("a", &flags), Member::new("b"));
    theirs.start_as(&which("etcd").unwrap(), &flags);
    ours.wait_for_log("determined the member and cluster ids");
    let log = ours.log();
    let line =
        log.lines().find(|line| line.contains("determined the member and cluster ids")).unwrap();
    let ids: serde_json::Value = serde_json::from_str(line).unwrap();
    for id in ["member", "cluster"] {
        theirs.wait_for_log(ids[id].as_str().unwrap());
    }
}
