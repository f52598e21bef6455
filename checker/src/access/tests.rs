//! Small legal histories, and the one change that makes each of them illegal.

use super::*;

fn broken(history: &AccessHistory) -> Vec<&'static str> {
    let mut report = empty_report();
    check(history, &mut report);
    let checks = report.checks.into_iter();
    checks.filter(|check| check.verdict != Verdict::Legal).map(|check| check.name).collect()
}

/// User 0 may read slot 0 from time 11. A revocation is sent at 20, and acknowledged at `revoked_ns`.
fn policy(revoked_ns: Option<u64>) -> AccessHistory {
    let permission = Setting::Permission { role: 0, slot: 0 };
    let change = |setting, value, call_ns, return_ns| Change { setting, value, call_ns, return_ns };
    let changes = vec![
        change(Setting::Role { user: 0, role: 0 }, 1, 1, Some(2)),
        change(Setting::Enabled, 1, 3, Some(4)),
        change(permission, READ, 10, Some(11)),
        change(permission, 0, 20, revoked_ns),
        change(Setting::Password { user: 0 }, 1, 50, Some(51)),
    ];
    AccessHistory { changes, ..AccessHistory::default() }
}

fn attempt(needs: &[Need], is_allowed: bool, since_ns: u64) -> Attempt {
    let (what, user, needs) = (String::new(), Some((0, 0)), needs.to_vec());
    Attempt { what, user, is_signed: false, needs, is_allowed, since_ns, return_ns: since_ns + 2 }
}

fn verdicts(revoked_ns: Option<u64>, attempt: Attempt) -> Vec<&'static str> {
    broken(&AccessHistory { attempts: vec![attempt], ..policy(revoked_ns) })
}

const NONE: [&str; 0] = [];

#[test]
fn a_request_agrees_with_a_policy_that_was_current_during_it() {
    let read =
        |is_allowed, since_ns| verdicts(Some(25), attempt(&[Need::Read(0)], is_allowed, since_ns));
    assert_eq!([read(true, 5), read(true, 26)], [[ALLOWED]; 2]);
    assert_eq!(read(false, 12), [DENIED]);
    for (is_allowed, since_ns) in
        [(false, 5), (true, 9), (false, 9), (true, 12), (true, 24), (false, 19)]
    {
        assert_eq!(read(is_allowed, since_ns), NONE, "allowed: {is_allowed}, at {since_ns}");
    }
}

#[test]
fn a_change_of_unknown_outcome_allows_both_results_for_ever() {
    for is_allowed in [true, false] {
        assert_eq!(verdicts(None, attempt(&[Need::Read(0)], is_allowed, 40)), NONE);
    }
}

#[test]
fn a_signed_token_outlives_its_password_only_where_no_permission_is_needed() {
    let signed = |needs| verdicts(None, Attempt { is_signed: true, ..attempt(needs, true, 60) });
    assert_eq!(signed(&[]), NONE);
    assert_eq!(signed(&[Need::Read(0)]), [ALLOWED]);
}

#[test]
fn every_need_counts_and_so_do_the_credentials() {
    for need in [Need::Write(0), Need::Read(1), Need::Admin] {
        assert_eq!(verdicts(None, attempt(&[Need::Read(0), need], true, 12)), [ALLOWED]);
    }
    assert_eq!(verdicts(None, attempt(&[], true, 60)), [ALLOWED], "the password has changed");
    let anonymous =
        |since_ns| verdicts(None, Attempt { user: None, ..attempt(&[], true, since_ns) });
    assert_eq!((anonymous(0), anonymous(5)), (vec![], vec![ALLOWED]));
}

fn tenure(token: i64, return_ns: u64, writes: &[(u64, i64)]) -> Tenure {
    let writes = writes.iter().map(|&(call_ns, revision)| FencedWrite { call_ns, revision });
    let (what, writes) = (String::new(), writes.collect());
    Tenure { what, token: Some(token), revision: token, return_ns, lease_ended: None, writes }
}

fn after_a_holder(second: Tenure) -> Vec<&'static str> {
    let tenures = vec![tenure(2, 10, &[(11, 4), (15, 6)]), second];
    broken(&AccessHistory { tenures, ..AccessHistory::default() })
}

#[test]
fn holders_neither_overlap_nor_interleave() {
    assert_eq!(after_a_holder(tenure(3, 20, &[(21, 8)])), NONE);
    assert_eq!(after_a_holder(tenure(3, 14, &[])), [EXCLUSIVE]);
    assert_eq!(after_a_holder(tenure(3, 16, &[(17, 5)])), [EXCLUSIVE]);
}

#[test]
fn a_lease_may_end_only_after_the_lock_was_granted() {
    let ended = |at, revision| {
        after_a_holder(Tenure { lease_ended: Some(at), revision, ..tenure(3, 20, &[]) })
    };
    assert_eq!(ended(8, 7), NONE);
    assert_eq!([ended(8, 8), ended(5, 3)], [[LEASE_ALIVE]; 2]);
}

#[test]
fn the_reported_leader_never_goes_back() {
    let reported = |leaders, observed| {
        let tenures = vec![tenure(3, 20, &[])];
        broken(&AccessHistory { tenures, leaders, observed, ..AccessHistory::default() })
    };
    assert_eq!(reported(vec![(19, 2), (21, 3)], vec![vec![2, 2, 3], vec![2]]), NONE);
    assert_eq!(reported(vec![(21, 2)], vec![]), [LEADER_ORDER]);
    assert_eq!(reported(vec![], vec![vec![3, 2]]), [LEADER_ORDER]);
}

#[test]
fn a_violation_names_the_keys_and_the_policy() {
    let attempts = vec![attempt(&[Need::Read(0)], true, 26)];
    let saved = serde_json::to_string(&AccessHistory { attempts, ..policy(Some(25)) }).unwrap();
    let mut report = empty_report();
    check(&serde_json::from_str(&saved).unwrap(), &mut report);
    let text = format!("{:?}", report.verdict);
    assert!(text.contains("u0 has role r0; role r0 may not access the keys under !a/0"), "{text}");
}
