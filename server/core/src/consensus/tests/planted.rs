//! Checks that the core's tests detect the bugs planted in the core.

use std::cell::Cell;
use std::sync::Once;

use proptest::test_runner::{Config, RngAlgorithm, TestError, TestRng, TestRunner};

use super::{paper, scripts, simulation};
use crate::probe::{self, Fact, Hook};

thread_local! {
    /// The planted bug that is enabled on this thread.
    static ENABLED: Cell<Option<&'static str>> = const { Cell::new(None) };
}

struct OneBug;

impl Hook for OneBug {
    fn probe(&self, _: &'static str) {}

    fn records_read(&self, _: u64) {}

    fn fact(&self, _: Fact) {}

    fn planted(&self, bug: &'static str) -> bool {
        ENABLED.get() == Some(bug)
    }
}

/// Runs `body` with the planted bug `bug` enabled.
fn with(bug: &'static str, body: impl FnOnce()) {
    static SET: Once = Once::new();
    SET.call_once(|| probe::set(Box::new(OneBug)));
    ENABLED.set(Some(bug));
    body();
    ENABLED.set(None);
}

/// Runs randomized simulations with `bug` enabled, and returns the first failure message, if any.
fn first_failure(bug: &'static str) -> Option<String> {
    let mut failure = None;
    with(bug, || {
        let config = Config {
            cases: 1000,
            max_shrink_iters: 0,
            failure_persistence: None,
            ..Config::default()
        };
        let rng = TestRng::deterministic_rng(RngAlgorithm::ChaCha);
        let mut runner = TestRunner::new_with_rng(config, rng);
        let outcome = runner.run(&simulation::story(), |story| {
            simulation::play(story);
            Ok(())
        });
        if let Err(TestError::Fail(reason, _)) = outcome {
            failure = Some(reason.message().to_owned());
        }
    });
    failure
}

fn assert_detected(bug: &'static str, words: &[&str]) {
    let said = first_failure(bug).unwrap_or_else(|| panic!("planted bug {bug} was not detected"));
    assert!(
        words.iter().any(|word| said.contains(word)),
        "planted bug {bug} caused an unexpected failure: {said}"
    );
}

/// Asserts that a golden script's output changes with `bug` enabled, and matches without it.
fn assert_script_changes(bug: &'static str, story: &str) {
    let mut is_same = true;
    with(bug, || is_same = scripts::matches_recorded_output(story));
    assert!(!is_same, "output of script {story} is unchanged with planted bug {bug}");
    assert!(
        scripts::matches_recorded_output(story),
        "output of script {story} differs even without planted bug {bug}"
    );
}

#[test]
fn r2_a_leader_counts_itself_before_its_disk() {
    assert_script_changes("ack_before_durable", "election_single_voter");
    assert_detected("ack_before_durable", &["not durable on a quorum"]);
}

#[test]
fn r17_a_delayed_response_confirms_a_later_read() {
    assert_script_changes(
        "late_response_confirms_read",
        "read_index_late_answer_confirms_no_later_attempt",
    );
}

#[test]
fn c1_a_vote_is_forgotten() {
    assert_script_changes("vote_not_persisted", "restart_keeps_the_vote");
    let mut outcome = Ok(());
    with("vote_not_persisted", || {
        outcome = std::panic::catch_unwind(paper::f2_a_vote_outlives_a_power_loss);
    });
    assert!(outcome.is_err(), "two leaders in one term were not detected");
}

#[test]
fn c2_an_entry_of_an_older_term_is_committed_by_counting() {
    assert_script_changes(
        "commit_old_term_by_count",
        "figure_8_older_term_is_not_committed_by_counting",
    );
}

#[test]
fn c3_a_read_before_the_first_commit_of_the_term() {
    assert_script_changes("read_before_term_commit", "read_index_waits_for_the_terms_first_commit");
}

#[test]
fn c4_an_append_is_accepted_before_it_is_durable() {
    assert_detected("follower_acks_before_durable", &["not durable on a quorum"]);
}

#[test]
fn c6_an_append_skips_the_consistency_check() {
    assert_detected(
        "append_ignores_previous_entry",
        &["applied a different", "safety violation", "agree at", "not durable on", "but it was"],
    );
}

#[test]
fn m73_the_read_index_ignores_a_followers_commit() {
    assert_detected("read_index_ignores_follower_commit", &["stale read"]);
}

#[test]
fn c8_leadership_is_kept_without_a_quorum() {
    assert_script_changes("no_check_quorum", "checkquorum_leader_steps_down");
}

#[test]
fn c9_a_returning_member_disturbs_the_cluster() {
    assert_script_changes("no_pre_vote", "prevote_returning_member_does_not_disturb");
}
