//! Tests the proxy's TLS, with one self-signed CA certificate for all parties.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use mettle_server::platform::real::{ExternalNet, Trust};
use rcgen::{BasicConstraints, CertificateParams, DistinguishedName, DnType, IsCa, KeyPair};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{Binary, Cluster, Proxy, direct, wait_until};
use crate::ports::free_addr;

/// Returns the paths of a new certificate and its key.
fn self_signed(cluster: &Cluster, name: Option<&str>) -> (String, String) {
    let (key, mut params) =
        (KeyPair::generate().unwrap(), CertificateParams::new(["127.0.0.1".to_owned()]).unwrap());
    (params.is_ca, params.distinguished_name) =
        (IsCa::Ca(BasicConstraints::Unconstrained), DistinguishedName::new());
    params.distinguished_name.push(DnType::OrganizationName, "test");
    if let Some(name) = name {
        params.distinguished_name.push(DnType::CommonName, name);
    }
    let paths = (cluster.path("own.pem"), cluster.path("own.key"));
    std::fs::write(&paths.0, params.self_signed(&key).unwrap().pem()).unwrap();
    std::fs::write(&paths.1, key.serialize_pem()).unwrap();
    paths
}

/// Starts a member with authentication, and a proxy whose certificate has the common name `name`.
fn start(name: Option<&str>) -> (Cluster, Proxy) {
    let (mut cluster, secure) = (Cluster::start_some(Binary::Mettled, 1, 0), free_addr());
    let ((pem, key), plain) = (self_signed(&cluster, name), cluster.client_addr(0));
    let listen = format!("--listen-client-urls=http://{plain},https://{secure}");
    let files = ["--cert-file", &pem, "--key-file", &key, "--trusted-ca-file", &pem];
    cluster.start_member_with(
        0,
        &[&files[..], &[&listen, "--client-cert-auth", "--bcrypt-cost=4"]].concat(),
    );
    cluster.wait_until_serving();
    for line in ["user add root:r", "user grant-role root root", "auth enable"] {
        direct(&cluster, line);
    }
    let proxy = Proxy::spawn(
        &cluster,
        &["--endpoints", &secure.to_string(), "--cacert", &pem, "--cert", &pem, "--key", &key],
    );
    (cluster, proxy)
}

#[test(needs(ETCDCTL))]
fn no_caller_becomes_the_user_of_the_certificate() {
    let (cluster, proxy) = start(Some("root"));
    wait_until(|| proxy.metric("mettle_proxy_cache_connected") == 1)
        .expect("the cache acts as root");
    for line in ["role add x", "put k v", "alarm list"] {
        assert!(proxy.etcdctl(&cluster, line).contains("user name is empty"), "{line}");
    }
    assert!(proxy.etcdctl(&cluster, "get k consistency=s").contains("permission denied"));
    let (mut connection, mut status) = (TcpStream::connect(proxy.addr).unwrap(), [0; 12]);
    let request = "POST /etcdserverpb.Auth/RoleAdd HTTP/1.1\r\nhost: p\r\nconnection: token\r\n\
        content-type: application/grpc\r\ncontent-length: 8\r\n\r\n\0\0\0\0\x03\n\x01x";
    connection.write_all(request.as_bytes()).unwrap();
    connection.read_exact(&mut status).unwrap();
    assert_eq!(&status, b"HTTP/1.1 505");
    assert_eq!(proxy.etcdctl(&cluster, "user=root:r role add x"), "Role x created\n");
}

#[test(needs(ETCDCTL), slow)]
fn health_checks_pass_with_a_certificate_without_a_user() {
    let (cluster, proxy) = start(None);
    assert!(proxy.etcdctl(&cluster, "endpoint health").contains("is healthy"));
    assert_eq!(proxy.etcdctl(&cluster, "alarm list"), "");
}

#[test(needs(ETCDCTL))]
#[tokio::main]
async fn an_https_metrics_address_serves_tls() {
    let (cluster, addr) = (Cluster::start_some(Binary::Mettled, 1, 0), free_addr());
    let ((pem, key), metrics) =
        (self_signed(&cluster, None), format!("--metrics-addr=https://{addr}"));
    let _proxy = Proxy::spawn(
        &cluster,
        &[&metrics, "--cert-file", &pem, "--key-file", &key, "--tls-min-version=TLS1.3"],
    );
    wait_until(|| TcpStream::connect(addr).is_ok()).unwrap();
    let trust = Trust { authority: Some(pem.into()), ..Trust::default() };
    let net = ExternalNet::new("127.0.0.1", addr.port(), Some(&trust), "http/1.1").unwrap();
    let (mut connection, mut status) = (net.open().await.unwrap(), [0; 12]);
    connection.write_all(b"GET /metrics HTTP/1.1\r\nhost: p\r\n\r\n").await.unwrap();
    connection.read_exact(&mut status).await.unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");
}
