//! Real server processes on loopback, and etcdctl against them.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use mettle_server::platform::{Clock, Net};
use mettle_server::transport::{Channel, Settings};
use mettle_testing::Need;
pub(crate) use mettle_testing::needs::on_path;

use crate::ports::free_addrs;

/// How long a cluster may take to serve, and a watch to say what it is asked for.
const PATIENCE: Duration = Duration::from_secs(20);

/// The variable of the environment that has the path of an earlier `mettled`.
const EARLIER: &str = "METTLE_EARLIER";

/// Which server to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Program {
    /// Ours.
    Mettled,
    /// An earlier build of ours, which [`EARLIER`] names.
    Earlier,
    /// The real one.
    Etcd,
}

impl Program {
    fn path(self) -> PathBuf {
        match self {
            Program::Mettled => env!("CARGO_BIN_EXE_mettled").into(),
            Program::Earlier => {
                std::env::var_os(EARLIER).expect("the test declares this need").into()
            }
            Program::Etcd => on_path("etcd").expect("the test declares this need"),
        }
    }
}

/// A `mettled` of an earlier commit.
pub(crate) const EARLIER_BUILD: Need = Need {
    what: "the path of an earlier mettled in METTLE_EARLIER",
    is_met: || std::env::var_os(EARLIER).is_some(),
    is_installed_by_ci: false,
};

/// Runs a command of `mettled` that ends by itself; answers what it said.
pub(crate) fn mettled(words: &[&str]) -> String {
    let output = Command::new(Program::Mettled.path()).env_clear().args(words).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// A cluster that dies with its value.
pub(crate) struct Cluster {
    program: Program,
    dir: PathBuf,
    members: Vec<Member>,
}

struct Member {
    name: String,
    client: SocketAddr,
    peer: SocketAddr,
    /// Whether it came to a cluster that ran already.
    joined: bool,
    process: Option<Child>,
}

impl Cluster {
    /// Starts `size` members and waits until all of them serve.
    pub(crate) fn start(program: Program, size: usize) -> Cluster {
        Cluster::start_some(program, size, size)
    }

    /// Starts the first `started` of `size` members and waits until they serve.
    pub(crate) fn start_some(program: Program, size: usize, started: usize) -> Cluster {
        let mut cluster = Cluster::declare(program, size);
        for n in 0..started {
            cluster.start_member(n);
        }
        cluster.wait_until_serving();
        cluster
    }

    /// Begins a cluster with a snapshot that etcdctl saved.
    pub(crate) fn restore(program: Program, size: usize, file: &str) -> Cluster {
        Cluster::restored_by(program, program, size, file, &[])
    }

    /// The same, with the directories that the tool of a perhaps other server has made.
    pub(crate) fn restored_by(
        tool: Program,
        program: Program,
        size: usize,
        file: &str,
        flags: &[&str],
    ) -> Cluster {
        let mut cluster = Cluster::declare(program, size);
        for n in 0..size {
            cluster.restore_member(n, tool, file, flags);
            cluster.start_member(n);
        }
        cluster.wait_until_serving();
        cluster
    }

    /// Makes the directory of a member that has not started yet.
    pub(crate) fn restore_member(&self, n: usize, tool: Program, file: &str, flags: &[&str]) {
        let program = match tool {
            Program::Mettled | Program::Earlier => self.program.path(),
            Program::Etcd => on_path("etcdctl").expect("the test declares this need"),
        };
        let mut restore = Command::new(program);
        restore.env_clear().env("ETCDCTL_API", "3").args(["snapshot", "restore", file]);
        let restored = restore.args(flags).args(self.identity(n)).output().unwrap();
        assert!(restored.status.success(), "{restored:?}");
    }

    /// A cluster of which no member runs.
    fn declare(program: Program, size: usize) -> Cluster {
        static STARTED: AtomicU32 = AtomicU32::new(0);
        let number = STARTED.fetch_add(1, Ordering::Relaxed);
        let name = format!("{program:?}-{}-{number}", std::process::id());
        let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        std::fs::create_dir_all(&dir).unwrap();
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
        Cluster { program, dir, members }
    }

    /// The flags that say who a member is.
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

    /// Where a file of the cluster lies.
    pub(crate) fn path(&self, name: &str) -> String {
        self.dir.join(name).display().to_string()
    }

    /// Starts a member that does not run.
    pub(crate) fn start_member(&mut self, n: usize) {
        self.start_member_with(n, &[]);
    }

    /// The same, with more flags.
    pub(crate) fn start_member_with(&mut self, n: usize, flags: &[&str]) {
        let identity = self.identity(n);
        let member = &mut self.members[n];
        assert!(member.process.is_none(), "{} runs", member.name);
        let log = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.dir.join(format!("{}.log", member.name)))
            .unwrap();
        let client = format!("http://{}", member.client);
        let peer = format!("http://{}", member.peer);
        let state = if member.joined { "existing" } else { "new" };
        let process = Command::new(self.program.path())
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

    /// A member that is to join: `etcdctl member add` it, then start it. Answers its number and its peer URL.
    pub(crate) fn declare_another(&mut self) -> (usize, String) {
        let [client, peer] = free_addrs(2)[..] else { unreachable!("two were asked for") };
        let n = self.members.len();
        let name = format!("m{}", n + 1);
        self.members.push(Member { name, client, peer, joined: true, process: None });
        (n, format!("http://{peer}"))
    }

    /// Waits until a member has ended by itself; answers what it said.
    pub(crate) fn last_words(&mut self, n: usize) -> String {
        let mut process = self.members[n].process.take().expect("it runs");
        wait_until(|| process.try_wait().unwrap().is_some()).expect("it ends by itself");
        self.log(n)
    }

    /// What a member has logged so far, in all its lives.
    pub(crate) fn log(&self, n: usize) -> String {
        std::fs::read_to_string(self.dir.join(format!("{}.log", self.members[n].name))).unwrap()
    }

    /// Kills a member as `kill -9` does.
    pub(crate) fn kill(&mut self, n: usize) {
        let mut process = self.members[n].process.take().expect("it runs");
        process.kill().unwrap();
        process.wait().unwrap();
    }

    /// Asks a member to stop, and waits until it has.
    pub(crate) fn stop(&mut self, n: usize) {
        self.signal(n, "-TERM");
        self.members[n].process.take().expect("it runs").wait().unwrap();
    }

    /// Sends a member a signal, named as `kill` wants it.
    pub(crate) fn signal(&self, n: usize, signal: &str) {
        let pid = self.members[n].process.as_ref().expect("it runs").id().to_string();
        assert!(Command::new("kill").args([signal, &pid]).status().unwrap().success());
    }

    /// Members that are started from now on run another program.
    pub(crate) fn becomes(&mut self, program: Program) {
        self.program = program;
    }

    pub(crate) fn data_dir(&self, n: usize) -> PathBuf {
        self.dir.join(&self.members[n].name)
    }

    /// Takes a killed member's disk away.
    pub(crate) fn wipe(&self, n: usize) {
        std::fs::remove_dir_all(self.data_dir(n)).unwrap();
    }

    /// Flips every bit in the middle of what a file of a killed member holds.
    pub(crate) fn damage(&self, n: usize, file: &str) {
        let path = self.data_dir(n).join(file);
        let mut bytes = std::fs::read(&path).unwrap();
        let end = bytes.iter().rposition(|byte| *byte != 0).unwrap();
        for byte in &mut bytes[end / 2..end / 2 + 4096] {
            *byte = !*byte;
        }
        std::fs::write(path, bytes).unwrap();
    }

    /// How many members there are.
    pub(crate) fn size(&self) -> usize {
        self.members.len()
    }

    /// Where clients reach a member.
    pub(crate) fn client_addr(&self, n: usize) -> SocketAddr {
        self.members[n].client
    }

    /// What a member tells at `/metrics`.
    pub(crate) fn metrics(&self, n: usize) -> String {
        get(self.members[n].client, "/metrics")
    }

    /// Waits until every member that runs answers a linearizable read.
    pub(crate) fn wait_until_serving(&self) {
        for n in (0..self.members.len()).filter(|n| self.members[*n].process.is_some()) {
            let endpoint = format!("endpoints={}", self.members[n].client);
            let mut last = String::new();
            wait_until(|| {
                last = self.etcdctl(&["--command-timeout=2s", &endpoint, "get", "x"], "");
                !last.contains("Error:")
            })
            .unwrap_or_else(|()| panic!("{} does not serve: {last}", self.members[n].name));
        }
    }

    /// The member that leads.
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
        .expect("somebody leads");
        leader.expect("it was found")
    }

    /// Runs etcdctl and returns what it printed: its output, and of its errors the last word. Which of both says that
    /// an endpoint is healthy depends on its version.
    ///
    /// A word `flag=value` is a flag; the first member answers unless there is one `endpoints=`.
    pub(crate) fn etcdctl(&self, words: &[&str], stdin: &str) -> String {
        let mut child = self
            .etcdctl_command(words)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        child.stdin.take().expect("piped").write_all(stdin.as_bytes()).unwrap();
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

    /// Runs `etcdctl watch` until it has printed so many lines.
    pub(crate) fn watch(&self, words: &[&str], lines: usize) -> String {
        let output = self.dir.join("watch.out");
        let file = std::fs::File::create(&output).unwrap();
        let mut child = self
            .etcdctl_command(words)
            .stdin(Stdio::null())
            .stderr(file.try_clone().unwrap())
            .stdout(file)
            .spawn()
            .unwrap();
        let mut printed = String::new();
        // Fewer lines than expected are the caller's to complain of.
        let _ = wait_until(|| {
            printed = std::fs::read_to_string(&output).unwrap();
            printed.lines().count() >= lines
        });
        child.kill().unwrap();
        child.wait().unwrap();
        printed
    }

    fn etcdctl_command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(on_path("etcdctl").expect("the test declares this need"));
        command.env_clear().env("ETCDCTL_API", "3");
        if !words.iter().any(|word| word.starts_with("endpoints=")) {
            command.arg(format!("--endpoints={}", self.members[0].client));
        }
        for word in words {
            if word.contains('=') && !word.starts_with("--") {
                command.arg(format!("--{word}"));
            } else {
                command.arg(word);
            }
        }
        command
    }

    /// A channel to a member.
    pub(crate) fn channel(&self, n: usize, net: &Arc<dyn Net>, clock: &Arc<dyn Clock>) -> Channel {
        Channel::new(net.clone(), clock.clone(), self.members[n].client, Settings::client_api())
    }
}

/// The whole answer to a GET of HTTP/1.1, with its head.
pub(crate) fn get(addr: SocketAddr, path: &str) -> String {
    let mut connection = TcpStream::connect(addr).unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nhost: m1\r\nconnection: close\r\n\r\n");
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
        // What a failed test leaves behind is worth a look.
        if !std::thread::panicking() {
            let _ = std::fs::remove_dir_all(&self.dir);
        }
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "real processes take real time, and there is nothing to wait on but their answers"
)]
/// Waits until something is so, for a while.
pub(crate) fn wait_until(mut done: impl FnMut() -> bool) -> Result<(), ()> {
    let end = Instant::now() + PATIENCE;
    while Instant::now() < end {
        if done() {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Err(())
}
