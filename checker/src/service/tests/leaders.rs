//! Tests which leader changes a fault explains.

use expect_test::expect;

use super::*;

#[test]
fn a_leader_needs_a_cause() {
    let mut run = healthy_run();
    run.leader(2, 30_000);
    run.assert_violation(LEADER, &expect!["m2 became leader of term 3 at 30.000000 s, 30 s after the run started, with all members healthy: the previous leader m1 and a quorum had been healthy throughout"]);
    run.fault("kill of m1", &[1], &[], 29_000..29_500);
    assert_eq!(run.broken(), [""; 0]);
}

/// Without pre-vote, a member that rejoins with a higher term would depose a healthy leader.
#[test]
fn rejoining_follower_must_not_depose_the_leader() {
    let mut run = healthy_run();
    run.fault("isolate of m3", &[3], &[1, 2], 20_000..30_000);
    run.leader(2, 30_200);
    run.assert_violation(LEADER, &expect!["m2 became leader of term 3 at 30.200000 s, 200 ms after the isolate of m3 ended, with all members healthy: the previous leader m1 and a quorum had been healthy throughout"]);
    run.fault("pause of m1", &[1], &[], 28_000..29_000);
    assert_eq!(run.broken(), [""; 0], "a fault affected the leader too");
}

/// The killed member may have been a candidate, and may have persisted a higher term.
#[test]
fn term_from_before_the_election_may_depose_the_leader() {
    let mut run = healthy_run();
    run.fault("pause of m1", &[1], &[], 19_000..19_950);
    run.fault("kill of m3", &[3], &[], 19_900..30_000);
    run.leader(1, 20_000);
    run.leader(1, 30_200);
    assert_eq!(run.broken(), [""; 0]);
    run.leader(1, 50_000);
    assert_eq!(run.broken(), [LEADER], "only one election is exempt");
}

/// The transferee persisted its new term and crashed before any peer saw that term.
#[test]
fn returning_transferee_may_depose_the_leader() {
    let scenario = |asked: &str, member: u64, killed_ms: u64| {
        let mut run = healthy_run();
        run.fault(asked, &[member], &[], 20_000..22_000);
        run.fault("kill of m3", &[3], &[], killed_ms..35_000);
        run.leader(1, 35_200);
        run
    };
    let mut run = scenario("move_leader of m1", 1, 20_010);
    assert_eq!(run.broken(), [""; 0]);
    run.leader(1, 50_000);
    assert_eq!(run.broken(), [LEADER], "only one election is exempt");
    assert_eq!(scenario("move_leader of m1", 1, 19_000).broken(), [LEADER], "m3 was already down");
    assert_eq!(
        scenario("move_leader of m1", 1, 23_000).broken(),
        [LEADER],
        "the transfer had ended"
    );
    assert_eq!(
        scenario("move_leader of m2", 2, 20_010).broken(),
        [LEADER],
        "m2 was not the leader"
    );
    assert_eq!(
        scenario("slow disk of m1", 1, 20_010).broken(),
        [LEADER],
        "no transfer was requested"
    );
}

/// The candidate persisted its new term and crashed before any peer saw it. The paused leader then resumed.
#[test]
fn returning_candidate_may_depose_the_leader() {
    let scenario = |paused: u64, killed_ms: u64| {
        let mut run = healthy_run();
        run.fault("pause", &[paused], &[], 20_000..22_000);
        run.fault("kill of m3", &[3], &[], killed_ms..35_000);
        run.leader(1, 35_200);
        run
    };
    let mut run = scenario(1, 21_400);
    assert_eq!(run.broken(), [""; 0]);
    run.leader(1, 50_000);
    assert_eq!(run.broken(), [LEADER], "only one election is exempt");
    assert_eq!(scenario(1, 19_000).broken(), [LEADER], "m3 was already down");
    assert_eq!(scenario(1, 23_000).broken(), [LEADER], "the leader had resumed");
    assert_eq!(scenario(2, 21_400).broken(), [LEADER], "m2 was not the leader");
}

#[test]
fn a_member_that_comes_back_without_a_later_term_explains_no_election() {
    let scenario = |candidate: u64, at_ms: u64| {
        let mut run = healthy_run();
        run.fault("pause of m1", &[1], &[], 20_000..22_000);
        run.fault("kill of m3", &[3], &[], 21_400..35_000);
        let term = run.leaders.last().expect("the run has a leader").term + 1;
        run.candidacies = Some(vec![Candidacy { at_ns: at_ms * MS, member: candidate, term }]);
        run.leader(1, 35_200);
        run.broken()
    };
    assert_eq!(scenario(3, 21_399), [""; 0], "m3 crashed with the higher term");
    assert_eq!(scenario(3, 35_010), [""; 0], "m3 received delayed pre-votes");
    assert_eq!(scenario(2, 35_100), [LEADER], "m2 started the term after all faults ended");
}

/// A paused candidate may receive its votes after another member has become leader.
#[test]
fn leader_of_an_obsolete_term_is_ignored() {
    let mut run = healthy_run();
    run.fault("pause of m1", &[1], &[], 19_000..20_100);
    run.leader(2, 20_000);
    run.leaders.push(LeaderChange { at_ns: 20_101 * MS, member: 1, term: 2 });
    run.fault("pause of m2", &[2], &[], 30_000..31_000);
    run.leader(3, 30_900);
    assert_eq!(run.broken(), [""; 0]);
}

/// In a long crash loop, the member occasionally becomes leader and then crashes again.
#[test]
fn faulty_leader_may_be_replaced() {
    let mut run = healthy_run();
    run.fault("crash_loop of m1", &[1], &[], 20_000..40_000);
    run.leader(2, 21_000);
    run.leader(1, 23_000);
    run.leader(2, 24_000);
    assert_eq!(run.broken(), [""; 0]);
    run.leader(3, 35_000);
    assert_eq!(run.broken(), [LEADER], "no fault affected leader m2");
}

#[test]
fn fault_allows_a_few_elections() {
    let mut run = healthy_run();
    run.fault("kill of m1", &[1], &[], 29_000..29_500);
    run.leader(2, 30_000);
    run.leader(3, 31_000);
    assert_eq!(run.broken(), [""; 0]);
    run.leader(2, 32_000);
    run.assert_violation(ELECTIONS, &expect!["from 29.000000 s, when the kill of m1 began, there were 3 leader changes within 5.5 s; only 2 are allowed for 1 fault lasting 500 ms"]);
}
