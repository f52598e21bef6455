//! Tests data directories that an earlier version left in the middle of a wait, a repair, a join or a forced start.
//!
//! In each fixture, m3 is the member in question. It was killed at that moment, unless the test says otherwise.

use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::Duration;

use mettle_api::etcdserverpb::MemberListRequest;
use mettle_api::etcdserverpb::cluster_client::ClusterClient;
use mettle_server::platform::{Platform, real};
use mettle_server::transport::{Channel, Settings};

use super::{all, has_the_history_and_takes_writes, unpacked};
use crate::etcdctl::wait_until;
use crate::ports::free_addr;

/// The value that the sole member in the `found` fixtures wrote while it was cut off from its cluster.
const OWN_WRITE: &[u8] = b"only-on-the-sole-member";

/// The unpacked directories of a cluster, and its processes, which are killed on drop.
struct Fixture {
    dir: PathBuf,
    /// Selects the peer URLs, which are stored in the fixture. Each has its own, so that the tests can run in parallel.
    network: u8,
    platform: Platform,
    processes: Vec<Child>,
}

impl Fixture {
    /// Unpacks a fixture, in which m3 must have all of `files`.
    fn new(name: &str, network: u8, files: &[&str]) -> Fixture {
        let dir = unpacked(name);
        for file in files {
            assert!(dir.join("m3").join(file).exists(), "invalid fixture: no {file}");
        }
        Fixture { platform: real::platform(&dir).unwrap(), dir, network, processes: Vec::new() }
    }

    /// Starts member `n`, with `members` as its `--initial-cluster`.
    fn start(&mut self, n: u8, members: &[u8], flags: &[&str]) -> Channel {
        let peer = |n: u8| format!("http://127.95.{}.{n}:31480", self.network);
        let members: Vec<_> = members.iter().map(|n| format!("m{n}={}", peer(*n))).collect();
        let client = free_addr();
        let process = Command::new(env!("CARGO_BIN_EXE_mettled"))
            .env_clear()
            .current_dir(&self.dir)
            .args([format!("--name=m{n}"), format!("--data-dir=m{n}")])
            .arg(format!("--listen-client-urls=http://{client}"))
            .arg(format!("--listen-peer-urls={}", peer(n)))
            .arg(format!("--initial-advertise-peer-urls={}", peer(n)))
            .arg(format!("--initial-cluster={}", members.join(",")))
            .args(["--heartbeat-interval=50", "--election-timeout=500"])
            .args(flags)
            .stderr(std::fs::File::create(self.dir.join(format!("m{n}.log"))).unwrap())
            .spawn();
        self.processes.push(process.unwrap());
        let Platform { net, clock, .. } = self.platform.clone();
        Channel::new(net, clock, client, Settings::client_api())
    }

    /// Starts m1 and m2, and then m3 with these flags. Returns the channels of m1 and m3.
    fn start_all(&mut self, members: &[u8], flags: &[&str]) -> [Channel; 2] {
        let [first, _] = [1, 2].map(|n| self.start(n, &[1, 2, 3], &[]));
        [first, self.start(3, members, flags)]
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.dir.join("m3.log")).unwrap()
    }

    async fn serves(&self, member: &Channel) {
        let clock = &self.platform.clock;
        let deadline = clock.now() + Duration::from_mins(1);
        while let Err(status) = all(member, 0).await {
            assert!(clock.now() < deadline, "{status}\n{}", self.log());
            clock.sleep(Duration::from_millis(50)).await;
        }
    }

    /// Starts all members, and checks that m3 serves the cluster's keys.
    async fn recovers(&mut self, members: &[u8], flags: &[&str]) {
        let [_, member] = self.start_all(members, flags);
        self.serves(&member).await;
        has_the_history_and_takes_writes(&member).await;
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// Returns the number of files in and below `path` that have [`OWN_WRITE`].
fn copies_of_own_write(path: &Path) -> usize {
    if let Ok(entries) = std::fs::read_dir(path) {
        return entries.map(|entry| copies_of_own_write(&entry.unwrap().path())).sum();
    }
    let bytes = std::fs::read(path).unwrap_or_default();
    bytes.windows(OWN_WRITE.len()).any(|window| window == OWN_WRITE).into()
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_that_has_noticed_its_lost_wal_rejoins() {
    Fixture::new("bbcb2739-log-unread", 1, &["log.unread"]).recovers(&[1, 2, 3], &[]).await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_that_was_rejected_as_an_old_copy_rejoins() {
    Fixture::new("bbcb2739-log-lost", 2, &["log.lost"]).recovers(&[1, 2, 3], &[]).await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_that_has_noticed_its_damaged_state_is_repaired() {
    Fixture::new("bbcb2739-state-lost", 3, &["state.lost"]).recovers(&[1, 2, 3], &[]).await;
}

/// The cluster has readmitted m3, which has not yet begun its new WAL.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn an_interrupted_rejoin_is_repeated() {
    Fixture::new("bbcb2739-rejoining", 4, &["log.damaged", "log.lost"])
        .recovers(&[1, 2, 3], &[])
        .await;
}

/// m3 has just written its `members` file. Its WAL and its state file, which are created first, are empty.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn an_added_member_with_an_empty_wal_joins() {
    let flags = ["--initial-cluster-state=existing"];
    Fixture::new("bbcb2739-added", 5, &["members"]).recovers(&[1, 2, 3], &flags).await;
}

/// m3 was rolled back to when it was the only member, took a write, and was then found by m1 and m2.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_sole_member_that_was_found_by_its_cluster_deletes_no_write() {
    let mut fixture = Fixture::new("bbcb2739-found", 6, &["cluster.found", "state.redb"]);
    let before = copies_of_own_write(&fixture.dir.join("m3"));
    assert!(before > 0, "invalid fixture");
    let [other, _] = fixture.start_all(&[3], &[]);
    fixture.serves(&other).await;
    // Time for m3 to hear from the leader, and to act on it.
    fixture.platform.clock.sleep(Duration::from_secs(3)).await;
    let member = &mut fixture.processes[2];
    member.kill().unwrap();
    member.wait().unwrap();
    assert!(copies_of_own_write(&fixture.dir.join("m3")) >= before, "{}", fixture.log());
}

/// As above. After the kill, the WAL and the state file were moved to `set-aside/1` by hand, as a join does first.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_sole_member_that_has_set_its_data_aside_joins() {
    let mut fixture =
        Fixture::new("bbcb2739-set-aside", 7, &["cluster.found", "set-aside/1/state.redb"]);
    let aside = fixture.dir.join("m3/set-aside/1");
    let before = copies_of_own_write(&aside);
    assert!(before > 0, "invalid fixture");
    let [first, _] = [1, 2].map(|n| fixture.start(n, &[1, 2, 3], &[]));
    fixture.serves(&first).await;
    // Its flags name no peer, so it must keep the client URL that it had in the fixture.
    let listed = ClusterClient::new(first).member_list(MemberListRequest::default()).await;
    let own = listed.unwrap().into_inner().members.into_iter().find(|it| it.name == "m3").unwrap();
    let member = fixture.start(3, &[3], &["--advertise-client-urls", &own.client_urls[0]]);
    fixture.serves(&member).await;
    has_the_history_and_takes_writes(&member).await;
    assert_eq!(copies_of_own_write(&aside), before);
}

/// m3 exited by itself.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_removed_member_exits_again() {
    let mut fixture = Fixture::new("bbcb2739-removed", 8, &["member.removed"]);
    fixture.start_all(&[1, 2, 3], &[]);
    let member = &mut fixture.processes[2];
    let has_exited = wait_until(|| member.try_wait().unwrap().is_some()).is_ok();
    let is_success = has_exited && member.wait().unwrap().success();
    assert!(is_success && fixture.log().contains("removed from the cluster"), "{}", fixture.log());
}

/// A learner was added after the forced start. Applying the flag again would remove it.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_forced_member_ignores_the_flag() {
    let mut fixture = Fixture::new("bbcb2739-forced", 9, &["cluster.forced"]);
    let member = fixture.start(3, &[1, 2, 3], &["--force-new-cluster"]);
    fixture.serves(&member).await;
    has_the_history_and_takes_writes(&member).await;
    let listed = ClusterClient::new(member).member_list(MemberListRequest::default()).await;
    assert_eq!(listed.unwrap().into_inner().members.len(), 2);
}

/// In the next three, m3 was waiting for a quorum, because m2 was down.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_wiped_member_that_was_waiting_rejoins() {
    Fixture::new("906a7ad3-wiped", 10, &["identity", "log.unread"]).recovers(&[1, 2, 3], &[]).await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn an_old_copy_that_was_waiting_rejoins() {
    Fixture::new("906a7ad3-old-copy", 11, &["identity", "log.lost"])
        .recovers(&[1, 2, 3], &[])
        .await;
}

#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_member_that_was_waiting_without_its_wal_rejoins() {
    Fixture::new("906a7ad3-wal-lost", 12, &["identity", "state.redb"])
        .recovers(&[1, 2, 3], &[])
        .await;
}

/// m3 was rolled back to when it was the only member, took a write, and then waited for an operator.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn a_recorded_conflict_lasts_until_a_force() {
    let mut fixture = Fixture::new("906a7ad3-conflict", 13, &["identity", "cluster.found"]);
    fixture.start(3, &[3], &[]);
    let waits = wait_until(|| fixture.log().contains("waiting for an operator"));
    assert!(waits.is_ok(), "{}", fixture.log());
    fixture.processes[0].kill().unwrap();
    fixture.processes[0].wait().unwrap();
    let member = fixture.start(3, &[3], &["--force-new-cluster"]);
    fixture.serves(&member).await;
    assert_eq!(all(&member, 0).await.unwrap()[0].value, OWN_WRITE);
}
