//! Tests three members in one process: leadership while a member cannot apply entries, and catch-up after downtime.

use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::maintenance_client::MaintenanceClient;
use mettle_api::etcdserverpb::{
    CompactionRequest, DefragmentRequest, MoveLeaderRequest, PutRequest, StatusRequest,
    StatusResponse,
};
use mettle_server::config::Config;
use mettle_server::node::Fatal;
use mettle_server::platform::{Clock, Net, Platform, real};
use mettle_server::server;
use mettle_server::transport::{Channel, Settings};
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tonic::Status;

use super::boot::temp_dir;
use super::mock_peer::config;
use super::ports::{free_addr, free_addrs};
use super::tasks::{FINE, FaultyDisk, STORE_HANGS};

/// Maximum number of polls for a condition, [`PAUSE`] apart.
pub(super) const ATTEMPTS: u32 = 400;
pub(super) const PAUSE: Duration = Duration::from_millis(50);

pub(super) struct Member {
    pub(super) client: SocketAddr,
    net: Arc<dyn Net>,
    pub(super) clock: Arc<dyn Clock>,
    mode: Arc<AtomicU8>,
    stop: oneshot::Sender<()>,
    pub(super) ended: JoinHandle<Result<(), Fatal>>,
}

impl Member {
    fn start(dir: &Path, config: Config) -> Member {
        let platform = real::platform(dir).unwrap();
        let Platform { net, clock, disk, .. } = platform.clone();
        let mode = Arc::new(AtomicU8::new(FINE));
        let platform =
            Platform { disk: Arc::new(FaultyDisk { disk, mode: mode.clone() }), ..platform };
        let (stop, stopped) = oneshot::channel::<()>();
        let client = config.listen_client[0];
        let ended = tokio::spawn(server::run(config, platform, async move {
            // Dropping the sender must not stop the member; only an explicit send does.
            if stopped.await.is_err() {
                std::future::pending::<()>().await;
            }
        }));
        Member { client, net, clock, mode, stop, ended }
    }

    pub(super) fn channel(&self) -> Channel {
        Channel::new(self.net.clone(), self.clock.clone(), self.client, Settings::client_api())
    }

    async fn status(&self) -> Option<StatusResponse> {
        let mut maintenance = MaintenanceClient::new(self.channel());
        Some(maintenance.status(StatusRequest {}).await.ok()?.into_inner())
    }

    async fn leads(&self) -> bool {
        let status = self.status().await.unwrap_or_default();
        status.leader != 0 && status.header.is_some_and(|header| header.member_id == status.leader)
    }

    async fn put(&self) -> Result<(), Status> {
        let put = PutRequest { key: "a".into(), ..PutRequest::default() };
        KvClient::new(self.channel()).put(put).await.map(drop)
    }

    /// Waits until a put through this member succeeds.
    pub(super) async fn serves(&self) {
        for _ in 0..ATTEMPTS {
            assert!(!self.ended.is_finished(), "the member at {} exited unexpectedly", self.client);
            if self.put().await.is_ok() {
                return;
            }
            self.clock.sleep(PAUSE).await;
        }
        panic!("the member at {} accepted no put", self.client);
    }
}

/// Returns the data directory and configuration of each of three members.
pub(super) fn declare(name: &str) -> Vec<(PathBuf, Config)> {
    let dir = temp_dir(name);
    let peers = free_addrs(3);
    let member = |n: usize| {
        let config = config(n, &peers, free_addr());
        // Truncate the log early, unless a follower still needs the entries.
        let config = Config { snapshot_count: 10, snapshot_catchup_entries: 5, ..config };
        (dir.join(n.to_string()), config)
    };
    (0..3).map(member).collect()
}

pub(super) fn start(declared: Vec<(PathBuf, Config)>) -> Vec<Member> {
    declared.into_iter().map(|(dir, config)| Member::start(&dir, config)).collect()
}

/// Waits for a leader other than `before`, and returns its index.
async fn leader(members: &[Member], before: Option<usize>) -> usize {
    for _ in 0..ATTEMPTS {
        for (n, member) in members.iter().enumerate() {
            if Some(n) != before && member.leads().await {
                return n;
            }
        }
        members[0].clock.sleep(PAUSE).await;
    }
    panic!("timed out waiting for a leader other than {before:?}");
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_leader_transfers_leadership_before_defragmenting_redb() {
    let mut declared = declare("trio-defragments");
    for (_, config) in &mut declared {
        config.limits.store.is_redb = true;
    }
    let members = start(declared);
    let first = leader(&members, None).await;
    members[first].serves().await;
    let mut maintenance = MaintenanceClient::new(members[first].channel());
    maintenance.defragment(DefragmentRequest {}).await.unwrap();
    let second = leader(&members, Some(first)).await;
    members[second].put().await.unwrap();
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_leader_stays_and_takes_puts_while_its_segments_shrink() {
    let members = start(declare("trio-shrinks"));
    let member = &members[leader(&members, None).await];
    member.serves().await;
    let (mut kv, mut revision) = (KvClient::new(member.channel()), 0);
    for _ in 0..20 {
        let put =
            PutRequest { key: "b".into(), value: vec![7; 50_000].into(), ..PutRequest::default() };
        revision = kv.put(put).await.unwrap().into_inner().header.unwrap().revision;
    }
    let before = member.status().await.unwrap();
    kv.compact(CompactionRequest { revision, physical: false }).await.unwrap();
    let mut maintenance = MaintenanceClient::new(member.channel());
    let puts = async {
        loop {
            member.put().await?;
        }
    };
    tokio::select! {
        biased;
        Err::<(), Status>(status) = puts => panic!("a put failed during defragmentation: {status}"),
        done = maintenance.defragment(DefragmentRequest {}) => assert!(done.is_ok(), "{done:?}"),
    }
    member.put().await.unwrap();
    let after = member.status().await.unwrap();
    assert_eq!((after.leader, after.raft_term), (before.leader, before.raft_term));
    assert!(
        after.db_size < before.db_size / 2,
        "database size went from {} to {}",
        before.db_size,
        after.db_size
    );
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_leader_whose_store_hangs_transfers_leadership() {
    let members = start(declare("trio-hangs"));
    let first = leader(&members, None).await;
    members[first].serves().await;
    members[first].mode.store(STORE_HANGS, Ordering::Relaxed);
    members[(first + 1) % 3].put().await.expect("the leader's WAL must still commit entries");
    let second = leader(&members, Some(first)).await;
    members[second].put().await.unwrap();
}

/// Leadership changes during the outage, so the new leader does not know the match index of the member that is down.
#[test(slow)]
#[tokio::main(flavor = "current_thread")]
async fn a_restarted_member_catches_up_from_the_log() {
    let mut declared = declare("trio-away");
    let (dir, config) = declared.pop().unwrap();
    let members = start(declared);
    // Use a separate runtime: dropping it ends the member's tasks, which releases its directory lock and ports.
    let runtime = Runtime::new().unwrap();
    let away = {
        let _entered = runtime.enter();
        Member::start(&dir, config.clone())
    };
    away.serves().await;
    away.stop.send(()).unwrap();
    let ended = away.ended.await;
    tokio::task::spawn_blocking(|| drop(runtime)).await.unwrap();
    ended.unwrap().unwrap();
    let clock = &members[0].clock;
    // Let the other members notice that it is down.
    clock.sleep(3 * config.election_timeout).await;
    let first = leader(&members, None).await;
    for _ in 0..100 {
        members[first].put().await.unwrap();
    }
    let transferee = members[1 - first].status().await.unwrap().header.unwrap().member_id;
    let mut maintenance = MaintenanceClient::new(members[first].channel());
    maintenance.move_leader(MoveLeaderRequest { target_id: transferee }).await.unwrap();
    for _ in 0..100 {
        members[1 - first].put().await.unwrap();
    }
    let last = members[1 - first].status().await.unwrap().raft_index;
    let state_file = || std::fs::metadata(dir.join("state.redb")).unwrap().ino();
    let before = state_file();
    let back = Member::start(&dir, config);
    for _ in 0..ATTEMPTS {
        if back.status().await.is_some_and(|status| status.raft_applied_index >= last) {
            assert_eq!(state_file(), before, "a snapshot replaced the state file");
            return;
        }
        clock.sleep(PAUSE).await;
    }
    panic!("the restarted member did not catch up");
}
