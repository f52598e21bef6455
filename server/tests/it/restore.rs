//! Tests the offline tools on a store without keys, whose leases and roles exceed every chunk and node size.

use std::path::Path;
use std::process::Command;

use mettle_server::auth::Policy;
use mettle_server::etcd_file::{Reader, SkippedChecks};
use mettle_server::mvcc::{AppliedMark, Lease, SnapshotBuilder, StorePosition};
use mettle_server::platform::real;
use mettle_server::server;

use super::boot::{config, temp_dir};
use super::ports::free_addr;

/// More than a bbolt node can count.
const LEASES: i64 = 66_000;

fn snapshot(dir: &Path, line: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_mettled"));
    let output =
        command.env_clear().current_dir(dir).arg("snapshot").args(line.split(' ')).output();
    let output = output.unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
}

/// Creates a member in `dir`, with many leases and a megabyte of roles.
#[tokio::main(flavor = "current_thread")]
async fn create(dir: &Path) {
    let config = config(free_addr(), free_addr());
    let applied = AppliedMark { index: 1, term: 1 };
    let position = StorePosition { applied, revision: 1, compact_revision: -1 };
    let lease = Lease { ttl: 600, remaining: 0, granted: 1, noted: 0 };
    let leases = (1..=LEASES).map(|id| (id, lease));
    let mut build = SnapshotBuilder::begin(config.identity().unwrap().cluster_id, position, leases);
    let mut policy = Policy::default();
    for n in 0..1000 {
        policy.roles.insert_mut(format!("role-{n:01000}"), std::iter::empty().collect());
    }
    build.auth(&policy.into());
    let (sender, chunks) = tokio::sync::mpsc::channel(1);
    sender.try_send(build.end()).unwrap();
    drop(sender);
    server::restore(&config, &real::platform(dir).unwrap(), chunks).await.unwrap();
}

#[test(slow)]
fn many_leases_and_roles_without_keys_are_saved_and_restored() {
    let dir = temp_dir("many-leases");
    create(&dir.join("first"));
    snapshot(&dir, "save first.db --data-dir=first");
    snapshot(&dir, "restore first.db --data-dir=second");
    snapshot(&dir, "save second.db --data-dir=second --salvage");
    let peers = "default=http://localhost:2380,b=http://localhost:1,c=http://localhost:2";
    snapshot(
        &dir,
        &format!("restore second.db --data-dir=third --arbiter --initial-cluster={peers}"),
    );

    let [first, second] = ["first.db", "second.db"].map(|it| std::fs::read(dir.join(it)).unwrap());
    assert!(first == second, "a restore must keep everything");
    let last_role = format!("role-{:01000}", 999);
    assert!(first.windows(last_role.len()).any(|bytes| bytes == last_role.as_bytes()));
    let bytes = first.len() as u64;
    let reader = Reader::open(first, bytes, SkippedChecks::default()).unwrap();
    assert!(reader.leases().keys().copied().eq(1..=LEASES));
}
