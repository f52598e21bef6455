//! Compares the checker with searches that execute every schedule of a tiny history.

use std::collections::BTreeMap;

use mettle_transactions::{History, Model, Options, Outcome, Step, Transaction, check};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};

const KEYS: i64 = 2;

type Store = BTreeMap<i64, Vec<i64>>;

#[derive(Clone, Debug)]
struct Drawn {
    /// The key of each step, and whether it writes.
    steps: Vec<(i64, bool)>,
    /// For each step, how many commits it is behind.
    lags: Vec<usize>,
    call: u64,
    length: u64,
}

#[derive(Clone, Debug)]
struct Executed {
    /// The key of each step, and its value or what it read.
    steps: Vec<(i64, Result<i64, Vec<i64>>)>,
    call: u64,
    end: u64,
}

fn write(model: Model, store: &mut Store, key: i64, value: i64) {
    let list = store.entry(key).or_default();
    if model == Model::RwRegister {
        list.clear();
    }
    list.push(value);
}

/// Executes transactions on a database whose reads may be old. A last one reads every key, after all others.
fn execute(model: Model, drawn: &[Drawn]) -> Vec<Executed> {
    let reads = (0..KEYS).map(|key| (key, false)).collect();
    let last = Drawn { steps: reads, lags: vec![0; KEYS as usize], call: 100, length: 0 };
    let mut stores = vec![Store::new()];
    let mut value = 0;
    let mut history = Vec::new();
    for Drawn { steps, lags, call, length } in drawn.iter().chain([&last]) {
        let mut executed =
            Executed { steps: Vec::new(), call: 2 * call, end: 2 * (call + length) + 1 };
        let with_own_writes = |lag: usize, executed: &Executed| {
            let mut store = stores[stores.len().saturating_sub(1 + lag)].clone();
            for (key, step) in &executed.steps {
                if let Ok(value) = step {
                    write(model, &mut store, *key, *value);
                }
            }
            store
        };
        for (&(key, is_write), lag) in steps.iter().zip(lags) {
            value += 1;
            let seen = with_own_writes(*lag, &executed).remove(&key).unwrap_or_default();
            executed.steps.push((key, if is_write { Ok(value) } else { Err(seen) }));
        }
        stores.push(with_own_writes(0, &executed));
        history.push(executed);
    }
    history
}

/// Applies a transaction to a store. Returns whether its reads are right.
fn apply(model: Model, transaction: &Executed, store: &mut Store) -> bool {
    transaction.steps.iter().fold(true, |is_right, (key, step)| match step {
        Ok(value) => {
            write(model, store, *key, *value);
            is_right
        }
        Err(seen) => is_right && store.get(key).cloned().unwrap_or_default() == *seen,
    })
}

/// Tries every order of commits, and for each transaction every snapshot that its level allows.
fn is_legal(model: Model, level: &str, left: &[&Executed], stores: &[Store]) -> bool {
    let latest = &stores[stores.len() - 1];
    let snapshots =
        if level == "snapshot-isolation" { stores } else { &stores[stores.len() - 1..] };
    let may_commit = |transaction: &Executed, snapshot: &Store| {
        let mut written = transaction.steps.iter().filter(|(_, step)| step.is_ok());
        written.all(|(key, _)| snapshot.get(key) == latest.get(key))
            && apply(model, transaction, &mut snapshot.clone())
    };
    left.is_empty()
        || (0..left.len()).any(|index| {
            let mut rest = left.to_vec();
            let next = rest.remove(index);
            let mut after = latest.clone();
            apply(model, next, &mut after);
            (level != "strict-serializable" || rest.iter().all(|other| next.call < other.end))
                && snapshots.iter().any(|snapshot| may_commit(next, snapshot))
                && is_legal(model, level, &rest, &[stores, &[after]].concat())
        })
}

fn passes(model: Model, level: &str, executed: &[Executed]) -> bool {
    let mut history = History::new(model);
    for (id, transaction) in (0..).zip(executed) {
        let step = |(key, step): &(i64, Result<i64, Vec<i64>>)| match step {
            Ok(value) => Step::Write((*key).into(), (*value).into()),
            Err(seen) => {
                Step::Read((*key).into(), seen.iter().map(|value| (*value).into()).collect())
            }
        };
        let mut head = Transaction::new(id, id, Outcome::Committed);
        head.call = Some(transaction.call);
        head.end = transaction.end;
        history.push(head, &transaction.steps.iter().map(step).collect::<Vec<_>>()).unwrap();
    }
    let mut options = Options::new(level.parse().unwrap());
    options.assumptions.push("wfr-keys".parse().unwrap());
    if level == "strict-serializable" {
        options.assumptions.push("linearizable-keys".parse().unwrap());
    }
    check(&history, &options).anomalies.is_empty()
}

fn transaction() -> impl Strategy<Value = Drawn> {
    let steps = prop::collection::vec((0..KEYS, any::<bool>()), 1..=3);
    let lags = prop_oneof![
        (0..3_usize).prop_map(|lag| vec![lag; 3]),
        Just(vec![0; 3]),
        prop::collection::vec(0..3_usize, 3)
    ];
    (steps, lags, 0..3_u64, 0..4_u64).prop_map(|(steps, lags, call, length)| Drawn {
        steps,
        lags,
        call,
        length,
    })
}

#[test]
fn the_verdict_is_that_of_a_search_through_all_schedules() {
    let config = Config {
        cases: 3000,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..Config::default()
    };
    let verdicts = std::cell::RefCell::new(BTreeMap::new());
    proptest!(config, |(drawn in prop::collection::vec(transaction(), 1..=4))| {
        for model in [Model::ListAppend, Model::RwRegister] {
            let executed = execute(model, &drawn);
            // An old list with the transaction's own append at its end is one that never existed.
            let reads_own_write = |transaction: &Drawn| {
                let follows_write = |(index, (key, is_write)): (usize, &(i64, bool))| {
                    !is_write && transaction.steps[..index].contains(&(*key, true))
                };
                transaction.steps.iter().enumerate().any(follows_write)
            };
            prop_assert!(passes(model, "read-committed", &executed) || drawn.iter().any(reads_own_write));
            for level in ["snapshot-isolation", "serializable", "strict-serializable"] {
                let is_legal = is_legal(model, level, &Vec::from_iter(&executed), &[Store::new()]);
                let passes = passes(model, level, &executed);
                // A register hides the order of its versions, so the checker may miss an anomaly.
                let is_right = passes == is_legal || passes && model == Model::RwRegister;
                prop_assert!(is_right, "{model:?} at {level}: legal is {is_legal}: {executed:?}");
                *verdicts.borrow_mut().entry((level, passes)).or_insert(0) += 1;
            }
        }
    });
    let verdicts = verdicts.into_inner();
    assert!(verdicts.len() == 6 && verdicts.values().all(|count| *count > 300), "{verdicts:?}");
}
