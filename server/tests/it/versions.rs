//! Tests data directories written by earlier versions. Each must either work or be rejected with a specific error.
//!
//! `docs/contributing/testing.md` describes the directories and how to add one.

mod interrupted;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser as _;
use mettle_api::etcdserverpb as pb;
use mettle_api::etcdserverpb::auth_client::AuthClient;
use mettle_api::etcdserverpb::kv_client::KvClient;
use mettle_api::etcdserverpb::lease_client::LeaseClient;
use mettle_api::mvccpb::KeyValue;
use mettle_server::config::Config;
use mettle_server::flags::Flags;
use mettle_server::node::Fatal;
use mettle_server::platform::{Clock, real};
use mettle_server::server;
use mettle_server::transport::{Channel, Settings};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tonic::{Code, Request, Status};

use super::boot::{config, temp_dir};
use super::ports::free_addr;

/// A value that was put just before the member was killed, so it is only in the WAL.
const TAIL: &[u8] = b"only-in-the-log";

const NO_USER: &str = "etcdserver: user name is empty";

/// Extracts the archive `name` into a temporary directory.
fn unpacked(name: &str) -> PathBuf {
    let dir = temp_dir(&format!("version-{name}"));
    std::fs::create_dir_all(&dir).unwrap();
    let file = format!("{}/tests/it/versions/{name}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let tar = Command::new("tar").args(["-xzf", file.as_str(), "-C"]).arg(&dir).status();
    assert!(tar.unwrap().success(), "{file}");
    dir
}

fn state(dir: &Path) -> Vec<u8> {
    std::fs::read(dir.join("state.redb")).unwrap()
}

/// Returns all keys at `revision`, or at the current revision for 0.
async fn all(channel: &Channel, revision: i64) -> Result<Vec<KeyValue>, Status> {
    let (key, range_end) = ("\0".into(), "\0".into());
    let request = pb::RangeRequest { key, range_end, revision, ..Default::default() };
    Ok(KvClient::new(channel.clone()).range(request).await?.into_inner().kvs)
}

/// Formats all keys at `revision` as `key=value create_revision..mod_revision vVERSION`.
async fn describe_all(channel: &Channel, revision: i64) -> Vec<String> {
    let describe = |kv: &KeyValue| {
        let (key, value) = (kv.key.escape_ascii(), kv.value.escape_ascii());
        format!("{key}={value} {}..{} v{}", kv.create_revision, kv.mod_revision, kv.version)
    };
    all(channel, revision).await.unwrap().iter().map(describe).collect()
}

async fn has_the_history_and_takes_writes(channel: &Channel) {
    let last = ["a=only-in-the-log 2..8 v4", "b=1 9..9 v1", "leased=1 7..7 v1"];
    assert_eq!(describe_all(channel, 0).await, last);
    assert_eq!(describe_all(channel, 6).await, ["a=3 2..5 v3"]);
    assert_eq!(describe_all(channel, 4).await, ["a=2 2..3 v2", "gone=1 4..4 v1"]);
    assert_eq!(describe_all(channel, 3).await, ["a=2 2..3 v2"]);
    let compacted = all(channel, 2).await.unwrap_err();
    assert!(compacted.message().contains("has been compacted"), "{compacted}");

    let id = all(channel, 0).await.unwrap()[2].lease;
    let mut leases = LeaseClient::new(channel.clone());
    let lease = leases.lease_time_to_live(pb::LeaseTimeToLiveRequest { id, keys: true }).await;
    let lease = lease.unwrap().into_inner();
    assert_eq!(lease.granted_ttl, 100_000_000);
    assert_eq!(lease.keys, ["leased"]);

    leases.lease_revoke(pb::LeaseRevokeRequest { id }).await.unwrap();
    let put = pb::PutRequest { key: "a".into(), value: "new".into(), ..Default::default() };
    KvClient::new(channel.clone()).put(put).await.unwrap();
    assert_eq!(describe_all(channel, 0).await, ["a=new 2..11 v5", "b=1 9..9 v1"]);
}

/// A member that runs in this process.
struct Member {
    channel: Channel,
    clock: Arc<dyn Clock>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), Fatal>>,
}

impl Member {
    fn start(dir: &Path, config: Config) -> Member {
        let has_tail = state(dir).windows(TAIL.len()).any(|bytes| bytes == TAIL);
        assert!(!has_tail, "invalid fixture: the last write must be only in the WAL");
        let platform = real::platform(dir).unwrap();
        let (net, clock) = (platform.net.clone(), platform.clock.clone());
        let channel =
            Channel::new(net, clock.clone(), config.listen_client[0], Settings::client_api());
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(server::run(config, platform, async move {
            let _ = stopped.await;
        }));
        Member { channel, clock, stop, task }
    }

    /// Waits until the member serves a read, or demands credentials for it.
    async fn serving(self) -> Member {
        let deadline = self.clock.now() + Duration::from_mins(1);
        while let Err(status) = all(&self.channel, 0).await
            && status.message() != NO_USER
        {
            assert!(!self.task.is_finished(), "{:?}", self.task.await);
            assert!(self.clock.now() < deadline, "{status}");
            self.clock.sleep(Duration::from_millis(20)).await;
        }
        self
    }

    async fn stop(self) {
        self.stop.send(()).unwrap();
        self.task.await.unwrap().unwrap();
    }
}

async fn starts_from(name: &str) {
    let member = Member::start(&unpacked(name), config(free_addr(), free_addr())).serving().await;
    has_the_history_and_takes_writes(&member.channel).await;
    member.stop().await;
}

/// Logs in as `user`, whose password is its name, and attaches the token to `message`.
async fn as_user<T>(channel: &Channel, user: &str, message: T) -> Request<T> {
    let login = pb::AuthenticateRequest { name: user.into(), password: user.into() };
    let login = AuthClient::new(channel.clone()).authenticate(login).await.unwrap().into_inner();
    let mut request = Request::new(message);
    request.metadata_mut().insert("token", login.token.parse().unwrap());
    request
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_starts_from_an_earlier_recycled_wal_segment() {
    starts_from("85b08c60-recycled").await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_starts_from_a_directory_without_a_birth_stamp() {
    starts_from("34267410-healthy").await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn an_earlier_state_keeps_its_users_and_permissions() {
    let dir = unpacked("85b08c60-auth");
    let member = Member::start(&dir, config(free_addr(), free_addr())).serving().await;
    let channel = &member.channel;
    assert_eq!(all(channel, 0).await.unwrap_err().message(), NO_USER);
    let read = async |key: &'static str| {
        let range = pb::RangeRequest { key: key.into(), ..Default::default() };
        KvClient::new(channel.clone()).range(as_user(channel, "reader", range).await).await
    };
    assert_eq!(read("a").await.unwrap().into_inner().kvs[0].value, TAIL);
    assert_eq!(read("b").await.unwrap_err().code(), Code::PermissionDenied);
    let disable = as_user(channel, "root", pb::AuthDisableRequest {}).await;
    AuthClient::new(channel.clone()).auth_disable(disable).await.unwrap();
    has_the_history_and_takes_writes(channel).await;
    member.stop().await;
}

/// The fixture lacks m1, and m2 was down during the last writes, so only the arbiter has them.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn an_earlier_arbiter_supplies_the_writes_that_a_data_member_missed() {
    let dir = unpacked("85b08c60-arbiter");
    // The peer URLs are stored in the fixture.
    let peer = |n: u8| format!("http://127.0.85.{n}:31480");
    let start = |n: u8| {
        let flags = Flags::parse_from([
            "mettled",
            &format!("--name=m{n}"),
            &format!("--arbiter={}", n == 3),
            &format!("--listen-client-urls=http://{}", free_addr()),
            &format!("--listen-peer-urls={}", peer(n)),
            &format!("--initial-advertise-peer-urls={}", peer(n)),
            &format!("--initial-cluster=m1={},m2={},m3={}", peer(1), peer(2), peer(3)),
        ]);
        Member::start(&dir.join(format!("m{n}")), flags.config().unwrap())
    };
    let arbiter = start(3);
    let member = start(2).serving().await;
    has_the_history_and_takes_writes(&member.channel).await;
    arbiter.stop().await;
    member.stop().await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_starts_from_an_earlier_redb_state_file() {
    starts_from("65f18c7-redb").await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_starts_from_an_earlier_segments_state_file() {
    starts_from("a363a93-segments").await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_starts_from_a_directory_without_an_identity_record() {
    starts_from("bbcb2739-healthy").await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_state_in_a_journal_is_refused_by_name_and_left_as_it_is() {
    let dir = unpacked("65f18c7-journal");
    let before = state(&dir);
    let platform = real::platform(&dir).unwrap();
    let deadline = platform.clock.sleep(Duration::from_mins(1));
    let ended = server::run(config(free_addr(), free_addr()), platform, deadline).await;
    let text = ended.unwrap_err().to_string();
    assert!(text.contains("was written with --state-journal"), "{text}");
    assert!(state(&dir) == before, "the rejected state file must be left unchanged");
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn format_1_is_converted_by_snapshot_save_and_at_start_up() {
    let mettled = |dir: &Path, arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_mettled"));
        command.env_clear().current_dir(dir).args(arguments).arg("--data-dir=m1");
        command
    };
    let dir = unpacked("057aa02-one");
    let saved = mettled(&dir, &["snapshot", "save", "saved.db"]).output().unwrap();
    let printed = String::from_utf8_lossy(&saved.stdout);
    assert!(printed.starts_with("saved saved.db at revision 33, term "), "{saved:?}");

    let dir = unpacked("057aa02-one");
    let client = free_addr();
    // The peer URL determines the member id. A single member never connects to it.
    let mut member =
        mettled(&dir, &["--name=m1", "--initial-advertise-peer-urls=http://127.0.0.1:25402"])
            .arg(format!("--listen-client-urls=http://{client}"))
            .arg(format!("--listen-peer-urls=http://{}", free_addr()))
            .args(["--heartbeat-interval=10", "--election-timeout=50"])
            .stderr(std::fs::File::create(dir.join("m1.log")).unwrap())
            .spawn()
            .unwrap();
    let platform = real::platform(&dir).unwrap();
    let clock = platform.clock.clone();
    let channel = Channel::new(platform.net.clone(), clock.clone(), client, Settings::client_api());
    for _ in 0..1000 {
        if all(&channel, 0).await.is_ok() || member.try_wait().unwrap().is_some() {
            break;
        }
        clock.sleep(Duration::from_millis(20)).await;
    }
    let (last, earlier) = (all(&channel, 0).await, all(&channel, 15).await);
    let compacted = all(&channel, 9).await;
    member.kill().unwrap();
    member.wait().unwrap();

    let log = std::fs::read_to_string(dir.join("m1.log")).unwrap();
    let last = last.expect(&log);
    assert_eq!((last.len(), earlier.unwrap().len()), (11, 12));
    assert_eq!((&last[1].value[..], last[1].mod_revision), (TAIL, 33));
    assert!(compacted.unwrap_err().message().contains("has been compacted"));
}
