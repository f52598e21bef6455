//! Members move to other peer URLs, with peers encrypted (docs/decisions/0028).
//!
//! The cluster is told first. A member listens at its old address until it is started again, and is found there.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tokio::net::TcpSocket;

use super::cluster::{on_path, wait_until};
use super::tls::{Members, authority, certify};

/// A busy machine gets so many times the usual patience.
const WAITS_MAX: usize = 4;

/// Three members. Their peers are encrypted and verified; their clients speak in the clear.
struct Trio {
    dir: PathBuf,
    clients: [SocketAddr; 3],
    /// Where each member listens for peers, by its flags.
    peers: [SocketAddr; 3],
    /// Where each member may move.
    spare: [SocketAddr; 3],
    members: Members,
    _reserved: Vec<TcpSocket>,
}

/// An address that no other test gets, even while no member is there. The socket does not listen, so it refuses
/// connections. Linux lets a member listen beside it.
fn reserve(reserved: &mut Vec<TcpSocket>) -> SocketAddr {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let addr = socket.local_addr().unwrap();
    reserved.push(socket);
    addr
}

impl Trio {
    /// Starts the members and waits until all take part.
    fn start(name: &str) -> Trio {
        let name = format!("{name}-{}", std::process::id());
        let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        // A failed run with the same process id may have left its files.
        let _ = std::fs::remove_dir_all(&dir);
        std::fs::create_dir_all(&dir).unwrap();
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

    /// Runs etcdctl against a member until it succeeds and prints what is `wanted`. Answers what it printed.
    fn ask(&self, n: usize, words: &[&str], wanted: &str) -> String {
        let mut etcdctl = Command::new(on_path("etcdctl").expect("the test declares this need"));
        etcdctl.env_clear().env("ETCDCTL_API", "3").arg("--command-timeout=2s");
        etcdctl.arg(format!("--endpoints={}", self.clients[n])).args(words);
        let mut said = String::new();
        let mut is_done = || {
            let output = etcdctl.output().unwrap();
            let succeeds = output.status.success();
            let printed = if succeeds { output.stdout } else { output.stderr };
            said = String::from_utf8_lossy(&printed).into_owned();
            succeeds && said.contains(wanted)
        };
        let is_answered = (0..WAITS_MAX).any(|_| wait_until(&mut is_done).is_ok());
        assert!(is_answered, "m{n} to {words:?}: {said}\nlogs: {}", self.dir.display());
        said
    }

    /// The id of a member that has not moved yet.
    fn id(&self, n: usize) -> String {
        let url = format!(" https://{},", self.peers[n]);
        let list = self.ask(n, &["member", "list"], &url);
        let line = list.lines().find(|line| line.contains(&url)).unwrap();
        line.split(", ").next().unwrap().trim().to_owned()
    }

    /// Tells the cluster that these members are at their spare addresses, one right after the other. The last member
    /// is asked. Waits until every member lists the new URLs, so that no stream of before carries what follows.
    fn announce(&self, moving: &[usize]) {
        let ids: Vec<String> = moving.iter().map(|&n| self.id(n)).collect();
        for (id, &n) in ids.iter().zip(moving) {
            let urls = format!("--peer-urls=https://{}", self.spare[n]);
            self.ask(2, &["member", "update", id, &urls], "updated in cluster");
        }
        for &n in moving {
            let url = format!(" https://{},", self.spare[n]);
            for asked in 0..3 {
                self.ask(asked, &["member", "list"], &url);
            }
        }
    }

    /// Kills a member, and starts it with its spare address in its flags.
    fn restart_elsewhere(&mut self, n: usize) {
        self.members.0[n].kill().unwrap();
        self.members.0[n].wait().unwrap();
        self.peers[n] = self.spare[n];
        let member = self.spawn(n);
        self.members.0[n] = member;
    }

    /// A write through each member succeeds, and each member has all three in its own store.
    fn all_take_part(&self, stage: &str) {
        let keys = [0, 1, 2].map(|n| format!("{stage}/{n}"));
        for (n, key) in keys.iter().enumerate() {
            self.ask(n, &["put", key, "v"], "OK\n");
        }
        let all = keys.join("\nv\n");
        for n in 0..3 {
            self.ask(n, &["get", stage, "--prefix", "--consistency=s"], &all);
        }
    }

    /// The test has passed. One that fails leaves its files for a look.
    fn end(self) {
        drop(self.members);
        let _ = std::fs::remove_dir_all(self.dir);
    }
}

#[test(needs(ETCDCTL))]
fn a_member_that_moves_takes_part_at_its_old_address_and_then_at_its_new_one() {
    let mut trio = Trio::start("one-moves");
    trio.announce(&[0]);
    trio.all_take_part("told");
    trio.restart_elsewhere(0);
    trio.all_take_part("moved");
    trio.end();
}

/// No quorum listens where the cluster lists it.
#[test(needs(ETCDCTL))]
fn two_of_three_members_are_told_to_move_and_the_cluster_serves() {
    let trio = Trio::start("two-move");
    trio.announce(&[0, 1]);
    trio.all_take_part("told");
    trio.end();
}
