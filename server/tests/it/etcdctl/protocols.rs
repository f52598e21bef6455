//! Tests that `--listen-client-http-urls` separates HTTP from gRPC. These tests do not compare with etcd.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use super::cluster::{Binary, Cluster, get};
use crate::ports::free_addr;

/// Sends an HTTP/1.1 POST and returns the full response, including the headers.
fn post(addr: SocketAddr, path: &str, kind: &str, body: &str) -> String {
    let mut connection = TcpStream::connect(addr).unwrap();
    let head = format!("host: m1\r\nconnection: close\r\ncontent-type: {kind}");
    let length = body.len();
    let request =
        format!("POST {path} HTTP/1.1\r\n{head}\r\ncontent-length: {length}\r\n\r\n{body}");
    connection.write_all(request.as_bytes()).unwrap();
    let mut response = Vec::new();
    connection.read_to_end(&mut response).unwrap();
    String::from_utf8_lossy(&response).into_owned()
}

#[test(needs(ETCDCTL))]
fn each_address_serves_its_own_protocol() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    let (grpc, http) = (cluster.client_addr(0), free_addr());
    cluster.start_member_with(0, &[&format!("--listen-client-http-urls=http://{http}")]);
    cluster.wait_until_serving();
    assert_eq!(cluster.etcdctl(&["put", "k", "v"], ""), "OK\n");
    let output = cluster.etcdctl(&[&format!("endpoints={http}"), "put", "k", "w"], "");
    assert!(output.starts_with("Error:"), "{output}");

    let range = |addr| post(addr, "/v3/kv/range", "application/json", r#"{"key":"aw=="}"#);
    assert!(range(http).contains(r#""value":"dg==""#), "{}", range(http));
    assert!(range(grpc).starts_with("HTTP/1.1 415"), "{}", range(grpc));
    for path in ["/health", "/metrics", "/version"] {
        assert!(get(http, path).starts_with("HTTP/1.1 200"), "{path}");
        let refused = get(grpc, path);
        assert!(refused.starts_with("HTTP/1.1 415"), "{refused}");
        assert!(refused.contains("--listen-client-http-urls"), "{refused}");
    }

    // Sending the other protocol's content type must not bypass the separation.
    let call = post(http, "/etcdserverpb.Maintenance/Status", "text/plain", "\0\0\0\0\0");
    assert!(call.starts_with("HTTP/1.1 404"), "{call}");
    let json = post(grpc, "/v3/kv/range", "application/grpc", r#"{"key":"aw=="}"#);
    assert!(json.contains("grpc-status: 12"), "{json}");
}

#[test]
fn an_address_in_both_flags_is_rejected() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    let url = format!("http://localhost:{}", cluster.client_addr(0).port());
    cluster.start_member_with(0, &["--listen-client-http-urls", &url]);
    let output = cluster.wait_for_exit(0);
    assert!(
        output.contains(&url) && output.contains("this address is also in --listen-client-urls"),
        "{output}"
    );
}
