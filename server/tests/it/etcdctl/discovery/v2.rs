//! `--discovery`. The service is a real etcd with its v2 API, which etcd 3.6 does not have any more.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;

use mettle_testing::Need;

use super::super::cluster::on_path;
use super::{Founder, WAITS};

const FOLDER: &str = "/v2/keys/discovery/t";

/// etcd 3.6 removed the v2 API.
const ETCD_V2: Need = Need {
    what: "an etcd with --enable-v2",
    is_met: || {
        Command::new("etcd").arg("--help").output().is_ok_and(|help| {
            String::from_utf8_lossy(&[help.stdout, help.stderr].concat()).contains("--enable-v2")
        })
    },
    is_installed_by_ci: false,
};

/// An etcd that serves v2.
fn service() -> Founder {
    let etcd = on_path("etcd").expect("the test declares this need");
    let mut service = Founder::new("service");
    let alone = format!("--initial-cluster=service=http://{}", service.peer);
    service.start_as(&etcd, &[alone, "--enable-v2".to_owned()]);
    service.etcdctl(&["get", "k"]);
    service
}

fn set_size(service: &Founder, size: usize) {
    let mut connection = TcpStream::connect(service.client).unwrap();
    write!(connection, "PUT {FOLDER}/_config/size?value={size} HTTP/1.0\r\n\r\n").unwrap();
    let mut answer = String::new();
    connection.read_to_string(&mut answer).unwrap();
    assert!(answer.contains(" 201 "), "{answer}");
}

fn flags(service: &Founder, path: &str) -> [String; 1] {
    [format!("--discovery=http://{}{path}", service.client)]
}

#[test(needs(ETCD, ETCDCTL, ETCD_V2))]
fn founders_meet_at_an_etcd_and_start_again_without_it() {
    let service = service();
    Founder::started("a", &flags(&service, "/t")).fails("no answer of etcd's v2 API");
    let flags = flags(&service, FOLDER);
    Founder::started("a", &flags).fails("/_config/size is not found");
    set_size(&service, 2);
    let mut first = Founder::started("a", &flags);
    first.says(WAITS);
    first.stop();
    first.start(&[&flags[..], &["--name=other".to_owned()]].concat());
    first.fails("has registered with the peer URLs of this member");
    first.start(&flags);
    let mut second = Founder::started("b", &flags);
    first.lists(&[&first, &second]);
    first.etcdctl(&["put", "k", "v"]);
    Founder::started("c", &flags).fails("the cluster is full");
    drop(service);
    second.stop();
    second.start(&flags);
    assert_eq!(second.etcdctl(&["get", "k"]), "k\nv\n");
}

/// They cannot be one cluster, but each reads the other's entry.
#[test(needs(ETCD, ETCDCTL, ETCD_V2))]
fn an_etcd_derives_the_same_ids() {
    let service = service();
    set_size(&service, 2);
    let flags = flags(&service, FOLDER);
    let (ours, mut theirs) = (Founder::started("a", &flags), Founder::new("b"));
    theirs.start_as(&on_path("etcd").unwrap(), &flags);
    ours.says("this member knows its ids");
    let log = ours.log();
    let line = log.lines().find(|line| line.contains("this member knows its ids")).unwrap();
    let ids: serde_json::Value = serde_json::from_str(line).unwrap();
    for id in ["member", "cluster"] {
        theirs.says(ids[id].as_str().unwrap());
    }
}
