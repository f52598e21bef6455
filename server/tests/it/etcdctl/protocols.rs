//! `--listen-client-http-urls` parts HTTP from gRPC. No etcd at hand has that flag, so `mettled` is asked alone.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use super::cluster::{Cluster, Program, get};
use crate::ports::free_addr;

/// The whole answer to a POST of HTTP/1.1, with its head.
fn post(addr: SocketAddr, path: &str, kind: &str, body: &str) -> String {
    let mut connection = TcpStream::connect(addr).unwrap();
    let head = format!("host: m1\r\nconnection: close\r\ncontent-type: {kind}");
    let length = body.len();
    let request =
        format!("POST {path} HTTP/1.1\r\n{head}\r\ncontent-length: {length}\r\n\r\n{body}");
    connection.write_all(request.as_bytes()).unwrap();
    let mut answer = Vec::new();
    connection.read_to_end(&mut answer).unwrap();
    String::from_utf8_lossy(&answer).into_owned()
}

#[test(needs(ETCDCTL))]
fn each_address_serves_its_own_protocol() {
    let mut cluster = Cluster::start_some(Program::Mettled, 1, 0);
    let (grpc, http) = (cluster.client_addr(0), free_addr());
    cluster.start_member_with(0, &[&format!("--listen-client-http-urls=http://{http}")]);
    cluster.wait_until_serving();
    assert_eq!(cluster.etcdctl(&["put", "k", "v"], ""), "OK\n");
    let said = cluster.etcdctl(&[&format!("endpoints={http}"), "put", "k", "w"], "");
    assert!(said.starts_with("Error:"), "{said}");

    let range = |addr| post(addr, "/v3/kv/range", "application/json", r#"{"key":"aw=="}"#);
    assert!(range(http).contains(r#""value":"dg==""#), "{}", range(http));
    assert!(range(grpc).starts_with("HTTP/1.1 415"), "{}", range(grpc));
    for path in ["/health", "/metrics", "/version"] {
        assert!(get(http, path).starts_with("HTTP/1.1 200"), "{path}");
        let refused = get(grpc, path);
        assert!(refused.starts_with("HTTP/1.1 415"), "{refused}");
        assert!(refused.contains("--listen-client-http-urls"), "{refused}");
    }

    // The content type of the other protocol opens no door.
    let call = post(http, "/etcdserverpb.Maintenance/Status", "text/plain", "\0\0\0\0\0");
    assert!(call.starts_with("HTTP/1.1 404"), "{call}");
    let json = post(grpc, "/v3/kv/range", "application/grpc", r#"{"key":"aw=="}"#);
    assert!(json.contains("grpc-status: 12"), "{json}");
}

#[test]
fn no_address_stands_in_both_flags() {
    let mut cluster = Cluster::start_some(Program::Mettled, 1, 0);
    let url = format!("http://localhost:{}", cluster.client_addr(0).port());
    cluster.start_member_with(0, &["--listen-client-http-urls", &url]);
    let said = cluster.last_words(0);
    assert!(
        said.contains(&url) && said.contains("--listen-client-urls has this address"),
        "{said}"
    );
}
