//! Tests `--host-whitelist`, `--cors` and `--enable-grpc-gateway`.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use super::{receive, restart, send, wait_until_ready};
use crate::etcdctl::cluster::{Binary, Cluster};

fn head(cluster: &Cluster, path: &str, headers: &str) -> String {
    receive(send(cluster.client_addr(0), path, headers, r#"{"key":"aw=="}"#)).0
}

fn restricted(flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    restart(&mut cluster, 0, flags);
    cluster.wait_until_serving();
    cluster
}

#[test(needs(ETCDCTL))]
fn only_listed_hosts_are_served_and_only_listed_origins_may_read() {
    let cluster = restricted(&["--host-whitelist=good,::1", "--cors=http://page"]);
    let put = |headers: &str| head(&cluster, "/v3/kv/put", headers);
    for (host, code) in
        [("good", 200), ("GOOD:80", 200), ("[::1]:80", 200), ("evil", 421), ("good.evil", 421)]
    {
        assert!(put(&format!("Host: {host}\r\n")).contains(&format!(" {code} ")), "{host}");
    }
    let disguised = "Host: evil\r\nContent-Type: application/grpc\r\n";
    assert!(head(&cluster, "/etcdserverpb.KV/Put", disguised).contains(" 421 "));
    assert!(
        put("Host: good\r\nOrigin: http://page\r\n")
            .contains("access-control-allow-origin: http://page")
    );
    assert!(!put("Host: good\r\nOrigin: http://evil\r\n").contains("access-control"));
}

#[test(needs(ETCDCTL))]
fn the_gateway_can_be_disabled() {
    let cluster = restricted(&["--enable-grpc-gateway=false"]);
    for path in ["/v3/kv/put", "/v3beta/kv/put"] {
        assert!(head(&cluster, path, "").contains(" 404 "), "{path}");
    }
    wait_until_ready(&cluster, [0]);
}

#[test(needs(ETCDCTL))]
fn a_request_is_refused_although_its_body_never_ends() {
    let cluster = restricted(&["--host-whitelist=good"]);
    for (path, host, code) in
        [("/v3/watch", "evil", " 421 "), ("/v3/none", "good", " 404 "), ("/none", "good", " 404 ")]
    {
        let mut connection = TcpStream::connect(cluster.client_addr(0)).unwrap();
        connection.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        let headers = format!("Host: {host}\r\nTransfer-Encoding: chunked\r\n");
        write!(connection, "POST {path} HTTP/1.1\r\n{headers}\r\n2\r\n{{}}\r\n").unwrap();
        let status = BufReader::new(connection).lines().next().unwrap().unwrap();
        assert!(status.contains(code), "{path}: {status}");
    }
}
