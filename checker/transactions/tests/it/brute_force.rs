//! Compares the checker, at every level and without assumptions, with searches through every order of a tiny history.

use mettle_transactions::{Level, Model, Options, Outcome, check};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;

use crate::database::{self, Executed, Store, write};
use crate::definitions::legal_levels;

const MODELS: [Model; 2] = [Model::ListAppend, Model::RwRegister];

fn histories(model: Model, count: usize) -> impl Iterator<Item = Vec<Executed>> {
    let (mut runner, strategy) = (TestRunner::deterministic(), database::transactions());
    (0..count)
        .map(move |_| database::execute(model, &strategy.new_tree(&mut runner).unwrap().current()))
}

/// Applies a transaction to a store. Returns whether its reads are right.
fn apply(model: Model, transaction: &Executed, store: &mut Store) -> bool {
    transaction.steps.iter().fold(true, |is_right, (key, step)| match step {
        Ok(value) => {
            write(model, store, (*key, *value));
            is_right
        }
        Err(seen) => is_right && store.get(key).cloned().unwrap_or_default() == *seen,
    })
}

/// Executes every order of commits, and for each transaction every snapshot that its level allows.
fn has_schedule(model: Model, level: &str, left: &[&Executed], stores: &[Store]) -> bool {
    let latest = &stores[stores.len() - 1];
    let snapshots =
        if level == "snapshot-isolation" { stores } else { &stores[stores.len() - 1..] };
    let may_commit = |transaction: &Executed, snapshot: &Store| {
        transaction.writes().all(|(key, _)| snapshot.get(&key) == latest.get(&key))
            && apply(model, transaction, &mut snapshot.clone())
    };
    left.is_empty()
        || (0..left.len()).any(|index| {
            let mut rest = left.to_vec();
            let next = rest.remove(index);
            let mut after = latest.clone();
            apply(model, next, &mut after);
            snapshots.iter().any(|snapshot| may_commit(next, snapshot))
                && has_schedule(model, level, &rest, &[stores, &[after]].concat())
        })
}

#[test]
fn the_definitions_allow_what_a_database_can_execute() {
    for model in MODELS {
        let has_committed =
            |it: &Vec<Executed>| it.iter().all(|it| it.outcome == Outcome::Committed);
        for executed in histories(model, 100).filter(has_committed) {
            for (level, is_legal) in Level::all().zip(legal_levels(model, &executed)) {
                let level = level.to_string();
                if ["snapshot-isolation", "serializable"].contains(&&*level) {
                    let all = Vec::from_iter(&executed);
                    let has_schedule = has_schedule(model, &level, &all, &[Store::new()]);
                    assert_eq!(has_schedule, is_legal, "{model:?} at {level}: {executed:?}");
                }
            }
        }
    }
}

/// `--nocapture` prints the share of the broken histories that is found at each level.
fn compare(model: Model, count: usize) {
    let mut tallies = vec![(0_u32, 0_u32, None); Level::all().count()];
    for executed in histories(model, count) {
        let history = database::history(model, &executed);
        let legal = legal_levels(model, &executed);
        for ((level, is_legal), tally) in Level::all().zip(legal).zip(&mut tallies) {
            let report = check(&history, &Options::new(level));
            let explanation = report.explanation();
            assert!(!is_legal || explanation.is_none(), "{level}: {explanation:?}: {executed:?}");
            for named in report.anomalies.iter().flat_map(|anomaly| &anomaly.rules_out) {
                let is_legal = Level::all().zip(legal).any(|it| it == (*named, true));
                assert!(!is_legal, "{named} is not ruled out: {explanation:?}: {executed:?}");
            }
            tally.0 += u32::from(!is_legal);
            tally.1 += u32::from(explanation.is_some());
            if !is_legal && explanation.is_none() {
                tally.2.get_or_insert_with(|| format!("{executed:?}"));
            }
        }
    }
    for (level, (broken, found, missed)) in Level::all().zip(tallies) {
        println!("{model:?} at {level}: found {found} of {broken} broken");
        // This level allows reads that disagree, but its definition here has only reads of one list.
        let is_defined = !level.to_string().ends_with("read-uncommitted");
        assert!(!is_defined || broken > 0 && 100 * found >= 95 * broken, "{level}: {missed:?}");
    }
}

#[test]
fn lists_agree_with_the_definitions() {
    compare(Model::ListAppend, 150);
}

#[test]
fn registers_agree_with_the_definitions() {
    compare(Model::RwRegister, 150);
}

#[test]
#[ignore = "slow: `cargo ci all` runs it"]
fn many_histories_agree_with_the_definitions() {
    for model in MODELS {
        compare(model, 4_000);
    }
}
