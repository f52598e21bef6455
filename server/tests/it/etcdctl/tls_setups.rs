//! Tests TLS configured by `--auto-tls`, `--peer-auto-tls` and environment variables.

use std::fs::File;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use super::cluster::{wait_until, which};
use super::tls::{Members, authority, certify};
use crate::ports::free_addrs;

/// Returns the command for a member with an HTTPS client URL. Its data and log output go in `dir`.
fn member(dir: &Path, name: &str, client: SocketAddr, peer: &str) -> Command {
    let client = format!("https://{client}");
    let mut command = Command::new(env!("CARGO_BIN_EXE_mettled"));
    command
        .env_clear()
        .args(["--name", name, "--data-dir"])
        .arg(dir.join(name))
        .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
        .args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer])
        .stdout(Stdio::null())
        .stderr(File::create(dir.join(format!("{name}.log"))).unwrap());
    command
}

/// Retries etcdctl over TLS until it prints `expected`. `trust` is the flag that controls server verification.
fn expect_output(addr: SocketAddr, trust: &str, arguments: &[&str], expected: &str) {
    let mut last = None;
    let matched = wait_until(|| {
        let mut etcdctl = Command::new(which("etcdctl").expect("the test declares this need"));
        etcdctl.env_clear().env("ETCDCTL_API", "3").arg(format!("--endpoints=https://{addr}"));
        etcdctl.args([trust, "--insecure-transport=false", "--dial-timeout=5s"]).args(arguments);
        last.insert(etcdctl.output().unwrap()).stdout == expected.as_bytes()
    });
    assert_eq!(matched, Ok(()), "{arguments:?} at {addr}: {last:?}");
}

/// Asserts that the port closes a plaintext connection without an HTTP response. A hang counts as a failure.
fn refuses_plaintext(addr: SocketAddr) {
    let mut connection = TcpStream::connect(addr).unwrap();
    connection.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
    connection.write_all(b"GET /version HTTP/1.1\r\nhost: m\r\nconnection: close\r\n\r\n").unwrap();
    let mut response = Vec::new();
    if let Err(error) = connection.read_to_end(&mut response) {
        assert_eq!(error.kind(), ErrorKind::ConnectionReset, "{addr}");
    }
    assert!(!response.starts_with(b"HTTP/"), "{addr}: {}", String::from_utf8_lossy(&response));
}

#[test(needs(ETCDCTL), slow)]
fn three_members_generate_their_own_certificates() {
    const SKIP_VERIFY: &str = "--insecure-skip-tls-verify";
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = scratch.path();
    let addrs = free_addrs(6);
    let (clients, peers) = addrs.split_at(3);
    let cluster: Vec<String> = (0..3).map(|n| format!("m{n}=https://{}", peers[n])).collect();
    let start = |n: usize| {
        member(dir, &format!("m{n}"), clients[n], &format!("https://{}", peers[n]))
            .args(["--initial-cluster", &cluster.join(","), "--auto-tls", "--peer-auto-tls"])
            .spawn()
            .unwrap()
    };
    let members = Members((0..3).map(start).collect());
    // Write through each member, and read the key from the next one.
    for (n, client) in clients.iter().enumerate() {
        let key = format!("k{n}");
        expect_output(*client, SKIP_VERIFY, &["put", &key, "v"], "OK\n");
        expect_output(clients[(n + 1) % 3], SKIP_VERIFY, &["get", &key], &format!("{key}\nv\n"));
    }
    for addr in &addrs {
        refuses_plaintext(*addr);
    }
    drop(members);
}

#[test(needs(ETCDCTL))]
fn the_environment_names_the_certificate_for_clients() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = scratch.path();
    certify(dir, "member", &authority(dir, "ca"));
    let addrs = free_addrs(2);
    let members = Members(vec![
        member(dir, "m", addrs[0], &format!("http://{}", addrs[1]))
            .env("ETCD_CERT_FILE", dir.join("member.pem"))
            .env("ETCD_KEY_FILE", dir.join("member.key"))
            .spawn()
            .unwrap(),
    ]);
    // etcdctl trusts only this CA, so success proves that the member uses the certificate from the environment.
    let trust = format!("--cacert={}", dir.join("ca.pem").display());
    expect_output(addrs[0], &trust, &["put", "k", "v"], "OK\n");
    refuses_plaintext(addrs[0]);
    drop(members);
}
