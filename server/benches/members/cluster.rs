//! Members on loopback, whose processes and data go with their cluster.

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

use super::calls::{self, answer, within};
use super::data;
use super::ports::free_addr;
use super::process::Process;

/// How long a member may take to serve, to end, or to catch up.
const PATIENCE: Duration = Duration::from_mins(10);
/// What was written is in the state's file after so long.
const AT_REST_AFTER: Duration = Duration::from_secs(5);

/// How members are started.
#[derive(Clone)]
pub(crate) struct Setup {
    /// The program `mettled`, or `etcd`.
    pub(crate) server: PathBuf,
    pub(crate) flags: Vec<String>,
    pub(crate) dir: PathBuf,
}

pub(crate) struct Cluster {
    setup: Setup,
    name: String,
    /// Holds the data directories.
    dir: PathBuf,
    platform: Platform,
    members: Vec<Member>,
    /// Members from this number on came to a cluster that ran already.
    founders: usize,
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
        let dir = setup.dir.join(format!("{name}-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let platform = real::platform(&dir.join("client")).unwrap();
        let (setup, name) = (setup.clone(), name.to_owned());
        let mut cluster = Cluster { setup, name, dir, platform, members: vec![], founders: size };
        cluster.declare(size);
        for n in 0..size {
            cluster.start_member(n);
        }
        for n in 0..size {
            cluster.wait_until_serving(n).await;
        }
        cluster
    }

    /// Gives more members their addresses and an empty log.
    fn declare(&mut self, count: usize) {
        for _ in 0..count {
            let (client, peer) = (free_addr(), free_addr());
            let log = self.setup.dir.join(format!("{}-m{}.log", self.name, self.members.len()));
            std::fs::write(&log, "").unwrap();
            self.members.push(Member { client, peer, log, child: None });
        }
    }

    /// Tells the first member of a learner, which does not run yet; answers the number of the learner.
    pub(crate) async fn add_learner(&mut self) -> usize {
        let n = self.members.len();
        self.declare(1);
        let peer_urls = vec![format!("http://{}", self.members[n].peer)];
        let mut client = ClusterClient::new(self.channel(0));
        let request = pb::MemberAddRequest { peer_urls, is_learner: true };
        assert_eq!(answer(client.member_add(request)).await.members.len(), n + 1, "members");
        n
    }

    /// The flags that say who a member is.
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

    /// Starts a member that does not run.
    pub(crate) fn start_member(&mut self, n: usize) {
        let Member { client, peer, log, .. } = &self.members[n];
        let log = File::options().append(true).open(log).unwrap();
        let state = if n < self.founders { "new" } else { "existing" };
        let child = Command::new(&self.setup.server)
            .env_clear()
            .args(self.identity(n))
            .arg(format!("--listen-client-urls=http://{client}"))
            .arg(format!("--advertise-client-urls=http://{client}"))
            .arg(format!("--listen-peer-urls=http://{peer}"))
            .arg(format!("--initial-cluster-state={state}"))
            .args(&self.setup.flags)
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .expect("the server can be started");
        self.members[n].child = Some(child);
    }

    pub(crate) fn signal(&self, n: usize, signal: Signal) {
        kill_process(Pid::from_child(self.child(n)), signal).unwrap();
    }

    /// Ends a member by a signal, and waits until it is gone.
    pub(crate) async fn end(&mut self, n: usize, signal: Signal) {
        self.signal(n, signal);
        let began = Instant::now();
        while self.is_running(n) {
            assert!(began.elapsed() < PATIENCE, "m{n} does not end");
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Ends a member and starts it again; answers the time from its start to the first linearizable read.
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
            assert!(began.elapsed() < PATIENCE, "m{n} does not serve: {why}");
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Waits until a member has applied all but `slack` of the entries that the leader has applied. Answers how
    /// long that took, or nothing after ten minutes.
    pub(crate) async fn catch_up(
        &mut self,
        n: usize,
        leader: usize,
        slack: u64,
    ) -> Option<Duration> {
        let began = Instant::now();
        let (behind, ahead) = (self.channel(n), self.channel(leader));
        while began.elapsed() < PATIENCE {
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
        for n in 0..self.members.len() {
            let status = calls::status(self.channel(n)).await.unwrap();
            if status.leader == status.header.unwrap().member_id {
                return n;
            }
        }
        panic!("nobody leads");
    }

    /// How many snapshots the members have sent, whole or in part, by their logs.
    pub(crate) async fn snapshots_sent(&self) -> usize {
        // The sender writes its line after the receiver has answered.
        sleep(Duration::from_secs(1)).await;
        let logs = self.members.iter().map(|m| std::fs::read_to_string(&m.log).unwrap());
        logs.map(|log| log.matches("snapshot sent").count()).sum()
    }

    /// The memory of the first member, after it was left alone for a while.
    pub(crate) async fn memory_at_rest(&self) -> u64 {
        sleep(AT_REST_AFTER).await;
        self.process(0).memory()
    }

    /// A connection of its own, which belongs to the thread that uses it first.
    pub(crate) fn channel(&self, n: usize) -> Channel {
        let (net, clock) = (self.platform.net.clone(), self.platform.clock.clone());
        Channel::new(net, clock, self.members[n].client, Settings::client_api())
    }

    pub(crate) fn client_addr(&self, n: usize) -> SocketAddr {
        self.members[n].client
    }

    /// Processor time of all members together.
    pub(crate) fn cpu(&self) -> Duration {
        (0..self.members.len()).map(|n| self.process(n).cpu()).sum()
    }

    pub(crate) fn process(&self, n: usize) -> Process {
        Process::new(self.child(n).id())
    }

    pub(crate) fn data_dir(&self, n: usize) -> PathBuf {
        self.dir.join(format!("m{n}"))
    }

    fn child(&self, n: usize) -> &Child {
        self.members[n].child.as_ref().expect("the member runs")
    }

    fn must_run(&mut self, n: usize) {
        assert!(self.is_running(n), "m{n} has ended: see its log");
    }

    /// Forgets a process that has ended, since another may be given its number.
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
