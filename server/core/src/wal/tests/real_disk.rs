//! Tests the WAL on a real file system.

use std::sync::Arc;

use crate::consensus::types::{AppendBatch, AppendToken, Entry, Payload};
use crate::identity::Identity;
use crate::platform::{Disk, real};
use crate::wal::{Options, Wal};

#[tokio::test]
async fn the_log_round_trips_on_a_real_disk() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("dir");
    let disk = || -> Arc<dyn Disk> { real::platform(&dir).unwrap().disk };
    let identity = Identity { cluster_id: 1, member_id: 2 };
    let options = Options { segment_bytes: 64 * 1024, ..Options::default() };
    let entry = |index| Entry { term: 1, index, payload: Payload::Command(vec![7; 900].into()) };
    let (mut wal, recovered) = Wal::open(disk(), "wal", identity, options).await.unwrap();
    assert!(recovered.is_fresh());
    for index in 1..=100 {
        let entries = vec![entry(index)];
        let append =
            AppendBatch { token: AppendToken(index), hard_state: None, entries, snapshot: None };
        wal.append(&append).await.unwrap();
        if index % 3 == 0 {
            wal.sync().await.unwrap();
        }
    }
    wal.sync().await.unwrap();
    drop(wal);
    let (_, recovered) = Wal::open(disk(), "wal", identity, options).await.unwrap();
    assert_eq!(recovered.entries, (1..=100).map(entry).collect::<Vec<_>>());
    assert!(disk().list("wal").await.unwrap().len() > 1);
}
