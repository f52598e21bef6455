//! Tests authentication by client certificate, and a cluster that shares one self-signed certificate.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair};

use super::{ANONYMOUS, DENIED, QUICK, enable, restart, wait_until_ready};
use crate::etcdctl::cluster::{Binary, Cluster, wait_until, which};
use crate::etcdctl::tls::{Members, authority, certify, revoke};
use crate::ports::free_addrs;

fn write(cluster: &Cluster, name: &str, certificate: String, key: &KeyPair) {
    std::fs::write(cluster.path(&format!("{name}.pem")), certificate).unwrap();
    std::fs::write(cluster.path(&format!("{name}.key")), key.serialize_pem()).unwrap();
}

/// Runs a client in the cluster's directory, and returns all its output.
fn output(cluster: &Cluster, program: &str, arguments: &str) -> String {
    let mut command = Command::new(which(program).expect("the test declares this need"));
    let output = command
        .env_clear()
        .current_dir(cluster.path(""))
        .args(arguments.split(' '))
        .output()
        .unwrap();
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// Restarts the only member with client certificates and authentication. Returns its gRPC and HTTPS addresses.
fn require_certificates(cluster: &mut Cluster, more: &[&str]) -> (SocketAddr, SocketAddr) {
    let (directory, grpc, http) = (cluster.path(""), free_addrs(1)[0], free_addrs(1)[0]);
    let flags = [
        format!("--listen-client-urls=https://{grpc}"),
        format!("--listen-client-http-urls=https://{http},http://{}", cluster.client_addr(0)),
        format!("--cert-file={directory}member.pem"),
        format!("--key-file={directory}member.key"),
        format!("--trusted-ca-file={directory}ca.pem"),
        "--client-cert-auth".to_owned(),
    ];
    restart(cluster, 0, &[&flags.each_ref().map(String::as_str), more].concat());
    wait_until_ready(cluster, [0]);
    enable(cluster);
    (grpc, http)
}

#[test(needs(ETCDCTL, CURL))]
fn a_common_name_is_a_user_but_not_at_the_gateway() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    let directory = cluster.path("");
    let ca = authority(Path::new(&directory), "ca");
    certify(Path::new(&directory), "member", &ca);
    revoke(Path::new(&directory), None, &ca);
    let (key, mut params) = (KeyPair::generate().unwrap(), CertificateParams::default());
    params.distinguished_name.push(DnType::CommonName, "alice");
    params.serial_number = Some(5.into());
    write(&cluster, "alice", params.signed_by(&key, &ca).unwrap().pem(), &key);
    let crl = format!("--client-crl-file={directory}crl.pem");
    let (grpc, http) = require_certificates(&mut cluster, &[&crl]);
    let tls = "--cacert ca.pem --cert alice.pem --key alice.key";
    let put = |key| {
        output(
            &cluster,
            "etcdctl",
            &format!("{tls} --command-timeout 2s --endpoints https://{grpc} put {key} v"),
        )
    };
    assert_eq!(put("w"), "OK\n");
    assert!(put("r").contains(DENIED));
    // CVE-2018-16886: etcd authenticated gateway calls as the user in a certificate's common name.
    let page = output(
        &cluster,
        "curl",
        &format!("-sS {tls} https://{http}/v3/kv/put -d {{\"key\":\"dw==\"}}"),
    );
    assert!(page.starts_with("CommonName of client"), "{page}");
    // GHSA-3wh4-j44w-pg92: with a separate HTTP listener, gRPC ignored the revocation list.
    revoke(Path::new(&directory), Some("alice"), &ca);
    assert_ne!(put("w"), "OK\n");
}

#[test]
fn peers_may_share_one_self_signed_certificate_but_only_the_trusted_one() {
    let cluster = Cluster::start_some(Binary::Mettled, 3, 0);
    for name in ["shared", "other"] {
        let (key, mut params) =
            (KeyPair::generate().unwrap(), CertificateParams::new(["127.0.0.1".into()]).unwrap());
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        write(&cluster, name, params.self_signed(&key).unwrap().pem(), &key);
    }
    let peers: Vec<_> = free_addrs(3).iter().map(|addr| format!("https://{addr}")).collect();
    let start = |(n, name): (usize, &str)| {
        let flags = format!(
            "--name m{n} --listen-client-urls http://{} --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} \
             --initial-cluster m0={},m1={},m2={} --peer-cert-file {name}.pem --peer-key-file {name}.key \
             --peer-trusted-ca-file shared.pem --peer-client-cert-auth --log-outputs m{n}.log --found-with-quorum",
            cluster.client_addr(n),
            peers[0],
            peers[1],
            peers[2],
            peer = peers[n]
        );
        let mut command = Command::new(env!("CARGO_BIN_EXE_mettled"));
        command.env_clear().current_dir(cluster.path("")).args(flags.split(' ')).args(QUICK);
        command.stderr(Stdio::null()).spawn().unwrap()
    };
    let _members =
        Members(["shared", "shared", "other"].into_iter().enumerate().map(start).collect());
    wait_until_ready(&cluster, 0..2);
    let log = || std::fs::read_to_string(cluster.path("m0.log")).unwrap();
    wait_until(|| log().contains("add this same certificate to the trusted CA file"))
        .unwrap_or_else(|()| panic!("{}", log()));
}

/// CVE-2018-16886: etcd ran gateway calls as the user in the common name of its own certificate.
#[test(needs(ETCDCTL, CURL))]
fn the_gateway_does_not_act_as_the_members_common_name() {
    let mut cluster = Cluster::start_some(Binary::Mettled, 1, 0);
    let directory = cluster.path("");
    let ca = authority(Path::new(&directory), "ca");
    for (name, field) in [("member", DnType::CommonName), ("guest", DnType::OrganizationName)] {
        let (key, mut params) =
            (KeyPair::generate().unwrap(), CertificateParams::new(["127.0.0.1".into()]).unwrap());
        params.distinguished_name = rcgen::DistinguishedName::new();
        params.distinguished_name.push(field, "root");
        write(&cluster, name, params.signed_by(&key, &ca).unwrap().pem(), &key);
    }
    let (grpc, http) = require_certificates(&mut cluster, &[]);
    let tls = "--cacert ca.pem --cert guest.pem --key guest.key";
    let put = format!("-sS {tls} https://{http}/v3/kv/put -d {{\"key\":\"dw==\"}}");
    let page = output(&cluster, "curl", &put);
    assert!(page.contains(ANONYMOUS), "{page}");
    // Over gRPC, a certificate without a common name is enough for a health probe.
    let etcdctl = |command| {
        output(&cluster, "etcdctl", &format!("{tls} --endpoints https://{grpc} {command}"))
    };
    assert!(etcdctl("endpoint health").contains("is healthy"));
    assert_eq!(etcdctl("alarm list"), "");
    assert!(etcdctl("get r").contains(DENIED) && etcdctl("lease grant 9").contains(DENIED));
}
