//! Each test has a failure that is excused, and some just outside the excuse's scope.

use mettle_observe::spec::RunSpec;
use mettle_scenarios::checks;

use super::*;

const M1: Member = Member::new(1);
const M2: Member = Member::new(2);

fn three_members() -> Model {
    Model::of(&RunSpec::from(&crate::target::test_plan("members = 3")))
}

#[test]
fn a_deviation_needs_a_release_that_has_it() {
    let model = Model::default();
    let is_excused = |error| deviation(&model, &table::SILENT_DENIAL, error);
    let silent = "Observe stream without a message";
    assert!(!is_excused(silent), "the release is unknown");
    Versions::report(&model, M1, "2.3.8", 0);
    assert!(!is_excused(silent));
    Versions::report(&model, M2, "3.8.0-alpha.0", 0);
    assert!(is_excused(silent) && !is_excused("Lock without a message"));
    let is_stale = |model| deviation(model, &table::STALE_TOKEN, "token of a lost history");
    assert!(is_stale(&model) && !is_stale(&Model::default()));
}

#[test]
fn only_etcd_may_leave_its_first_files_unsynced() {
    let model = Model::default();
    assert!(unsynced_first_files(&model, M1, Some(Release(3, 8, 0))));
    assert!(!unsynced_first_files(&model, M1, None));
}

#[test]
fn only_a_stream_of_the_current_revision_may_be_overtaken() {
    let (model, compacted) =
        (Model::default(), "etcdserver: mvcc: required revision has been compacted");
    assert!(overtaken_stream(&model, 0, compacted) && !overtaken_stream(&model, 7, compacted));
    assert!(!overtaken_stream(&model, 0, "required revision is a future revision"));
    assert_eq!(model.excuses().of(&table::OVERTAKEN_STREAM), 1);
}

#[test]
fn only_a_lost_quorum_excuses_an_outage() {
    let (model, budget) = (three_members(), FaultBudget::new(3, true));
    let rules = ["converge", checks::MONITORING, checks::LAST_COPY];
    let excused = || rules.map(|check| no_intact_quorum(&model, &budget, check));
    assert_eq!(excused(), [false; 3]);
    budget.damage(&[M1, M2], &[]).unwrap();
    assert_eq!(excused(), [true, true, false]);
    budget.repaired(M1);
    assert_eq!(excused(), [false; 3]);
}

#[test]
fn only_a_doubtful_member_is_unpredicted() {
    let model = Model::default();
    let is_excused = |member, rule| model.excuses_now(&table::UNPREDICTED, [M1], member, rule);
    assert!(is_excused(M1, checks::MUST_SERVE) && !is_excused(M2, checks::MUST_SERVE));
    assert!(!is_excused(M1, checks::SAYS_WHY));
}

#[test]
fn only_the_member_with_a_foreign_disk_may_stay_down() {
    let model = Model::default();
    model.impair(M1, Impairment::ForeignDisk, 5);
    model.impair(M2, Impairment::Damaged, 5);
    assert!(foreign_disk(&model, M1, 9) && !foreign_disk(&model, M2, 9));
    assert!(!foreign_disk(&model, M1, 4));
}

#[test]
fn an_impairment_excuses_nothing_after_its_end() {
    let cases = [
        (table::REPLACED_DATA, Impairment::Displaced, checks::SLOW_READER, false),
        (table::REPLACED_DATA, Impairment::Maintained, checks::ADMIN_RESULT, false),
        (table::IMPAIRED_LEADER, Impairment::Targeted, checks::SINGLE_COPY, false),
        (table::EARLY_COMPACTION, Impairment::ClockDrift, checks::RETENTION_KEPT, true),
        (table::DOWNGRADE, Impairment::Downgrading, checks::AUTH_SET_UP, true),
    ];
    let model = Model::default();
    for (excuse, kind, rule, covers_peers) in cases {
        model.impair(M1, kind, 10);
        model.restore(M1, kind, 20);
        let covers = |member, since_ns: u64, rule| {
            model.excuses_rule(&excuse, &[kind], (member, since_ns..=30), rule)
        };
        assert!(covers(M1, 19, rule) && !covers(M1, 20, rule), "{}", excuse.name);
        assert_eq!(covers(M2, 19, rule), covers_peers, "{}", excuse.name);
        assert!(!covers(M1, 19, checks::LAST_COPY), "{}", excuse.name);
    }
    let is_disturbed = |since_ns| disturbed_call(&model, [(1, 10..20)].into_iter(), since_ns);
    assert!(is_disturbed(19) && !is_disturbed(20));
}

#[test]
fn only_a_fault_of_a_clock_excuses_the_age_of_a_token() {
    let is_excused = |name: &str, lifetime, rule| {
        let (name, target) = (name.to_owned(), String::new());
        let fault = FaultSpan {
            id: 1,
            name,
            target,
            members: Vec::new(),
            sides: None,
            start_ns: 10,
            end_ns: Some(20),
        };
        wrong_clock(&Model::default(), &[fault], lifetime, rule)
    };
    assert!(is_excused("clock_step", 19..=30, checks::AUTH_TOKEN_ENDS));
    assert!(!is_excused("clock_step", 20..=30, checks::AUTH_TOKEN_ENDS));
    assert!(!is_excused("clock_step", 0..=9, checks::AUTH_TOKEN_ENDS));
    assert!(!is_excused("clock_step", 19..=30, checks::AUTH_DECISION));
    assert!(!is_excused("pause", 19..=30, checks::AUTH_TOKEN_ENDS));
}
