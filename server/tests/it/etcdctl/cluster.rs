//! Test harness that runs real server processes on loopback, and etcdctl against them.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use mettle_server::platform::{Clock, Net};
use mettle_server::transport::{Channel, Settings};
use mettle_testing::Need;
pub(crate) use mettle_testing::needs::which;

use crate::ports::free_addrs;

/// Timeout of [`wait_until`].
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

/// The environment variable that holds the path of an earlier `mettled` build.
const EARLIER: &str = "METTLE_EARLIER";

/// Which server to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Binary {
    /// The `mettled` built from this tree.
    Mettled,
    /// The earlier `mettled` build that [`EARLIER`] points to.
    Earlier,
    /// The etcd on `PATH`.
    Etcd,
}

impl Binary {
    fn path(self) -> PathBuf {
        match self {
            Binary::Mettled => env!("CARGO_BIN_EXE_mettled").into(),
            Binary::Earlier => {
                std::env::var_os(EARLIER).expect("the test declares this need").into()
            }
            Binary::Etcd => which("etcd").expect("the test declares this need"),
        }
    }
}

/// Test prerequisite: a `mettled` built from an earlier commit.
pub(crate) const EARLIER_BUILD: Need = Need {
    what: "the path of an earlier mettled in METTLE_EARLIER",
    is_met: || std::env::var_os(EARLIER).is_some(),
    is_installed_by_ci: false,
};

/// Runs a `mettled` subcommand to completion. Returns its stdout followed by its stderr.
pub(crate) fn mettled(arguments: &[&str]) -> String {
    let output = Command::new(Binary::Mettled.path()).env_clear().args(arguments).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// A cluster of server processes, which are killed on drop.
pub(crate) struct Cluster {
    binary: Binary,
    dir: PathBuf,
    members: Vec<Member>,
}

struct Member {
    name: String,
    client: SocketAddr,
    peer: SocketAddr,
    /// Whether the member joins an existing cluster instead of being an initial member.
    joined: bool,
    process: Option<Child>,
}

impl Cluster {
    /// Starts `size` members and waits until all of them serve.
    pub(crate) fn start(binary: Binary, size: usize) -> Cluster {
        Cluster::start_some(binary, size, size)
    }

    /// Starts the first `started` of `size` members and waits until they serve.
    pub(crate) fn start_some(binary: Binary, size: usize, started: usize) -> Cluster {
        let mut cluster = Cluster::declare(binary, size);
        for n in 0..started {
            cluster.start_member(n);
        }
        cluster.wait_until_serving();
        cluster
    }

    /// Starts a cluster restored from the snapshot `file`.
    pub(crate) fn restore(binary: Binary, size: usize, file: &str) -> Cluster {
        Cluster::restored_by(binary, binary, size, file, &[])
    }

    /// Like [`Cluster::restore`], but `tool` selects the restore command: etcdctl or `mettled`.
    pub(crate) fn restored_by(
        tool: Binary,
        binary: Binary,
        size: usize,
        file: &str,
        flags: &[&str],
    ) -> Cluster {
        let mut cluster = Cluster::declare(binary, size);
        for n in 0..size {
            cluster.restore_member(n, tool, file, flags);
            cluster.start_member(n);
        }
        cluster.wait_until_serving();
        cluster
    }

    /// Restores the data directory of member `n`, which must not be running.
    pub(crate) fn restore_member(&self, n: usize, tool: Binary, file: &str, flags: &[&str]) {
        let binary = match tool {
            Binary::Mettled | Binary::Earlier => self.binary.path(),
            Binary::Etcd => which("etcdctl").expect("the test declares this need"),
        };
        let mut restore = Command::new(binary);
        restore.env_clear().env("ETCDCTL_API", "3").args(["snapshot", "restore", file]);
        let restored = restore.args(flags).args(self.identity(n)).output().unwrap();
        assert!(restored.status.success(), "{restored:?}");
    }

    /// Allocates names, addresses and a directory for `size` members, without starting them.
    fn declare(binary: Binary, size: usize) -> Cluster {
        let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap().keep();
        let addrs = free_addrs(2 * size);
        let members = (0..size)
            .map(|n| Member {
                name: format!("m{}", n + 1),
                client: addrs[2 * n],
                peer: addrs[2 * n + 1],
                joined: false,
                process: None,
            })
            .collect();
        Cluster { binary, dir, members }
    }

    /// Returns the flags that identify member `n`, for both startup and restore.
    fn identity(&self, n: usize) -> Vec<String> {
        let initial: Vec<String> =
            self.members.iter().map(|m| format!("{}=http://{}", m.name, m.peer)).collect();
        let Member { name, peer, .. } = &self.members[n];
        vec![
            format!("--name={name}"),
            format!("--data-dir={}", self.path(name)),
            format!("--initial-advertise-peer-urls=http://{peer}"),
            format!("--initial-cluster={}", initial.join(",")),
            "--initial-cluster-token=conformance".to_owned(),
        ]
    }

    /// Returns the path of `name` in the cluster's temporary directory.
    pub(crate) fn path(&self, name: &str) -> String {
        self.dir.join(name).display().to_string()
    }

    /// Starts member `n`, which must not be running.
    pub(crate) fn start_member(&mut self, n: usize) {
        self.start_member_with(n, &[]);
    }

    /// Starts member `n` with extra flags.
    pub(crate) fn start_member_with(&mut self, n: usize, flags: &[&str]) {
        let identity = self.identity(n);
        let member = &mut self.members[n];
        assert!(member.process.is_none(), "{} is already running", member.name);
        let log = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.dir.join(format!("{}.log", member.name)))
            .unwrap();
        let client = format!("http://{}", member.client);
        let peer = format!("http://{}", member.peer);
        let state = if member.joined { "existing" } else { "new" };
        let process = Command::new(self.binary.path())
            .env_clear()
            .args(identity)
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-cluster-state", state])
            .args(flags)
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        member.process = Some(process);
    }

    /// Allocates a new member and returns its index and peer URL. Run `etcdctl member add` before starting it.
    pub(crate) fn declare_another(&mut self) -> (usize, String) {
        let [client, peer] = free_addrs(2)[..] else {
            unreachable!("two addresses were requested")
        };
        let n = self.members.len();
        let name = format!("m{}", n + 1);
        self.members.push(Member { name, client, peer, joined: true, process: None });
        (n, format!("http://{peer}"))
    }

    /// Exchanges the peer addresses in the flags of two members. Returns the new peer URL of `n`.
    pub(crate) fn swap_peer_addrs(&mut self, n: usize, other: usize) -> String {
        (self.members[n].peer, self.members[other].peer) =
            (self.members[other].peer, self.members[n].peer);
        self.peer_url(n)
    }

    pub(crate) fn peer_url(&self, n: usize) -> String {
        format!("http://{}", self.members[n].peer)
    }

    /// Waits until member `n` exits on its own, and returns its log output.
    pub(crate) fn wait_for_exit(&mut self, n: usize) -> String {
        self.exit_code(n);
        self.log(n)
    }

    /// Waits for member `n` to exit. Returns `None` if a signal killed it.
    pub(crate) fn exit_code(&mut self, n: usize) -> Option<i32> {
        let mut process = self.members[n].process.take().expect("the member is not running");
        wait_until(|| process.try_wait().unwrap().is_some()).expect("the member did not exit");
        process.wait().unwrap().code()
    }

    /// Returns the log output of member `n` so far, across all restarts.
    pub(crate) fn log(&self, n: usize) -> String {
        std::fs::read_to_string(self.dir.join(format!("{}.log", self.members[n].name))).unwrap()
    }

    /// Kills member `n` with SIGKILL.
    pub(crate) fn kill(&mut self, n: usize) {
        let mut process = self.members[n].process.take().expect("the member is not running");
        process.kill().unwrap();
        process.wait().unwrap();
    }

    /// Sends SIGTERM to member `n` and waits until it exits.
    pub(crate) fn stop(&mut self, n: usize) {
        self.signal(n, "-TERM");
        self.members[n].process.take().expect("the member is not running").wait().unwrap();
    }

    /// Sends a signal to member `n`. `signal` is an option of `kill`, such as `-STOP`.
    pub(crate) fn signal(&self, n: usize, signal: &str) {
        let pid =
            self.members[n].process.as_ref().expect("the member is not running").id().to_string();
        assert!(Command::new("kill").args([signal, &pid]).status().unwrap().success());
    }

    /// Sets the binary for members that are started from now on.
    pub(crate) fn set_binary(&mut self, binary: Binary) {
        self.binary = binary;
    }

    pub(crate) fn data_dir(&self, n: usize) -> PathBuf {
        self.dir.join(&self.members[n].name)
    }

    /// Deletes the data directory of a stopped member.
    pub(crate) fn wipe(&self, n: usize) {
        std::fs::remove_dir_all(self.data_dir(n)).unwrap();
    }

    /// Inverts 4096 bytes in the middle of the used part of a stopped member's `file`.
    pub(crate) fn damage(&self, n: usize, file: &str) {
        let path = self.data_dir(n).join(file);
        let mut bytes = std::fs::read(&path).unwrap();
        let end = bytes.iter().rposition(|byte| *byte != 0).unwrap();
        for byte in &mut bytes[end / 2..end / 2 + 4096] {
            *byte = !*byte;
        }
        std::fs::write(path, bytes).unwrap();
    }

    /// Returns the number of members.
    pub(crate) fn size(&self) -> usize {
        self.members.len()
    }

    /// Returns the client address of member `n`.
    pub(crate) fn client_addr(&self, n: usize) -> SocketAddr {
        self.members[n].client
    }

    /// Returns the `/metrics` response of member `n`.
    pub(crate) fn metrics(&self, n: usize) -> String {
        // With HTTP/1.1, etcd sends chunks, whose boundaries can split a line.
        request(self.members[n].client, "GET /metrics HTTP/1.0")
    }

    /// Waits until every running member serves a linearizable read.
    pub(crate) fn wait_until_serving(&self) {
        for n in (0..self.members.len()).filter(|n| self.members[*n].process.is_some()) {
            let endpoint = format!("endpoints={}", self.members[n].client);
            let mut last = String::new();
            wait_until(|| {
                last = self.etcdctl(&["--command-timeout=2s", &endpoint, "get", "x"], "");
                !last.contains("Error:")
            })
            .unwrap_or_else(|()| {
                panic!("timed out waiting for {} to serve: {last}", self.members[n].name)
            });
        }
    }

    /// Waits for a leader and returns its index.
    pub(crate) fn leader(&self) -> usize {
        let mut leader = None;
        wait_until(|| {
            leader = (0..self.members.len()).find(|&n| {
                let endpoint = format!("endpoints={}", self.members[n].client);
                let status = self.etcdctl(&[&endpoint, "endpoint", "status"], "");
                status.split(", ").nth(4) == Some("true")
            });
            leader.is_some()
        })
        .expect("timed out waiting for a leader");
        leader.expect("`wait_until` found a leader")
    }

    /// Runs etcdctl and returns its stdout, followed by the error and health lines from its stderr. Which stream
    /// reports endpoint health depends on the etcdctl version.
    ///
    /// An argument `flag=value` becomes `--flag=value`. Without `endpoints=`, etcdctl connects to the first member.
    pub(crate) fn etcdctl(&self, arguments: &[&str], stdin: &str) -> String {
        let mut child = self
            .etcdctl_command(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        child.stdin.take().expect("stdin is piped").write_all(stdin.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        let mut printed = String::from_utf8_lossy(&output.stdout).into_owned();
        let errors = String::from_utf8_lossy(&output.stderr);
        let is_meant = |line: &&str| line.starts_with("Error:") || line.contains(" is healthy: ");
        for line in errors.lines().filter(is_meant) {
            printed.push_str(line);
            printed.push('\n');
        }
        printed
    }

    /// Runs `etcdctl watch` until it has printed `lines` lines, and returns its output.
    pub(crate) fn watch(&self, arguments: &[&str], lines: usize) -> String {
        let output = self.dir.join("watch.out");
        let file = std::fs::File::create(&output).unwrap();
        let mut child = self
            .etcdctl_command(arguments)
            .stdin(Stdio::null())
            .stderr(file.try_clone().unwrap())
            .stdout(file)
            .spawn()
            .unwrap();
        let mut printed = String::new();
        // On a timeout, return the partial output so that the caller's comparison shows what is missing.
        let _ = wait_until(|| {
            printed = std::fs::read_to_string(&output).unwrap();
            printed.lines().count() >= lines
        });
        child.kill().unwrap();
        child.wait().unwrap();
        printed
    }

    fn etcdctl_command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(which("etcdctl").expect("the test declares this need"));
        command.env_clear().env("ETCDCTL_API", "3");
        if !arguments.iter().any(|argument| argument.starts_with("endpoints=")) {
            command.arg(format!("--endpoints={}", self.members[0].client));
        }
        for argument in arguments {
            if argument.contains('=') && !argument.starts_with("--") {
                command.arg(format!("--{argument}"));
            } else {
                command.arg(argument);
            }
        }
        command
    }

    /// Returns a gRPC channel to member `n`.
    pub(crate) fn channel(&self, n: usize, net: &Arc<dyn Net>, clock: &Arc<dyn Clock>) -> Channel {
        Channel::new(net.clone(), clock.clone(), self.members[n].client, Settings::client_api())
    }
}

/// Sends an HTTP/1.1 GET and returns the full response, including the headers.
pub(crate) fn get(addr: SocketAddr, path: &str) -> String {
    request(addr, &format!("GET {path} HTTP/1.1"))
}

fn request(addr: SocketAddr, line: &str) -> String {
    let mut connection = TcpStream::connect(addr).unwrap();
    let request = format!("{line}\r\nhost: m1\r\nconnection: close\r\n\r\n");
    connection.write_all(request.as_bytes()).unwrap();
    let mut page = String::new();
    connection.read_to_string(&mut page).unwrap();
    page
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for process in self.members.iter_mut().filter_map(|m| m.process.as_mut()) {
            let _ = process.kill();
            let _ = process.wait();
        }
        // Keep the files of a failed test for debugging.
        if !std::thread::panicking() {
            let _ = std::fs::remove_dir_all(&self.dir);
        }
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "real processes can only be polled on the real clock"
)]
/// Polls `done` until it returns true. Fails after [`WAIT_TIMEOUT`].
pub(crate) fn wait_until(mut done: impl FnMut() -> bool) -> Result<(), ()> {
    let end = Instant::now() + WAIT_TIMEOUT;
    while Instant::now() < end {
        if done() {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Err(())
}
