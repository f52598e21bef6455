//! Tests of the Raft safety checks on three members with toy logs.

use super::*;
use crate::fixture::{Disks, M1, M2, rule, toy_log};
use crate::wal::log::EntryId;

/// Elects m1 in term 4 with its own vote and m2's, and returns the checks that fail.
fn elected(logs: &Disks, committed: &[(u64, EntryId)]) -> Vec<&'static str> {
    let (mut durable, mut raft) = (Durable::new(3, toy_log), Raft::default());
    for (index, entry) in committed {
        assert_eq!(durable.committed(logs, *index, *entry), None);
    }
    for voter in [M1, M2] {
        raft.voted(4, 77, (voter, durable.last_entry(logs, voter)));
    }
    raft.elected(M1, 4, &durable).into_iter().filter_map(rule).collect()
}

#[test]
fn the_log_of_the_elected_is_as_up_to_date_as_those_of_its_voters() {
    let longer = Disks::of([&[204, 11, 22], &[204, 11], &[204]]);
    assert_eq!(elected(&longer, &[]), Vec::<&str>::new());
    let shorter = Disks::of([&[204, 11], &[204, 11, 12], &[204]]);
    assert_eq!(elected(&shorter, &[]), [checks::LOG_UP_TO_DATE]);
    let older = Disks::of([&[204, 11, 12, 13], &[204, 11, 22], &[204]]);
    assert_eq!(elected(&older, &[]), [checks::LOG_UP_TO_DATE], "longer, but of an earlier term");
}

#[test]
fn the_elected_holds_what_is_committed() {
    let entry = EntryId { term: 2, crc: 0 };
    let lacks = Disks::of([&[204, 11, 32], &[204, 11, 22], &[203, 11, 22]]);
    assert_eq!(elected(&lacks, &[(2, entry)]), [checks::LEADER_COMPLETE]);
    let holds = Disks::of([&[204, 11, 22], &[204, 11, 22], &[203]]);
    assert_eq!(elected(&holds, &[(2, entry)]), Vec::<&str>::new());
}

#[test]
fn a_follower_acknowledges_what_its_leader_has() {
    let acknowledged = |logs: &Disks, index| {
        let end = LogEnd { term: 4, index };
        rule(Raft::default().acknowledged(M2, end, M1, &mut Durable::new(3, toy_log), logs))
    };
    let differs = Disks::of([&[204, 11, 32, 43], &[204, 11, 22, 43], &[]]);
    assert_eq!(acknowledged(&differs, 1), None);
    assert_eq!(acknowledged(&differs, 3), Some(checks::LOGS_MATCH), "only entry 2 differs");
    let later = Disks::of([&[204, 11, 32], &[205, 11, 52], &[]]);
    assert_eq!(acknowledged(&later, 2), None, "the leader of term 5 overwrote entry 2");
    let on_its_way = Disks::of([&[204, 11], &[204, 11, 42], &[]]);
    assert_eq!(acknowledged(&on_its_way, 2), None, "the leader is still writing entry 2");
}

#[test]
fn an_earlier_terms_entry_commits_through_a_current_one() {
    let committed = |logs| {
        let mut durable = Durable::new(3, toy_log);
        durable.look(&Disks::of(logs));
        rule(Raft::committed_earlier(LastEntry { term: 2, index: 1 }, 4, &durable))
    };
    assert_eq!(committed([&[204, 21, 42], &[204, 21], &[204, 31]]), Some(checks::OWN_TERM_COMMITS));
    assert_eq!(committed([&[204, 21, 42], &[204, 21, 42], &[204, 31]]), None);
}
