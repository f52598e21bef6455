//! Tests of the durability checks on a WAL that the server's code has written.

use std::fs;

use bytes::Bytes;
use mettle_platform::hook::Fact;
use mettle_platform::real::platform;
use mettle_server::consensus::types::{AppendBatch, AppendToken, Entry, Payload};
use mettle_server::identity::Identity;
use mettle_server::wal::{Options, Scan, Wal};
use mettle_world::member::Member;

use mettle_observe::rules::Rules;
use mettle_observe::wal::{Segment, WalSource};
use mettle_scenarios::checks::COMMITTED_DURABLE;

/// Returns a WAL's bytes after each of five synced single-entry batches. Entry 3 is written twice, in different terms.
fn log(member: u64) -> Vec<Vec<u8>> {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();

    runtime.block_on(async {
        let disk = platform(dir).unwrap().disk;
        let identity = Identity { cluster_id: 7, member_id: member };
        let (mut wal, _) = Wal::open(disk, "wal", identity, Options::default()).await.unwrap();
        let mut states = Vec::new();
        for (index, term) in [(1, 1), (2, 1), (3, 1), (3, 2), (4, 2)] {
            let entries = vec![Entry { term, index, payload: payload(index) }];
            let token = AppendToken(index);
            let batch = AppendBatch { token, hard_state: None, entries, snapshot: None };
            wal.append(&batch).await.unwrap();
            wal.sync().await.unwrap();
            states.push(fs::read(dir.join("wal/0000000000000001.wal")).unwrap());
        }
        states
    })
}

fn payload(index: u64) -> Payload {
    Payload::Command(Bytes::from(vec![index as u8; 5]))
}

/// The durable bytes of each member's only segment.
struct Disks<'a>([&'a [u8]; 3]);

impl WalSource for Disks<'_> {
    fn log_version(&self, member: Member) -> u64 {
        1 + self.0[member.index()].iter().filter(|byte| **byte != 0).count() as u64
    }

    fn log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>])) {
        see(&[(1, 1, self.0[member.index()])]);
    }

    fn readable_log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>])) {
        self.log(member, see);
    }
}

#[test]
fn a_commit_needs_that_very_entry_in_the_wals_of_a_quorum() {
    let logs = [1, 2, 3].map(log);
    let mut rules = Rules::new(3, Some(|| Box::<Scan>::default()));
    let mut commit = |batches: [usize; 3], index, term| {
        let disks = Disks(std::array::from_fn(|it| &logs[it][batches[it] - 1][..]));
        let fact = Fact::Committed { index, term, crc: payload(index).crc() };
        rules.hear(0, Member::first(), fact, &disks);
        rules.take().1.iter().map(|it| it.rule).collect::<Vec<_>>()
    };
    assert!(commit([2, 1, 1], 1, 1).is_empty());
    assert!(commit([3, 2, 1], 2, 1).is_empty());
    assert!(commit([4, 4, 3], 3, 2).is_empty(), "the later entry 3 replaces the earlier");
    assert_eq!(commit([5, 4, 3], 4, 2), [COMMITTED_DURABLE]);
}
