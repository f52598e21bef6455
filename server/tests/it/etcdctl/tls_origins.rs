//! A peer shows a certificate for the address from which it connects. etcd is asked the same beside `mettled`.

use std::path::Path;

use super::cluster::{Cluster, Program, on_path, wait_until};
use super::tls::{authority, certify, certify_for};
use crate::ports::free_addr;

/// A member alone, which listens for peers at an https URL. Answers that URL too.
fn start(program: Program, more: &[&str]) -> (Cluster, String) {
    let mut cluster = Cluster::start_some(program, 1, 0);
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

/// Whether the address for peers gives any answer of HTTP to this certificate.
fn is_answered(cluster: &Cluster, url: &str, who: &str) -> bool {
    let mut curl =
        std::process::Command::new(on_path("curl").expect("the test declares this need"));
    // The certificates here have the subject of their authority, so OpenSSL would not believe the member.
    curl.env_clear().args(["--http1.1", "--max-time", "60", "--insecure"]);
    curl.args(["--cert", &cluster.path(&format!("{who}.pem"))]);
    curl.args(["--key", &cluster.path(&format!("{who}.key"))]);
    curl.arg(format!("{url}/version")).output().unwrap().status.success()
}

#[test(needs(CURL, ETCD, ETCDCTL))]
fn a_peer_with_the_certificate_of_another_address_is_refused() {
    for program in [Program::Mettled, Program::Etcd] {
        let (cluster, url) = start(program, &[]);
        for (who, passes) in [("here", true), ("named", true), ("elsewhere", false)] {
            assert_eq!(is_answered(&cluster, &url, who), passes, "{program:?}: {who}");
        }
        if program == Program::Mettled {
            let words = ["from 127.0.0.1", "for 127.0.0.9", "--peer-skip-client-san-verification"];
            let tells = |line: &str| words.iter().all(|word| line.contains(word));
            let is_told = wait_until(|| cluster.log(0).lines().any(tells));
            assert_eq!(is_told, Ok(()), "{}", cluster.log(0));
        }
    }
}

#[test(needs(CURL, ETCD, ETCDCTL))]
fn a_flag_lets_a_peer_in_from_any_address() {
    for program in [Program::Mettled, Program::Etcd] {
        let (cluster, url) = start(program, &["--experimental-peer-skip-client-san-verification"]);
        assert!(is_answered(&cluster, &url, "elsewhere"), "{program:?}");
    }
}
