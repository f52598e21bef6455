//! Long histories of a store whose reads lag, or whose crashes lose recent writes. It passes if it promises no more, and
//! otherwise the failure has the right name.

use mettle_workloads::{History, Model, Moment, Operation, Outcome, Promises};
use serde_json::{Value, json};

use crate::random::Random;

/// How far reads lag, and how far back a crash reaches, in ticks.
const WINDOW: u64 = 60;
const OPERATIONS: u64 = 100;
const KEYS: u64 = 2;

/// The tick, the key and the value of each write that the store has.
type Writes = Vec<(u64, u64, u64)>;

fn moment(tick: u64) -> Moment {
    Moment { order: tick, ns: tick }
}

fn read(model: Model, writes: &Writes, key: u64) -> Value {
    let values = writes.iter().filter(|write| write.1 == key).map(|write| write.2);
    match model {
        Model::Map => json!([key, values.clone().next_back()]),
        Model::Counter => values.sum::<u64>().into(),
        _ => values.collect(),
    }
}

/// Operation `id` takes effect at the tick `10 * id + 100`, and overlaps up to three others on each side.
fn history(model: Model, lags: bool, loses: bool, random: &mut Random) -> History {
    let mut history = History::new(model);
    let mut states: Vec<Writes> = vec![Vec::new()];
    let keys = if model == Model::Map { KEYS } else { 1 };
    let write = [
        (Model::Set, "add"),
        (Model::Log, "append"),
        (Model::Map, "write"),
        (Model::Counter, "add"),
    ];
    let write = write.iter().find(|it| it.0 == model).unwrap().1;
    for id in 0..OPERATIONS + keys {
        let is_final = id >= OPERATIONS;
        let now = 10 * id + 100;
        let mut writes = states[states.len() - 1].clone();
        if loses && !is_final && random.below(20) == 0 {
            let kept = now - 5 - random.below(WINDOW);
            writes.retain(|write| write.0 < kept);
            history.push_crash(moment(now - 5));
        }
        let (call, end) = (now - 1 - 10 * random.below(4), now + 2 + 10 * random.below(4));
        let key = if is_final { id - OPERATIONS } else { random.below(keys) };
        let mut operation = Operation::new(id, id, "read", Outcome::Committed, moment(end));
        (operation.call, operation.is_final) = (Some(moment(call)), is_final);
        if is_final || random.below(2) == 0 {
            let lag = if lags { random.below(WINDOW / 10) as usize } else { 0 };
            let state = if lag == 0 { &writes } else { &states[states.len().saturating_sub(lag)] };
            operation.output = read(model, state, key);
        } else {
            writes.push((now, key, id));
            write.clone_into(&mut operation.function);
            operation.input = if model == Model::Map { json!([key, id]) } else { id.into() };
            if random.below(8) == 0 {
                operation.outcome = Outcome::Unknown;
            }
        }
        states.push(writes);
        history.push(&operation).unwrap();
    }
    history
}

fn reasons(lags: bool, loses: bool, is_promised: bool) -> Vec<String> {
    let promises = Promises {
        stale_reads_ns: (lags && is_promised).then_some(WINDOW),
        lost_writes_ns: (loses && is_promised).then_some(WINDOW),
        ..Promises::default()
    };
    let seeds = |model| (0..100).map(move |seed| (model, seed));
    let reason = |(model, seed)| {
        let verdict = history(model, lags, loses, &mut Random(seed)).check(&promises);
        Some(format!("{} ({model:?}, seed {seed})", verdict.violation?.reason))
    };
    [Model::Set, Model::Log, Model::Map, Model::Counter]
        .into_iter()
        .flat_map(seeds)
        .filter_map(reason)
        .collect()
}

/// A sum does not always show which it is, so a counter must only avoid the wrong name.
fn is_named(reason: &str, right: &str, wrong: &str) -> bool {
    reason.starts_with(right) || reason.starts_with("a counter") && !reason.contains(wrong)
}

#[test]
fn a_store_that_keeps_its_promise_passes() {
    for (lags, loses) in [(false, false), (true, false), (false, true), (true, true)] {
        assert_eq!(reasons(lags, loses, true).first(), None, "{lags} {loses}");
    }
}

#[test]
fn a_stale_read_is_called_stale() {
    let reasons = reasons(true, false, false);
    assert!(reasons.len() > 100, "{}", reasons.len());
    // If the last read of a key lags far more than all others, nothing tells that from a loss.
    let is_last = |reason: &str| {
        (0..KEYS).any(|key| reason.starts_with(&format!("a write is lost: #{} ", OPERATIONS + key)))
    };
    let others: Vec<_> =
        reasons.iter().filter(|it| !is_named(it, "a read is stale", "; lost: ")).collect();
    println!("{} of {} are not called stale", others.len(), reasons.len());
    assert!(
        others.len() <= reasons.len() / 20 && others.iter().all(|it| is_last(it)),
        "{others:#?}"
    );
}

#[test]
fn a_lost_write_is_called_lost() {
    let reasons = reasons(false, true, false);
    assert!(reasons.len() > 100, "{}", reasons.len());
    assert_eq!(
        reasons.iter().find(|reason| !is_named(reason, "a write is lost", "the read is stale")),
        None
    );
}
