//! Draws tiny histories from a database whose reads may be old or wrong.

use std::collections::BTreeMap;

use mettle_transactions::{History, Model, Outcome, Step, Transaction};
use proptest::prelude::*;

pub(crate) const KEYS: i64 = 2;

pub(crate) type Store = BTreeMap<i64, Vec<i64>>;

#[derive(Clone, Debug)]
pub(crate) struct Drawn {
    /// The key of each step, and whether it writes.
    steps: Vec<(i64, bool)>,
    /// For each step, how many commits it is behind.
    lags: Vec<usize>,
    /// Its first read of a register instead returns this one of all writes, if that is another's to the same key.
    stray: Option<usize>,
    /// How it ends, and whether it takes effect.
    ending: (Outcome, bool),
    client: u64,
    call: u64,
    length: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Executed {
    /// The key of each step, and its value or what it read.
    pub(crate) steps: Vec<(i64, Result<i64, Vec<i64>>)>,
    pub(crate) outcome: Outcome,
    pub(crate) client: u64,
    pub(crate) call: u64,
    pub(crate) end: u64,
}

impl Executed {
    pub(crate) fn writes(&self) -> impl Iterator<Item = (i64, i64)> {
        self.steps.iter().filter_map(|(key, step)| Some((*key, *step.as_ref().ok()?)))
    }
}

pub(crate) fn write(model: Model, store: &mut Store, (key, value): (i64, i64)) {
    let list = store.entry(key).or_default();
    if model == Model::RwRegister {
        list.clear();
    }
    list.push(value);
}

fn transaction() -> impl Strategy<Value = Drawn> {
    let steps = prop::collection::vec((0..KEYS, any::<bool>()), 1..=3);
    let lags = prop_oneof![
        (0..3_usize).prop_map(|lag| vec![lag; 3]),
        Just(vec![0; 3]),
        prop::collection::vec(0..3_usize, 3)
    ];
    let ending = prop_oneof![
        10 => Just((Outcome::Committed, true)),
        1 => Just((Outcome::Aborted, false)),
        2 => any::<bool>().prop_map(|has_effect| (Outcome::Unknown, has_effect)),
    ];
    let stray = prop::option::weighted(0.2, 0..6_usize);
    (steps, lags, stray, ending, 0..2_u64, 0..5_u64, 0..4_u64).prop_map(
        |(steps, lags, stray, ending, client, call, length)| Drawn {
            steps,
            lags,
            stray,
            ending,
            client,
            call,
            length,
        },
    )
}

/// Draws two to five transactions. Half of the histories have another, which reads every key after all others.
pub(crate) fn transactions() -> impl Strategy<Value = Vec<Drawn>> {
    let last = Drawn {
        steps: (0..KEYS).map(|key| (key, false)).collect(),
        lags: vec![0; KEYS as usize],
        stray: None,
        ending: (Outcome::Committed, true),
        client: 0,
        call: 100,
        length: 0,
    };
    (prop::collection::vec(transaction(), 2..=5), prop::option::of(Just(last)))
        .prop_map(|(all, last)| all.into_iter().chain(last).collect())
}

/// Returns the transactions in the order of their calls.
pub(crate) fn execute(model: Model, drawn: &[Drawn]) -> Vec<Executed> {
    let mut stores = vec![Store::new()];
    let mut value = 0;
    let mut history = Vec::new();
    for Drawn { steps, lags, ending, client, call, length, .. } in drawn {
        let (call, end) = (2 * call, 2 * (call + length) + 1);
        let mut executed =
            Executed { steps: Vec::new(), outcome: ending.0, client: *client, call, end };
        let with_own_writes = |lag: usize, executed: &Executed| {
            let mut store = stores[stores.len().saturating_sub(1 + lag)].clone();
            executed.writes().for_each(|own| write(model, &mut store, own));
            store
        };
        for (&(key, is_write), lag) in steps.iter().zip(lags) {
            value += 1;
            let seen = with_own_writes(*lag, &executed).remove(&key).unwrap_or_default();
            executed.steps.push((key, if is_write { Ok(value) } else { Err(seen) }));
        }
        if ending.1 {
            stores.push(with_own_writes(0, &executed));
        }
        history.push(executed);
    }
    let writes: Vec<(i64, i64)> = history.iter().flat_map(Executed::writes).collect();
    for (executed, drawn) in history.iter_mut().zip(drawn).filter(|_| model == Model::RwRegister) {
        let stray = drawn.stray.and_then(|index| writes.get(index).copied());
        let Some((key, value)) = stray.filter(|it| executed.writes().all(|own| own != *it)) else {
            continue;
        };
        if let Some(read) = executed.steps.iter_mut().find(|it| it.0 == key && it.1.is_err()) {
            read.1 = Err(vec![value]);
        }
    }
    history.sort_by_key(|executed| executed.call);
    // A client that is still waiting cannot begin another transaction, so a new one does.
    let mut busy_until = BTreeMap::new();
    for (new_client, executed) in (2..).zip(&mut history) {
        if busy_until.get(&executed.client).is_some_and(|end| executed.call < *end) {
            executed.client = new_client;
        }
        let is_unknown = executed.outcome == Outcome::Unknown;
        busy_until.insert(executed.client, if is_unknown { u64::MAX } else { executed.end });
    }
    history
}

pub(crate) fn history(model: Model, executed: &[Executed]) -> History {
    let mut history = History::new(model);
    for (id, transaction) in (0..).zip(executed) {
        let step = |(key, step): &(i64, Result<i64, Vec<i64>>)| match step {
            Ok(value) => Step::Write((*key).into(), (*value).into()),
            Err(seen) => {
                Step::Read((*key).into(), seen.iter().map(|value| (*value).into()).collect())
            }
        };
        let mut head = Transaction::new(id, transaction.client, transaction.outcome);
        head.call = Some(transaction.call);
        head.end = transaction.end;
        history.push(head, &transaction.steps.iter().map(step).collect::<Vec<_>>()).unwrap();
    }
    history
}
