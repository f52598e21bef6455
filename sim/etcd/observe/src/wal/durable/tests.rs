//! Tests of the durability oracle. Each test sets how much of the members' WALs is durable.

use super::*;
use crate::fixture::{Disks, M2, rule, toy_log};

/// A toy WAL after each of five batches. Entry 3 is written twice, in different terms.
const LOG: [&[u8]; 6] = [&[], &[11], &[11, 12], &[11, 12, 13], &[11, 12, 23], &[11, 12, 23, 24]];

fn entry(term: u64) -> EntryId {
    EntryId { term, crc: 0 }
}

/// Returns disks with the durable part of each member's WAL, given as its file id and its number of batches.
fn holding(durable: [(u32, usize); 3]) -> Disks {
    Disks { logs: durable.map(|(file, batches)| (file, LOG[batches])), ..Disks::default() }
}

/// Returns an oracle for three members.
fn three() -> Durable {
    Durable::new(3, toy_log)
}

#[test]
fn a_commit_needs_the_disks_of_a_quorum() {
    let (mut durable, disks) = (three(), holding([(1, 2), (1, 1), (1, 0)]));
    assert_eq!(durable.committed(&disks, 1, entry(1)), None);
    assert_eq!(durable.applied(&disks, M2, 1), None);
    let broken = durable.committed(&disks, 2, entry(1)).unwrap();
    assert_eq!(broken.0, checks::COMMITTED_DURABLE);
    assert_eq!(
        broken.1,
        "entry 2 of term 1 is committed, but is durable only on the disk of m1; a quorum is 2"
    );
}

#[test]
fn a_quorum_is_one_of_the_members_that_vote() {
    let (mut durable, disks) = (three(), holding([(1, 2), (1, 0), (1, 0)]));
    durable.has_vote(M2, false);
    assert_eq!(rule(durable.committed(&disks, 1, entry(1))), Some(checks::COMMITTED_DURABLE));
    let mut durable = three();
    durable.has_vote(M2, false);
    durable.has_vote(Member::new(3), false);
    assert_eq!(durable.committed(&disks, 1, entry(1)), None, "m1 is the only voter");
    durable.has_vote(Member::new(3), true);
    assert_eq!(durable.at_the_end(&disks), None, "the quorum was 1 at the commit");
    assert_eq!(rule(durable.committed(&disks, 2, entry(1))), Some(checks::COMMITTED_DURABLE));
}

#[test]
fn another_entry_in_its_place_does_not_count() {
    let (mut durable, disks) = (three(), holding([(1, 4), (1, 3), (1, 3)]));
    assert_eq!(rule(durable.committed(&disks, 3, entry(2))), Some(checks::COMMITTED_DURABLE));
    let (mut durable, disks) = (three(), holding([(1, 4), (1, 5), (1, 3)]));
    assert_eq!(durable.committed(&disks, 3, entry(2)), None);
}

#[test]
fn a_member_applies_what_its_own_disk_holds() {
    let (mut durable, disks) = (three(), holding([(1, 2), (1, 2), (1, 1)]));
    assert_eq!(durable.committed(&disks, 2, entry(1)), None);
    assert_eq!(rule(durable.applied(&disks, Member::new(3), 2)), Some(checks::APPLIED_DURABLE));
}

#[test]
fn committed_entries_must_stay_durable() {
    let (mut durable, disks) = (three(), holding([(1, 2), (1, 2), (1, 0)]));
    assert_eq!(durable.committed(&disks, 2, entry(1)), None);
    // Replacing a WAL with an identical copy at startup loses nothing.
    let disks = holding([(8, 2), (1, 2), (1, 0)]);
    assert_eq!(durable.at_the_end(&disks), None);
    let disks = holding([(9, 1), (1, 2), (1, 0)]);
    assert_eq!(rule(durable.at_the_end(&disks)), Some(checks::COMMITTED_DURABLE));
}

#[test]
fn a_disk_that_a_fault_replaced_counts_for_what_it_held() {
    let (mut durable, disks) = (three(), holding([(1, 2), (1, 2), (1, 0)]));
    assert_eq!(durable.committed(&disks, 2, entry(1)), None);
    durable.damage(&disks, M2, Damage::Once);
    let disks = holding([(1, 4), (2, 0), (1, 0)]);
    assert_eq!(durable.recheck(), None, "the fault lost the entry, not the server");
    let broken = durable.committed(&disks, 3, entry(2));
    assert_eq!(rule(broken), Some(checks::COMMITTED_DURABLE), "m2 never held entry 3");
}

#[test]
fn only_an_unreliable_disk_counts_as_holding_everything() {
    let (mut durable, disks) = (three(), holding([(1, 0); 3]));
    durable.damage(&disks, M2, Damage::FromNowOn);
    let disks = holding([(1, 1), (1, 0), (1, 0)]);
    assert_eq!(durable.committed(&disks, 1, entry(1)), None);
    assert_eq!(durable.applied(&disks, M2, 1), None);
    let broken = durable.committed(&disks, 2, entry(1));
    assert_eq!(rule(broken), Some(checks::COMMITTED_DURABLE), "no intact disk holds entry 2");
}

#[test]
fn a_lost_log_counts_until_its_member_takes_part_with_another() {
    let with_new_log = |batches| holding([(1, 2), (2, batches), (1, 0)]);
    let begun_anew = || {
        let (mut durable, disks) = (three(), holding([(1, 2), (1, 2), (1, 0)]));
        assert_eq!(durable.committed(&disks, 2, entry(1)), None);
        durable.damage(&disks, M2, Damage::Once);
        assert_eq!(durable.takes_part(&with_new_log(0), M2), None, "m2 has not started a new WAL");
        durable.begins_new_log(M2);
        durable
    };
    assert_eq!(begun_anew().at_the_end(&with_new_log(1)), None, "m2 has not rejoined");
    let broken = begun_anew().takes_part(&with_new_log(1), M2);
    assert_eq!(rule(broken), Some(checks::COMMITTED_DURABLE), "the new log lacks entry 2");
    assert_eq!(begun_anew().takes_part(&with_new_log(2), M2), None);
}

#[test]
fn a_repaired_disk_counts_for_what_it_holds_again() {
    let (mut durable, disks) = (three(), holding([(1, 0); 3]));
    durable.damage(&disks, M2, Damage::FromNowOn);
    let disks = holding([(1, 1), (1, 0), (1, 0)]);
    assert_eq!(durable.committed(&disks, 1, entry(1)), None);
    assert_eq!(durable.last_committed(), 1);
    assert!(!durable.has_caught_up(&disks, M2, 1), "the WAL of m2 is empty");
    durable.begins_new_log(M2);
    let disks = holding([(1, 2), (2, 1), (1, 0)]);
    assert!(!durable.has_caught_up(&disks, M2, 1), "m2 has not rejoined");
    assert_eq!(durable.takes_part(&disks, M2), None);
    assert!(durable.has_caught_up(&disks, M2, 1));
    durable.repaired(M2);
    assert!(!durable.is_damaged(M2));
    assert_eq!(rule(durable.committed(&disks, 2, entry(1))), Some(checks::COMMITTED_DURABLE));
}
