//! Tests of the checks of the WALs.

use mettle_api::etcdserverpb::PutRequest;
use mettle_scenarios::checks;
use mettle_world::member::Member;

use super::cluster::ClusterLogs;
use super::*;

fn put(key: &'static str) -> Write {
    Write::Put(PutRequest { key: key.into(), ..PutRequest::default() })
}

fn entry(index: u64, term: u64, key: &'static str) -> WalRecord {
    WalRecord::Entry(Entry {
        effects: Vec::new(),
        index,
        term,
        hash: put(key).hash(),
        content: Content::Write(put(key)),
    })
}

fn state(term: u64, vote: u64, commit: u64) -> WalRecord {
    WalRecord::State(HardState { term, vote, commit })
}

/// Returns the logs of three founders, after each has appended its own records.
fn logs(own: [&[WalRecord]; 3]) -> ClusterLogs {
    let mut logs = ClusterLogs::default();
    for (member, own) in Member::all(3).zip(own) {
        let founder = |id| {
            WalRecord::Entry(Entry {
                index: id,
                term: 1,
                hash: id,
                content: Content::Voter(id),
                effects: Vec::new(),
            })
        };
        let first = [
            WalRecord::Identity(member.into()),
            founder(1),
            founder(2),
            founder(3),
            state(1, 0, 3),
        ];
        for record in first.iter().chain(own) {
            logs.append(member, record.clone());
        }
    }
    logs
}

fn broken(own: [&[WalRecord]; 3]) -> Vec<&'static str> {
    logs(own).violations.into_iter().map(|(check, ..)| check).collect()
}

#[test]
fn an_index_and_a_term_determine_an_entry_and_its_predecessor() {
    assert_eq!(broken([&[entry(4, 2, "a")], &[entry(4, 2, "b")], &[]]), [checks::LOGS_MATCH]);
    let (one, other) = ([entry(4, 2, "a"), entry(5, 4, "c")], [entry(4, 3, "b"), entry(5, 4, "c")]);
    assert_eq!(broken([&one, &other, &[]]), [checks::LOGS_MATCH]);
    assert!(broken([&one, &other[..1], &[]]).is_empty(), "uncommitted entries may differ");
}

#[test]
fn committed_entries_are_equal_and_stay() {
    let (one, other) = ([entry(4, 2, "a"), state(2, 0, 4)], [entry(4, 3, "b"), state(3, 0, 4)]);
    assert_eq!(broken([&one, &other, &[]]), [checks::COMMITTED_EQUAL]);
    assert_eq!(broken([&[&one[..], &other[..1]].concat(), &[], &[]]), [checks::COMMITTED_EQUAL]);
}

#[test]
fn a_snapshot_replaces_a_stale_log() {
    let leader = [entry(4, 3, "b"), entry(5, 3, "c"), entry(6, 3, "d"), state(3, 0, 6)];
    let snapshot = WalRecord::Snapshot { index: 5, term: 3 };
    let follower = [entry(4, 2, "a"), entry(5, 2, "z"), snapshot, entry(6, 3, "d"), state(3, 0, 6)];
    assert!(broken([&leader, &follower, &[]]).is_empty());
}

#[test]
fn terms_ascend_and_each_has_one_vote() {
    assert!(broken([&[state(2, 0, 3), state(2, 1, 3), state(3, 2, 3)], &[], &[]]).is_empty());
    assert_eq!(broken([&[state(2, 1, 3), state(2, 2, 3)], &[], &[]]), [checks::ONE_VOTE]);
    assert_eq!(broken([&[state(3, 0, 3), state(2, 0, 3)], &[], &[]]), [checks::RECOVERY_WHOLE]);
}

#[test]
fn each_acknowledgement_needs_its_own_entry_on_a_quorum() {
    let (stored, hash) = ([entry(4, 2, "a")], put("a").hash());
    assert_eq!(
        logs([&stored, &[], &[]]).lack_of_copies(hash).unwrap(),
        "entry 4 of term 2 is durable only on m1"
    );
    let mut logs = logs([&stored, &stored, &[]]);
    assert_eq!(logs.lack_of_copies(hash), None);
    assert!(!logs.has_no_further_entry(hash) && logs.has_no_further_entry(put("b").hash()));
    logs.acknowledge(hash, Some(2));
    assert!(logs.lack_of_copies(hash).is_some() && logs.has_no_further_entry(hash));
}

#[test]
fn a_change_is_sought_behind_the_last_write_of_an_earlier_revision() {
    let stored = [entry(4, 2, "b"), entry(5, 2, "a"), entry(6, 2, "c"), entry(7, 2, "b")];
    let mut logs = logs([&stored, &stored, &[]]);
    logs.acknowledge(put("a").hash(), Some(3));
    assert_eq!(logs.first_change(b"b", 5).unwrap().to_string(), "entry 7 of term 2 (put b)");
}
