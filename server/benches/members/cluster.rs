//! A cluster of real processes on loopback. Dropping it kills the members and deletes their data.

use std::fs::File;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::cluster_client::ClusterClient;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_server::platform::{Platform, real};
use mettle_server::transport::{Channel, Settings};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::sleep;
use tonic::metadata::AsciiMetadataValue;

use super::calls::{self, expect_ok, within};
use super::data;
use super::ports::free_addr;
use super::process::Process;

/// Timeout for a member to start serving, to exit, or to catch up.
const MEMBER_TIMEOUT: Duration = Duration::from_mins(10);
/// Time for a member to flush recent writes to its state file.
const SETTLE_TIME: Duration = Duration::from_secs(5);

/// The binary, extra flags and working directory for a cluster's members.
#[derive(Clone)]
pub(crate) struct Setup {
    /// Path of the `mettled` or `etcd` binary.
    pub(crate) server: PathBuf,
    pub(crate) flags: Vec<String>,
    pub(crate) dir: PathBuf,
}

pub(crate) struct Cluster {
    setup: Setup,
    name: String,
    /// Parent of the members' data directories.
    dir: PathBuf,
    platform: Platform,
    members: Vec<Member>,
    /// Number of initial members. Members from this index on join an existing cluster.
    initial_size: usize,
    arbiter: Option<usize>,
    /// The token for puts and ranges, if authentication is enabled.
    pub(crate) token: Option<AsciiMetadataValue>,
}

struct Member {
    client: SocketAddr,
    peer: SocketAddr,
    log: PathBuf,
    child: Option<Child>,
}

impl Cluster {
    /// Starts `size` members and waits until all of them serve.
    pub(crate) async fn start(setup: &Setup, name: &str, size: usize) -> Cluster {
        Cluster::start_data_members(setup, name, size, size).await
    }

    /// Starts two data members and an arbiter, which is the last member.
    pub(crate) async fn start_with_arbiter(setup: &Setup, name: &str) -> Cluster {
        Cluster::start_data_members(setup, name, 3, 2).await
    }

    async fn start_data_members(setup: &Setup, name: &str, size: usize, data: usize) -> Cluster {
        let dir = setup.dir.join(format!("{name}-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let platform = real::platform(&dir.join("client")).unwrap();
        let (setup, name) = (setup.clone(), name.to_owned());
        let mut cluster = Cluster {
            setup,
            name,
            dir,
            platform,
            members: vec![],
            initial_size: size,
            arbiter: (data < size).then_some(data),
            token: None,
        };
        cluster.declare(size);
        for n in 0..size {
            cluster.start_member(n);
        }
        for n in 0..data {
            cluster.wait_until_serving(n).await;
        }
        cluster
    }

    /// Allocates addresses and an empty log file for `count` more members.
    fn declare(&mut self, count: usize) {
        for _ in 0..count {
            let (client, peer) = (free_addr(), free_addr());
            let log = self.setup.dir.join(format!("{}-m{}.log", self.name, self.members.len()));
            std::fs::write(&log, "").unwrap();
            self.members.push(Member { client, peer, log, child: None });
        }
    }

    /// Adds a learner through the first member, without starting it. Returns the learner's index.
    pub(crate) async fn add_learner(&mut self) -> usize {
        let n = self.members.len();
        self.declare(1);
        let peer_urls = vec![format!("http://{}", self.members[n].peer)];
        let mut client = ClusterClient::new(self.channel(0));
        let request = pb::MemberAddRequest { peer_urls, is_learner: true };
        assert_eq!(
            expect_ok(client.member_add(request)).await.members.len(),
            n + 1,
            "member count"
        );
        n
    }

    /// Returns the flags that identify member `n`, for both startup and restore.
    pub(crate) fn identity(&self, n: usize) -> [String; 4] {
        let all = self.members.iter().enumerate();
        let initial: Vec<String> = all.map(|(n, m)| format!("m{n}=http://{}", m.peer)).collect();
        [
            format!("--name=m{n}"),
            format!("--data-dir={}", self.data_dir(n).display()),
            format!("--initial-advertise-peer-urls=http://{}", self.members[n].peer),
            format!("--initial-cluster={}", initial.join(",")),
        ]
    }

    /// Starts member `n`, which must not be running.
    pub(crate) fn start_member(&mut self, n: usize) {
        let Member { client, peer, log, .. } = &self.members[n];
        let log = File::options().append(true).open(log).unwrap();
        let state = if n < self.initial_size { "new" } else { "existing" };
        let child = Command::new(&self.setup.server)
            .env_clear()
            .args(self.identity(n))
            .arg(format!("--listen-client-urls=http://{client}"))
            .arg(format!("--advertise-client-urls=http://{client}"))
            .arg(format!("--listen-peer-urls=http://{peer}"))
            .arg(format!("--initial-cluster-state={state}"))
            .args((self.arbiter == Some(n)).then_some("--arbiter"))
            .args(&self.setup.flags)
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .expect("cannot start the server binary");
        self.members[n].child = Some(child);
    }

    pub(crate) fn signal(&self, n: usize, signal: Signal) {
        kill_process(Pid::from_child(self.child(n)), signal).unwrap();
    }

    /// Sends `signal` to member `n` and waits until it has exited.
    pub(crate) async fn end(&mut self, n: usize, signal: Signal) {
        self.signal(n, signal);
        let began = Instant::now();
        while self.is_running(n) {
            assert!(began.elapsed() < MEMBER_TIMEOUT, "timed out waiting for m{n} to exit");
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Restarts member `n`. Returns the time from process start to the first successful linearizable read.
    pub(crate) async fn restart(&mut self, n: usize, signal: Signal) -> Duration {
        self.end(n, signal).await;
        let began = Instant::now();
        self.start_member(n);
        self.wait_until_serving(n).await;
        began.elapsed()
    }

    pub(crate) async fn wait_until_serving(&mut self, n: usize) {
        let began = Instant::now();
        let mut kv = KvClient::new(self.channel(n));
        let read = pb::RangeRequest { key: data::key(0), ..Default::default() };
        while let Err(why) = within(Duration::from_secs(1), kv.range(read.clone())).await {
            self.must_run(n);
            assert!(began.elapsed() < MEMBER_TIMEOUT, "timed out waiting for m{n} to serve: {why}");
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Waits until the applied index of member `n` is within `slack` entries of the leader's. Returns the time taken,
    /// or `None` after ten minutes.
    pub(crate) async fn catch_up(
        &mut self,
        n: usize,
        leader: usize,
        slack: u64,
    ) -> Option<Duration> {
        let began = Instant::now();
        let (behind, ahead) = (self.channel(n), self.channel(leader));
        while began.elapsed() < MEMBER_TIMEOUT {
            self.must_run(n);
            self.must_run(leader);
            if let Ok(own) = calls::status(behind.clone()).await
                && let Ok(goal) = calls::status(ahead.clone()).await
                && own.raft_applied_index + slack >= goal.raft_applied_index
            {
                return Some(began.elapsed());
            }
            sleep(Duration::from_millis(100)).await;
        }
        None
    }

    pub(crate) async fn leader(&self) -> usize {
        // `Status` would need credentials in a cluster with authentication.
        if self.members.len() == 1 {
            return 0;
        }
        for n in 0..self.members.len() {
            let status = calls::status(self.channel(n)).await.unwrap();
            if status.leader == status.header.unwrap().member_id {
                return n;
            }
        }
        panic!("the cluster has no leader");
    }

    /// Counts the snapshot transfers in the members' logs, including failed ones.
    pub(crate) async fn snapshots_sent(&self) -> usize {
        // The sender logs a transfer only after the receiver has responded.
        sleep(Duration::from_secs(1)).await;
        let logs = self.members.iter().map(|m| std::fs::read_to_string(&m.log).unwrap());
        logs.map(|log| log.matches("snapshot sent").count()).sum()
    }

    /// Returns the first member's resident memory in bytes, after an idle period.
    pub(crate) async fn idle_memory(&self) -> u64 {
        sleep(SETTLE_TIME).await;
        self.process(0).memory()
    }

    /// Returns a new connection to member `n`. It runs on the runtime that uses it first.
    pub(crate) fn channel(&self, n: usize) -> Channel {
        self.channel_to(self.members[n].client)
    }

    pub(crate) fn channel_to(&self, addr: SocketAddr) -> Channel {
        let (net, clock) = (self.platform.net.clone(), self.platform.clock.clone());
        Channel::new(net, clock, addr, Settings::client_api())
    }

    pub(crate) fn client_addr(&self, n: usize) -> SocketAddr {
        self.members[n].client
    }

    /// Returns the CPU time of all members combined.
    pub(crate) fn cpu(&self) -> Duration {
        (0..self.members.len()).map(|n| self.process(n).cpu()).sum()
    }

    /// Returns the bytes that all members combined have written to disk.
    pub(crate) fn written(&self) -> u64 {
        (0..self.members.len()).map(|n| self.process(n).written()).sum()
    }

    pub(crate) fn process(&self, n: usize) -> Process {
        Process::new(self.child(n).id())
    }

    pub(crate) fn data_dir(&self, n: usize) -> PathBuf {
        self.dir.join(format!("m{n}"))
    }

    fn child(&self, n: usize) -> &Child {
        self.members[n].child.as_ref().expect("the member is not running")
    }

    fn must_run(&mut self, n: usize) {
        assert!(self.is_running(n), "m{n} exited unexpectedly: see its log file");
    }

    /// Returns whether member `n` is running. Drops the handle of an exited process, because its pid may be reused.
    fn is_running(&mut self, n: usize) -> bool {
        let child = &mut self.members[n].child;
        let _ended = child.take_if(|child| child.try_wait().unwrap().is_some());
        child.is_some()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for child in self.members.iter_mut().filter_map(|m| m.child.as_mut()) {
            let _ = child.kill();
            let _ = child.wait();
        }
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}
