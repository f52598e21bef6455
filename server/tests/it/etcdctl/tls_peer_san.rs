//! Tests that a peer's certificate must match its source address, on both `mettled` and etcd.

use std::path::Path;

use super::cluster::{Binary, Cluster, wait_until, which};
use super::tls::{authority, certify, certify_for};
use crate::ports::free_addr;

/// Starts a single member with an HTTPS peer URL. Also returns that URL.
fn start(binary: Binary, more: &[&str]) -> (Cluster, String) {
    let mut cluster = Cluster::start_some(binary, 1, 0);
    let dir = cluster.path("");
    let (dir, url) = (Path::new(&dir), format!("https://{}", free_addr()));
    let ca = authority(dir, "ca");
    certify(dir, "here", &ca);
    certify_for(dir, "named", "localhost", &ca);
    certify_for(dir, "elsewhere", "127.0.0.9", &ca);
    let flags = [
        format!("--listen-peer-urls={url}"),
        format!("--peer-cert-file={}", cluster.path("here.pem")),
        format!("--peer-key-file={}", cluster.path("here.key")),
        format!("--peer-trusted-ca-file={}", cluster.path("ca.pem")),
    ];
    let flags: Vec<_> = flags.iter().map(String::as_str).chain(more.iter().copied()).collect();
    cluster.start_member_with(0, &flags);
    cluster.wait_until_serving();
    (cluster, url)
}

/// Returns whether the peer port sends any HTTP response to a client that presents the certificate `certificate`.
fn gets_response(cluster: &Cluster, url: &str, certificate: &str) -> bool {
    let mut curl = std::process::Command::new(which("curl").expect("the test declares this need"));
    // `--insecure`, because OpenSSL rejects these test certificates: they have the same subject as their CA.
    curl.env_clear().args(["--http1.1", "--max-time", "60", "--insecure"]);
    curl.args(["--cert", &cluster.path(&format!("{certificate}.pem"))]);
    curl.args(["--key", &cluster.path(&format!("{certificate}.key"))]);
    curl.arg(format!("{url}/version")).output().unwrap().status.success()
}

#[test(needs(CURL, ETCD, ETCDCTL))]
fn a_peer_with_the_certificate_of_another_address_is_refused() {
    for binary in [Binary::Mettled, Binary::Etcd] {
        let (cluster, url) = start(binary, &[]);
        for (certificate, passes) in [("here", true), ("named", true), ("elsewhere", false)] {
            assert_eq!(
                gets_response(&cluster, &url, certificate),
                passes,
                "{binary:?}: {certificate}"
            );
        }
        if binary == Binary::Mettled {
            let fragments =
                ["from 127.0.0.1", "for 127.0.0.9", "--peer-skip-client-san-verification"];
            let has_all = |line: &str| fragments.iter().all(|fragment| line.contains(fragment));
            let is_logged = wait_until(|| cluster.log(0).lines().any(has_all));
            assert_eq!(is_logged, Ok(()), "{}", cluster.log(0));
        }
    }
}

#[test(needs(CURL, ETCD, ETCDCTL))]
fn a_flag_lets_a_peer_in_from_any_address() {
    for binary in [Binary::Mettled, Binary::Etcd] {
        let (cluster, url) = start(binary, &["--experimental-peer-skip-client-san-verification"]);
        assert!(gets_response(&cluster, &url, "elsewhere"), "{binary:?}");
    }
}
