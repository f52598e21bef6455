//! Peers have names, and the addresses behind the names come late and change.
//!
//! Each member runs in a mount namespace of its own, where a file of the test lies over `/etc/hosts`. The peers are
//! encrypted, and their certificate has a wildcard: so each member also looks up the name of whoever connects.

use std::ffi::OsStr;
use std::fs::File;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use mettle_testing::Need;

use super::cluster::{on_path, wait_until};
use super::tls::{Members, authority, certify_for};
use crate::boot::folder;
use crate::ports::free_addrs;

/// Lays the files of the working directory over those of the machine, and becomes the program in its arguments.
const MOUNT: &str =
    r#"mount --bind hosts /etc/hosts && mount --bind nsswitch /etc/nsswitch.conf && exec "$@""#;

/// Containers often forbid the namespace.
const MOUNT_NAMESPACE: Need = Need {
    what: "permission to create a mount namespace with its own /etc/hosts",
    is_met: || Named::new().is_possible(),
    is_installed_by_ci: false,
};

/// Three members, of which the last one moves.
struct Named {
    dir: PathBuf,
    clients: Vec<SocketAddr>,
    /// Only the ports count.
    peers: Vec<SocketAddr>,
}

impl Named {
    /// Nobody knows the name of the last member yet.
    fn new() -> Named {
        let dir = folder(&format!("names-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        certify_for(&dir, "member", "*.peers.test", &authority(&dir, "ca"));
        // No question leaves the machine.
        std::fs::write(dir.join("nsswitch"), "hosts: files\n").unwrap();
        let named = Named { dir, clients: free_addrs(3), peers: free_addrs(3) };
        named.publish("");
        named
    }

    /// Writes the hosts, with one more line. The file stays the same one, since the mounts hold it.
    fn publish(&self, line: &str) {
        let hosts = format!("127.0.0.1 m0.peers.test m1.peers.test\n{line}\n");
        std::fs::write(self.dir.join("hosts"), hosts).unwrap();
    }

    /// A program that sees the names of the test.
    fn inside(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("unshare");
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command.args(["--map-root-user", "--mount", "sh", "-c", MOUNT, "sh"]).arg(program);
        command.current_dir(&self.dir).stdin(Stdio::null()).stdout(Stdio::null());
        command
    }

    /// Whether this machine lets a test have names of its own, and more loopback addresses than one.
    fn is_possible(&self) -> bool {
        let asked = self.inside("getent").args(["hosts", "m1.peers.test"]).status();
        asked.is_ok_and(|status| status.success())
            && std::net::TcpListener::bind("127.0.0.2:0").is_ok()
    }

    fn url(&self, n: usize) -> String {
        format!("https://m{n}.peers.test:{}", self.peers[n].port())
    }

    /// Starts a member that listens for peers at this address.
    fn start(&self, n: usize, address: &str) -> Child {
        let cluster = [0, 1, 2].map(|m| format!("m{m}={}", self.url(m))).join(",");
        self.inside(env!("CARGO_BIN_EXE_mettled"))
            .args([format!("--name=m{n}"), format!("--initial-cluster={cluster}")])
            .arg(format!("--listen-client-urls=http://{}", self.clients[n]))
            .arg(format!("--listen-peer-urls=https://{address}:{}", self.peers[n].port()))
            .arg(format!("--initial-advertise-peer-urls={}", self.url(n)))
            .args(["--peer-cert-file=member.pem", "--peer-key-file=member.key"])
            .arg("--peer-trusted-ca-file=ca.pem")
            .stderr(File::create(self.dir.join(format!("m{n}.log"))).unwrap())
            .spawn()
            .unwrap()
    }

    /// A write through this member succeeds: the member has reached a quorum, and has heard from it.
    fn takes_part(&self, n: usize) {
        let mut etcdctl = Command::new(on_path("etcdctl").expect("the test declares this need"));
        etcdctl.env_clear().env("ETCDCTL_API", "3").arg("--command-timeout=2s");
        etcdctl.arg(format!("--endpoints={}", self.clients[n])).args(["put", "k", "v"]);
        let is_written = wait_until(|| etcdctl.output().unwrap().status.success());
        assert_eq!(is_written, Ok(()), "m{n}; logs: {}", self.dir.display());
    }

    /// Waits until a member has logged a line with these words.
    fn logs(&self, n: usize, words: &[&str]) {
        let log = || std::fs::read_to_string(self.dir.join(format!("m{n}.log"))).unwrap();
        let has_all = |line: &str| words.iter().all(|word| line.contains(word));
        assert_eq!(wait_until(|| log().lines().any(has_all)), Ok(()), "{words:?}: {}", log());
    }
}

#[test(needs(ETCDCTL, MOUNT_NAMESPACE))]
fn a_name_is_waited_for_and_followed_to_another_address() {
    let named = Named::new();
    let addresses = ["127.0.0.1", "127.0.0.1", "127.0.0.2"];
    let mut members = Members((0..3).map(|n| named.start(n, addresses[n])).collect());
    for n in 0..2 {
        named.logs(n, &["peer not reached", "m2.peers.test", "lookup"]);
    }
    named.publish("127.0.0.2 m2.peers.test");
    (0..3).for_each(|n| named.takes_part(n));

    // The others keep running, and nobody tells the cluster.
    members.0[2].kill().unwrap();
    members.0[2].wait().unwrap();
    named.publish("127.0.0.3 m2.peers.test");
    members.0[2] = named.start(2, "127.0.0.3");
    named.takes_part(2);
    drop(members);
    let _ = std::fs::remove_dir_all(named.dir);
}
