//! Tests peer URLs with host names that resolve late, or whose addresses change.
//!
//! Each member runs in its own mount namespace, with a test file mounted over `/etc/hosts`. Peers use TLS with a
//! wildcard certificate, so each member also does a reverse lookup for every incoming peer connection.

use std::ffi::OsStr;
use std::fs::File;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use mettle_testing::Need;

use super::cluster::{wait_until, which};
use super::tls::{Members, authority, certify_for};
use crate::ports::free_addrs;

/// Shell command that mounts the test's resolver files over the system's, and then executes its arguments.
const MOUNT: &str =
    r#"mount --bind hosts /etc/hosts && mount --bind nsswitch /etc/nsswitch.conf && exec "$@""#;

/// Test prerequisite: permission to create a mount namespace, which containers often deny.
const MOUNT_NAMESPACE: Need = Need {
    what: "permission to create a mount namespace with its own /etc/hosts",
    is_met: || Named::new().is_possible(),
    is_installed_by_ci: false,
};

/// Three members, the last of which changes its address.
struct Named {
    dir: PathBuf,
    clients: Vec<SocketAddr>,
    /// The members' peer addresses, of which only the ports are used.
    peers: Vec<SocketAddr>,
}

impl Named {
    /// Sets up the files. The last member's host name does not resolve yet.
    fn new() -> Named {
        let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap().keep();
        certify_for(&dir, "member", "*.peers.test", &authority(&dir, "ca"));
        // Resolve from the hosts file only, so that no DNS query leaves the machine.
        std::fs::write(dir.join("nsswitch"), "hosts: files\n").unwrap();
        let named = Named { dir, clients: free_addrs(3), peers: free_addrs(3) };
        named.publish("");
        named
    }

    /// Rewrites the hosts file with `line` appended. It is written in place, because the bind mounts pin its inode.
    fn publish(&self, line: &str) {
        let hosts = format!("127.0.0.1 m0.peers.test m1.peers.test\n{line}\n");
        std::fs::write(self.dir.join("hosts"), hosts).unwrap();
    }

    /// Returns a command that runs `binary` with the test's hosts file.
    fn inside(&self, binary: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new("unshare");
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command.args(["--map-root-user", "--mount", "sh", "-c", MOUNT, "sh"]).arg(binary);
        command.current_dir(&self.dir).stdin(Stdio::null()).stdout(Stdio::null());
        command
    }

    /// Returns whether this machine allows the mount namespace and has more than one loopback address.
    fn is_possible(&self) -> bool {
        let lookup = self.inside("getent").args(["hosts", "m1.peers.test"]).status();
        lookup.is_ok_and(|status| status.success())
            && std::net::TcpListener::bind("127.0.0.2:0").is_ok()
    }

    fn url(&self, n: usize) -> String {
        format!("https://m{n}.peers.test:{}", self.peers[n].port())
    }

    /// Starts member `n`, listening for peers on the IP address `address`.
    fn start(&self, n: usize, address: &str) -> Child {
        let cluster = [0, 1, 2].map(|m| format!("m{m}={}", self.url(m))).join(",");
        self.inside(env!("CARGO_BIN_EXE_mettled"))
            .args([format!("--name=m{n}"), format!("--initial-cluster={cluster}")])
            .arg(format!("--listen-client-urls=http://{}", self.clients[n]))
            .arg(format!("--listen-peer-urls=https://{address}:{}", self.peers[n].port()))
            .arg(format!("--initial-advertise-peer-urls={}", self.url(n)))
            .args(["--peer-cert-file=member.pem", "--peer-key-file=member.key"])
            .args(["--peer-trusted-ca-file=ca.pem", "--found-with-quorum"])
            .stderr(File::create(self.dir.join(format!("m{n}.log"))).unwrap())
            .spawn()
            .unwrap()
    }

    /// Asserts that a write through member `n` succeeds, which requires two-way contact with a quorum.
    fn takes_part(&self, n: usize) {
        let mut etcdctl = Command::new(which("etcdctl").expect("the test declares this need"));
        etcdctl.env_clear().env("ETCDCTL_API", "3").arg("--command-timeout=2s");
        etcdctl.arg(format!("--endpoints={}", self.clients[n])).args(["put", "k", "v"]);
        let is_written = wait_until(|| etcdctl.output().unwrap().status.success());
        assert_eq!(is_written, Ok(()), "no put succeeded on m{n}; logs: {}", self.dir.display());
    }

    /// Waits until member `n` has logged a line that contains all of `fragments`.
    fn logs(&self, n: usize, fragments: &[&str]) {
        let log = || std::fs::read_to_string(self.dir.join(format!("m{n}.log"))).unwrap();
        let has_all = |line: &str| fragments.iter().all(|fragment| line.contains(fragment));
        assert_eq!(wait_until(|| log().lines().any(has_all)), Ok(()), "{fragments:?}: {}", log());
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

    // Change only the address behind the name. The other members keep running, and there is no `member update`.
    members.0[2].kill().unwrap();
    members.0[2].wait().unwrap();
    named.publish("127.0.0.3 m2.peers.test");
    members.0[2] = named.start(2, "127.0.0.3");
    named.takes_part(2);
    drop(members);
    let _ = std::fs::remove_dir_all(named.dir);
}
