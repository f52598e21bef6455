//! Tests changing a member's peer URL while peer TLS is enabled.
//!
//! `member update` runs before the member restarts. In between, peers must still reach the member at its old address.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use tokio::net::TcpSocket;

use super::cluster::{wait_until, which};
use super::tls::{Members, authority, certify};

/// Number of `wait_until` timeouts to allow per command, for busy machines.
const WAITS_MAX: usize = 4;

/// Three members with mutual TLS between peers, and plaintext client ports.
struct Trio {
    dir: PathBuf,
    clients: [SocketAddr; 3],
    /// The peer address in each member's flags.
    peers: [SocketAddr; 3],
    /// The peer address that each member can move to.
    spare: [SocketAddr; 3],
    members: Members,
    _reserved: Vec<TcpSocket>,
}

/// Reserves an address, so that no other test takes it while it is unused. The socket is bound but not listening, so
/// connections are refused. With `SO_REUSEADDR`, Linux still lets a member listen on it.
fn reserve(reserved: &mut Vec<TcpSocket>) -> SocketAddr {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let addr = socket.local_addr().unwrap();
    reserved.push(socket);
    addr
}

impl Trio {
    /// Starts the members and waits until all of them replicate writes.
    fn start() -> Trio {
        let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap().keep();
        certify(&dir, "member", &authority(&dir, "ca"));
        let mut reserved = Vec::new();
        let mut three = || -> [SocketAddr; 3] { std::array::from_fn(|_| reserve(&mut reserved)) };
        let (clients, peers, spare) = (three(), three(), three());
        let members = Members(Vec::new());
        let mut trio = Trio { dir, clients, peers, spare, members, _reserved: reserved };
        for n in 0..3 {
            let member = trio.spawn(n);
            trio.members.0.push(member);
        }
        trio.all_take_part("early");
        trio
    }

    fn spawn(&self, n: usize) -> Child {
        let file = |name: &str| self.dir.join(name).display().to_string();
        let name = format!("m{n}");
        let client = format!("http://{}", self.clients[n]);
        let peer = format!("https://{}", self.peers[n]);
        let cluster = [0, 1, 2].map(|m| format!("m{m}=https://{}", self.peers[m])).join(",");
        let log = file(&format!("{name}.log"));
        let log = std::fs::OpenOptions::new().create(true).append(true).open(log).unwrap();
        Command::new(env!("CARGO_BIN_EXE_mettled"))
            .env_clear()
            .args(["--name", &name, "--data-dir", &file(&name), "--initial-cluster", &cluster])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(["--peer-cert-file", &file("member.pem"), "--peer-key-file", &file("member.key")])
            .args(["--peer-client-cert-auth", "--peer-trusted-ca-file", &file("ca.pem")])
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap()
    }

    /// Retries etcdctl against member `n` until it succeeds and its output contains `wanted`. Returns the output.
    fn run(&self, n: usize, arguments: &[&str], wanted: &str) -> String {
        let mut etcdctl = Command::new(which("etcdctl").expect("the test declares this need"));
        etcdctl.env_clear().env("ETCDCTL_API", "3").arg("--command-timeout=2s");
        etcdctl.arg(format!("--endpoints={}", self.clients[n])).args(arguments);
        let mut text = String::new();
        let mut is_done = || {
            let output = etcdctl.output().unwrap();
            let succeeds = output.status.success();
            let printed = if succeeds { output.stdout } else { output.stderr };
            text = String::from_utf8_lossy(&printed).into_owned();
            succeeds && text.contains(wanted)
        };
        let succeeded = (0..WAITS_MAX).any(|_| wait_until(&mut is_done).is_ok());
        assert!(
            succeeded,
            "etcdctl {arguments:?} failed on m{n}: {text}\nlogs: {}",
            self.dir.display()
        );
        text
    }

    /// Returns the id of member `n`, which must not have moved yet.
    fn id(&self, n: usize) -> String {
        let url = format!(" https://{},", self.peers[n]);
        let list = self.run(n, &["member", "list"], &url);
        let line = list.lines().find(|line| line.contains(&url)).unwrap();
        line.split(", ").next().unwrap().trim().to_owned()
    }

    /// Updates the peer URLs of the `moving` members to their spare addresses, back to back, through the last member.
    /// Waits until every member lists the new URLs, so that later traffic cannot use a stream from before the update.
    fn announce(&self, moving: &[usize]) {
        let ids: Vec<String> = moving.iter().map(|&n| self.id(n)).collect();
        for (id, &n) in ids.iter().zip(moving) {
            let urls = format!("--peer-urls=https://{}", self.spare[n]);
            self.run(2, &["member", "update", id, &urls], "updated in cluster");
        }
        for &n in moving {
            let url = format!(" https://{},", self.spare[n]);
            for via in 0..3 {
                self.run(via, &["member", "list"], &url);
            }
        }
    }

    /// Kills member `n` and restarts it on its spare address.
    fn restart_elsewhere(&mut self, n: usize) {
        self.members.0[n].kill().unwrap();
        self.members.0[n].wait().unwrap();
        self.peers[n] = self.spare[n];
        let member = self.spawn(n);
        self.members.0[n] = member;
    }

    /// Asserts that a write through each member succeeds, and that each member's local store has all three writes.
    fn all_take_part(&self, stage: &str) {
        let keys = [0, 1, 2].map(|n| format!("{stage}/{n}"));
        for (n, key) in keys.iter().enumerate() {
            self.run(n, &["put", key, "v"], "OK\n");
        }
        let all = keys.join("\nv\n");
        for n in 0..3 {
            self.run(n, &["get", stage, "--prefix", "--consistency=s"], &all);
        }
    }

    /// Stops the members and deletes their files. A failed test does not get here, so its files remain.
    fn end(self) {
        drop(self.members);
        let _ = std::fs::remove_dir_all(self.dir);
    }
}

#[test(needs(ETCDCTL), slow)]
fn a_member_that_moves_takes_part_at_its_old_address_and_then_at_its_new_one() {
    let mut trio = Trio::start();
    trio.announce(&[0]);
    trio.all_take_part("updated");
    trio.restart_elsewhere(0);
    trio.all_take_part("moved");
    trio.end();
}

/// After the update, a majority of the members do not listen on their listed peer URLs.
#[test(needs(ETCDCTL))]
fn the_cluster_serves_after_two_of_three_peer_urls_are_updated() {
    let trio = Trio::start();
    trio.announce(&[0, 1]);
    trio.all_take_part("updated");
    trio.end();
}
