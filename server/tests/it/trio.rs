//! Three members in one process: who leads while one of them applies nothing, and how one comes back.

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

use super::boot::folder;
use super::ports::{free_addr, free_addrs};
use super::strangers::config;
use super::tasks::{FINE, STORE_HANGS, Trap};

/// Attempts, each after a pause, until something is so.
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
        let platform = Platform { disk: Arc::new(Trap { disk, mode: mode.clone() }), ..platform };
        let (stop, stopped) = oneshot::channel::<()>();
        let client = config.listen_client[0];
        let ended = tokio::spawn(server::run(config, platform, async move {
            // A test that is over stops nobody.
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

    /// Waits until the member has taken a put.
    pub(super) async fn serves(&self) {
        for _ in 0..ATTEMPTS {
            assert!(!self.ended.is_finished(), "the member at {} has ended", self.client);
            if self.put().await.is_ok() {
                return;
            }
            self.clock.sleep(PAUSE).await;
        }
        panic!("the member at {} takes no put", self.client);
    }
}

/// Directory and configuration of each member.
pub(super) fn declare(name: &str) -> Vec<(PathBuf, Config)> {
    let dir = folder(name);
    let peers = free_addrs(3);
    let member = |n: usize| {
        let config = config(n, &peers, free_addr());
        // A log that nobody needs is short.
        let config = Config { snapshot_count: 10, snapshot_catchup_entries: 5, ..config };
        (dir.join(n.to_string()), config)
    };
    (0..3).map(member).collect()
}

pub(super) fn start(declared: Vec<(PathBuf, Config)>) -> Vec<Member> {
    declared.into_iter().map(|(dir, config)| Member::start(&dir, config)).collect()
}

/// The place of the member that leads, if that is another one than `before`.
async fn leader(members: &[Member], before: Option<usize>) -> usize {
    for _ in 0..ATTEMPTS {
        for (n, member) in members.iter().enumerate() {
            if Some(n) != before && member.leads().await {
                return n;
            }
        }
        members[0].clock.sleep(PAUSE).await;
    }
    panic!("nobody leads but {before:?}");
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_leader_hands_over_before_its_state_is_written_anew() {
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
        Err::<(), Status>(status) = puts => panic!("a put has failed: {status}"),
        done = maintenance.defragment(DefragmentRequest {}) => assert!(done.is_ok(), "{done:?}"),
    }
    member.put().await.unwrap();
    let after = member.status().await.unwrap();
    assert_eq!((after.leader, after.raft_term), (before.leader, before.raft_term));
    assert!(after.db_size < before.db_size / 2, "{} of {}", after.db_size, before.db_size);
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_leader_whose_state_hangs_hands_over() {
    let members = start(declare("trio-hangs"));
    let first = leader(&members, None).await;
    members[first].serves().await;
    members[first].mode.store(STORE_HANGS, Ordering::Relaxed);
    members[(first + 1) % 3].put().await.expect("its log goes on");
    let second = leader(&members, Some(first)).await;
    members[second].put().await.unwrap();
}

/// The members that stay have another leader meanwhile, who has never heard where the one stands that is away.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_that_was_away_comes_back_by_the_log() {
    let mut declared = declare("trio-away");
    let (dir, config) = declared.pop().unwrap();
    let members = start(declared);
    // Its tasks end with their runtime, and let go of its directory and its ports.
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
    // The others notice that it is away.
    clock.sleep(3 * config.election_timeout).await;
    let first = leader(&members, None).await;
    for _ in 0..100 {
        members[first].put().await.unwrap();
    }
    let heir = members[1 - first].status().await.unwrap().header.unwrap().member_id;
    let mut maintenance = MaintenanceClient::new(members[first].channel());
    maintenance.move_leader(MoveLeaderRequest { target_id: heir }).await.unwrap();
    for _ in 0..100 {
        members[1 - first].put().await.unwrap();
    }
    let last = members[1 - first].status().await.unwrap().raft_index;
    let state_file = || std::fs::metadata(dir.join("state.redb")).unwrap().ino();
    let before = state_file();
    let back = Member::start(&dir, config);
    for _ in 0..ATTEMPTS {
        if back.status().await.is_some_and(|status| status.raft_applied_index >= last) {
            assert_eq!(state_file(), before, "a snapshot came, in another file");
            return;
        }
        clock.sleep(PAUSE).await;
    }
    panic!("it does not come back");
}
