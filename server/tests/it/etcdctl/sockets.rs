//! Tests peers on Unix sockets, and TLS and plaintext clients on the same port.

use std::process::{Command, Stdio};

use super::cluster::{wait_until, which};
use super::tls::Members;
use crate::ports::free_addrs;

#[test(needs(ETCDCTL))]
fn peers_use_unix_sockets_and_clients_use_tls_or_plaintext() {
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let dir = scratch.path();
    let addrs = free_addrs(2);
    let start = |n: usize| {
        let clients = format!("http://{0},https://{0}", addrs[n]);
        let peer = format!("unix://m{n}.sock:{n}");
        Command::new(env!("CARGO_BIN_EXE_mettled"))
            .env_clear()
            // Socket paths have a length limit, so use relative ones.
            .current_dir(dir)
            .args(["--name", &format!("m{n}"), "--data-dir", &format!("m{n}"), "--auto-tls"])
            .args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(["--initial-cluster", "m0=unix://m0.sock:0,m1=unix://m1.sock:1"])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap()
    };
    let _members = Members((0..2).map(start).collect());
    for addr in &addrs {
        for scheme in ["http", "https"] {
            let endpoint = format!("--endpoints={scheme}://{addr}");
            let run = |arguments: &[&str]| {
                let mut etcdctl =
                    Command::new(which("etcdctl").expect("the test declares this need"));
                let etcdctl = etcdctl.env_clear().env("ETCDCTL_API", "3").arg(&endpoint);
                let tls = ["--insecure-transport=false", "--insecure-skip-tls-verify"];
                let etcdctl = etcdctl.args(tls.iter().filter(|_| scheme == "https"));
                let done = etcdctl.arg("--command-timeout=2s").args(arguments).output().unwrap();
                String::from_utf8(done.stdout).unwrap()
            };
            wait_until(|| run(&["put", "k", "v"]) == "OK\n").expect(&endpoint);
            let status = run(&["endpoint", "status"]);
            assert!(status.starts_with(&format!("{scheme}://{addr}, ")), "{endpoint}: {status}");
        }
    }
}
