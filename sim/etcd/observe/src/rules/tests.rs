//! Tests that each check accepts a legal sequence of facts and rejects a minimal illegal one.

use super::*;
use crate::fixture::{Disks, Fixture, M1, M2};

fn broken(facts: &[(u32, Fact)]) -> Vec<&'static str> {
    let mut rules = Rules::default();
    for (at, (member, fact)) in facts.iter().enumerate() {
        rules.hear(at as u64, Member::of(*member), *fact, &Disks::default());
    }
    rules.take().1.into_iter().map(|v| v.rule).collect()
}

#[test]
fn a_legal_sequence_has_no_violation() {
    let facts = [
        (1, Fact::Voted { term: 1, candidate: 1 }),
        (2, Fact::Voted { term: 1, candidate: 1 }),
        (1, Fact::BecameLeader { term: 1 }),
        (1, Fact::Committed { index: 1, term: 1, crc: 7 }),
        (2, Fact::Committed { index: 1, term: 1, crc: 7 }),
        (1, Fact::Applied { index: 1, revision: 2 }),
        (2, Fact::Applied { index: 1, revision: 2 }),
        (2, Fact::BecameLeader { term: 2 }),
    ];
    assert_eq!(broken(&facts), Vec::<&str>::new());
}

#[test]
fn two_leaders_of_one_term() {
    let facts = [(1, Fact::BecameLeader { term: 3 }), (2, Fact::BecameLeader { term: 3 })];
    assert_eq!(broken(&facts), [checks::ONE_LEADER]);
}

#[test]
fn two_votes_in_one_term() {
    let facts = [
        (1, Fact::Voted { term: 3, candidate: 2 }),
        (1, Fact::Voted { term: 3, candidate: 2 }),
        (1, Fact::Voted { term: 3, candidate: 9 }),
    ];
    assert_eq!(broken(&facts), [checks::ONE_VOTE]);
}

#[test]
fn committed_entries_differ() {
    let facts = [
        (1, Fact::Committed { index: 4, term: 1, crc: 7 }),
        (2, Fact::Committed { index: 4, term: 2, crc: 7 }),
        (3, Fact::Committed { index: 4, term: 1, crc: 8 }),
    ];
    assert_eq!(broken(&facts), [checks::COMMITTED_EQUAL, checks::COMMITTED_EQUAL]);
}

#[test]
fn a_follower_commits_too_far_or_waits_too_briefly() {
    let facts = [
        (2, Fact::CommitProven { index: 3 }),
        (2, Fact::Committed { index: 4, term: 1, crc: 7 }),
        (2, Fact::TimeoutDrawn { ticks: 9, timeout_ticks: 10 }),
    ];
    assert_eq!(broken(&facts), [checks::COMMITS_COMPARED, checks::TIMEOUTS_IN_RANGE]);
}

#[test]
fn applied_too_early_or_with_different_revisions() {
    let facts = [
        (1, Fact::Applied { index: 1, revision: 2 }),
        (1, Fact::Committed { index: 2, term: 1, crc: 7 }),
        (1, Fact::Applied { index: 2, revision: 3 }),
        (2, Fact::Applied { index: 2, revision: 4 }),
    ];
    assert_eq!(broken(&facts), [checks::APPLIED_COMMITTED, checks::APPLIED_EQUAL]);
}

#[test]
fn a_state_differs_after_a_restart() {
    let facts = [
        (1, Fact::Digested { index: 7, digest: 1 }),
        (2, Fact::Digested { index: 7, digest: 1 }),
        (1, Fact::Digested { index: 8, digest: 2 }),
        (1, Fact::StoreOpened { index: 7 }),
        (1, Fact::Digested { index: 7, digest: 3 }),
    ];
    assert_eq!(broken(&facts), [checks::STATES_EQUAL]);
}

#[test]
fn states_that_differ_name_the_part() {
    let mut rules = Rules::default();
    rules.state_parts(&[("keys", 1), ("leases", 2)]);
    rules.hear(0, M1, Fact::Digested { index: 7, digest: 1 }, &Disks::default());
    rules.state_parts(&[("keys", 1), ("leases", 3)]);
    rules.hear(0, M2, Fact::Digested { index: 7, digest: 2 }, &Disks::default());
    let reasons: Vec<_> = rules.take().1.into_iter().map(|it| it.reason).collect();
    assert_eq!(reasons, ["m1 and m2 have different states after entry 7; they differ in: leases"]);
}

#[test]
fn states_that_differ_name_the_first_key() {
    let mut rules = Rules::default();
    for (member, digest) in [(M1, 1), (M2, 2)] {
        let keys = move || {
            [(b"a".to_vec(), 0), (b"b\n".to_vec(), digest.into()), (b"c".to_vec(), digest.into())]
                .into()
        };
        rules.state_keys(mettle_platform::hook::KeyDigests::new(keys));
        rules.hear(0, member, Fact::Digested { index: 7, digest }, &Disks::default());
    }
    assert!(rules.take().1[0].reason.ends_with("; the first key that differs is b\\n"));
}

#[test]
fn different_states_show_their_first_different_row() {
    let mut rules = Rules::default();
    for digest in [1_u32, 2] {
        let rows = move || {
            [("lease 1", 5), ("lease 2", digest)]
                .map(|(name, ttl)| (name.to_owned(), format!("ttl {ttl}")))
                .into()
        };
        rules.state_keys(
            mettle_platform::hook::KeyDigests::new(std::collections::BTreeMap::new).with_rows(rows),
        );
        rules.hear(0, Member::of(digest), Fact::Digested { index: 7, digest }, &Disks::default());
    }
    let reason = &rules.take().1[0].reason;
    assert!(
        reason.ends_with("is lease 2: ttl 1 in the first state, and ttl 2 in the second"),
        "{reason}"
    );
}

#[test]
fn hashes_differ() {
    let facts = [
        (1, Fact::Hashed { revision: 64, compact_revision: 7, hash: 1 }),
        (2, Fact::Hashed { revision: 64, compact_revision: 9, hash: 2 }),
        (3, Fact::Hashed { revision: 64, compact_revision: 7, hash: 1 }),
        (3, Fact::Hashed { revision: 64, compact_revision: 9, hash: 1 }),
    ];
    assert_eq!(broken(&facts), [checks::HASHES_EQUAL]);
}

#[test]
fn a_check_without_a_case_has_no_count() {
    let mut rules = Rules::default();
    assert_eq!(rules.examined(), BTreeMap::new());
    rules.hear(0, M1, Fact::BeginsNewLog, &Disks::default());
    assert_eq!(rules.examined(), BTreeMap::from([(checks::PROMISES_KEPT, 1)]));
}

#[test]
fn a_repaired_disk_must_hold_promises_again() {
    let Fixture { mut rules, disks, .. } = Fixture::new();
    rules.disk_damaged(M2, Damage::FromNowOn, &disks);
    rules.hear(0, M2, Fact::BeginsNewLog, &disks);
    rules.hear(0, M2, Fact::Voted { term: 3, candidate: 1 }, &disks);
    assert_eq!(rules.take().1, []);
    rules.disk_repaired(M2);
    rules.hear(0, M2, Fact::Voted { term: 3, candidate: 1 }, &disks);
    assert_eq!(rules.take().1[0].rule, checks::VOTE_DURABLE);
}

#[test]
fn a_forced_member_may_apply_what_it_appended_even_if_its_disk_does_not_show_it() {
    let is_reported = |inherited_index, index| {
        let mut rules = Fixture::new().rules;
        rules.history.inherited_index = inherited_index;
        let disks = Disks::of([&[], &[], &[]]);
        let (entries, snapshot) = (&[(1, 1, 0), (2, 2, 0)], None);
        let opened = StorageEvent::Submitted { token: 0, hard_state: None, snapshot, entries };
        rules.check(0, M1, Event::Storage(&opened), &disks);
        rules.hear(0, M1, Fact::Applied { index, revision: 2 }, &disks);
        rules.take().1.iter().any(|it| it.rule == checks::APPLIED_COMMITTED)
    };
    assert!(!is_reported(Some(0), 2));
    assert!(is_reported(Some(0), 3), "the entry is not in its log");
    assert!(is_reported(None, 2), "the first epoch inherits nothing");
}

#[test]
fn a_wiped_member_may_start_before_its_epoch_ends() {
    let violations = |has_ended, index| -> Vec<&'static str> {
        let Fixture { mut rules, disks: empty, .. } = Fixture::new();
        let old = Disks::of([&[201, 11, 12, 13], &[], &[]]);
        rules.hear(0, M1, Fact::Acknowledged { term: 1, index: 3 }, &old);
        rules.disk_damaged(M1, Damage::Once, &old);
        rules.starts(M1, &empty);
        rules.is_between_epochs = has_ended;
        let recovered = Fact::Recovered { term: 0, vote: 0, start: 0, last: 0, digest: 0 };
        rules.hear(0, M1, recovered, &empty);
        let new = Disks::of([&[201, 11], &[], &[]]);
        rules.hear(0, M1, Fact::Acknowledged { term: 1, index }, &new);
        rules.take().1.iter().map(|it| it.rule).collect()
    };
    assert_eq!(violations(true, 1), Vec::<&str>::new());
    assert_eq!(violations(true, 2), [checks::ACKNOWLEDGED_DURABLE]);
    assert_eq!(violations(false, 1), [checks::PROMISES_KEPT]);
}

#[test]
fn between_epochs_a_member_is_compared_only_with_its_own_disk() {
    let violations = |is_between_epochs| {
        let mut run = Fixture::new();
        run.rules.is_between_epochs = is_between_epochs;
        let votes = [1, 2].map(|candidate| Fact::Voted { term: 3, candidate });
        [run.facts(&votes), run.facts(&[Fact::Committed { index: 1, term: 3, crc: 0 }])].concat()
    };
    let (own, twice) = (checks::VOTE_DURABLE, checks::ONE_VOTE);
    assert_eq!(violations(false), [own, twice, own, checks::COMMITTED_DURABLE]);
    assert_eq!(violations(true), [own, own]);
}

#[test]
fn only_an_outsider_may_commit_other_entries() {
    let is_reported = |outsider| {
        let mut run = Fixture::new();
        run.rules.history.outsiders.insert(Member::new(outsider), true);
        let commit = |term| Fact::Committed { index: 1, term, crc: 0 };
        run.rules.hear(0, Member::new(2), commit(2), &run.disks);
        run.facts(&[commit(3)]).contains(&checks::COMMITTED_EQUAL)
    };
    assert!(!is_reported(1) && !is_reported(2));
    assert!(is_reported(3));
}

#[test]
fn only_an_outsider_with_the_cluster_id_is_a_competing_cluster() {
    let is_contested = |outsider, may_compete| {
        let text = "title = 't'\nwhy = 'w'\n[cluster]\n";
        let scenario = mettle_scenarios::parse("x", "x", text, &[]).unwrap();
        let mut rules = Rules::of(&mettle_plans::planner::plan(&scenario, 1, &[], &[]), None);
        rules.history.outsiders.insert(outsider, may_compete);
        rules.hear(5, M1, Fact::BecameLeader { term: 2 }, &Disks::default());
        rules.model.is_impaired(M2, &[crate::model::Impairment::Contested], 5)
    };
    assert!(is_contested(M1, true));
    assert!(!is_contested(M1, false) && !is_contested(M2, true));
}
