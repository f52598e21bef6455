//! Tests the search against brute force and stateright's tester, on random register histories.

use proptest::prelude::*;

use super::register::{Register, RegisterOp};
use super::*;

fn call(op: RegisterOp, call: u64, returned: Option<u64>) -> Call<RegisterOp> {
    Call { op, call, returned }
}

fn run(calls: &[Call<RegisterOp>]) -> Outcome {
    search(&Register { initial: Some(0) }, calls, &Limits::default()).outcome
}

/// Decides linearizability by trying every order that real time allows.
fn brute(state: Option<u64>, left: &[&Call<RegisterOp>]) -> bool {
    let horizon = left.iter().filter_map(|call| call.returned).min();
    let Some(horizon) = horizon else { return true };
    left.iter().enumerate().any(|(place, call)| {
        let Ok(next) = Register::default().step(&state, &call.op) else { return false };
        let mut rest = left.to_vec();
        rest.remove(place);
        call.call <= horizon && brute(next, &rest)
    })
}

/// Generates a history of three sequential processes. With `unknown`, some operations are indeterminate.
fn calls(unknown: bool) -> impl Strategy<Value = Vec<Call<RegisterOp>>> {
    let op = prop_oneof![
        (0..3u64).prop_map(|value| RegisterOp::Read(Some(value))),
        (0..3u64).prop_map(RegisterOp::Write),
        ((0..3u64), (0..3u64)).prop_map(|(from, to)| RegisterOp::Cas(from, to)),
        (0..3u64).prop_map(RegisterOp::FailedCas),
    ];
    let one = (op, 0..4u64, 0..9u64, prop::bool::weighted(if unknown { 0.2 } else { 0.0 }));
    let process = prop::collection::vec(one, 0..4);
    prop::collection::vec(process, 3).prop_map(|processes| {
        let mut all = Vec::new();
        for process in processes {
            let mut now = 0;
            for (op, pause, length, lost) in process {
                let begin = now + pause;
                now = begin + length + 1;
                all.push(call(op, begin, (!lost).then_some(begin + length)));
            }
        }
        all
    })
}

/// Returns stateright's verdict, or `None` for compare-and-sets and indeterminate operations.
#[cfg(feature = "stateright")]
fn stateright_verdict(calls: &[Call<RegisterOp>]) -> Option<bool> {
    use stateright::semantics::register::{
        Register as StaterightRegister, RegisterOp as Op, RegisterRet as Ret,
    };
    use stateright::semantics::{ConsistencyTester, LinearizabilityTester};

    let mut events: Vec<(u64, bool, usize)> = Vec::new();
    for (place, call) in calls.iter().enumerate() {
        events.push((call.call, false, place));
        events.push((call.returned?, true, place));
    }
    events.sort_unstable();
    let mut tester: LinearizabilityTester<usize, StaterightRegister<u64>> =
        LinearizabilityTester::new(StaterightRegister(0));
    for (_, is_return, place) in events {
        let (op, ret) = match calls[place].op {
            RegisterOp::Read(value) => (Op::Read, Ret::ReadOk(value?)),
            RegisterOp::Write(value) => (Op::Write(value), Ret::WriteOk),
            _ => return None,
        };
        // Give each operation its own thread, so that only real time constrains the order.
        if is_return {
            tester.on_return(place, ret).ok()?;
        } else {
            tester.on_invoke(place, op).ok()?;
        }
    }
    Some(tester.is_consistent())
}

/// Generates a history of three processes in which each value is written at most once. Some outcomes are
/// unknown, and one operation may be corrupted.
fn unique() -> impl Strategy<Value = Vec<Call<RegisterOp>>> {
    let one = (0..5u8, 0..4u64, 0..6u64, 0..6u64, prop::bool::weighted(0.15));
    let process = prop::collection::vec(one, 0..4);
    let damage = prop::option::of((0..9usize, 0..9u64));
    (prop::collection::vec(process, 3), damage).prop_map(|(processes, damage)| {
        let mut plan = Vec::new();
        for process in processes {
            let mut now = 0;
            for (kind, pause, before, after, lost) in process {
                let begin = now + pause;
                now = begin + before + after + 1;
                plan.push((begin + before, kind, begin, now - 1, lost));
            }
        }
        plan.sort_unstable();
        let mut state = 0;
        let mut all = Vec::new();
        for (number, (_, kind, begin, end, lost)) in (1..).zip(plan) {
            let op = match kind {
                0 | 1 => RegisterOp::Read(Some(state)),
                2 => RegisterOp::Write(number),
                3 => RegisterOp::Cas(state, number),
                _ => RegisterOp::FailedCas(number % 7 + u64::from(state == number % 7)),
            };
            if !lost || number % 2 == 0 {
                state = match op {
                    RegisterOp::Write(to) | RegisterOp::Cas(_, to) => to,
                    _ => state,
                };
            }
            all.push(call(op, begin, (!lost).then_some(end)));
        }
        if let Some((place, value)) = damage
            && let Some(call) = all.get_mut(place)
        {
            match &mut call.op {
                RegisterOp::Read(seen) => *seen = Some(value),
                RegisterOp::Write(_) => call.call = call.call.saturating_sub(value),
                RegisterOp::Cas(from, _) | RegisterOp::FailedCas(from) => *from = value,
            }
        }
        all
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8000, failure_persistence: None, ..Default::default() })]

    #[test]
    fn values_written_once_need_no_search(calls in unique()) {
        let model = Register { initial: Some(0) };
        let all: Vec<_> = calls.iter().collect();
        let expected = brute(Some(0), &all);
        let searched = super::engine::by_search(&model, &calls, &Limits::default()).outcome;
        prop_assert_eq!(matches!(searched, Outcome::Linearizable(_)), expected);
        let failed = |call: &Call<RegisterOp>| matches!(call.op, RegisterOp::FailedCas(_));
        match model.directly(&calls) {
            None => prop_assert!(calls.iter().any(failed)),
            Some(Outcome::Linearizable(order)) => {
                prop_assert!(expected);
                let mut state = Some(0);
                for place in &order {
                    state = model.step(&state, &calls[*place].op).expect("the order is legal");
                }
                let certain = (0..calls.len()).filter(|place| calls[*place].returned.is_some());
                prop_assert!(certain.into_iter().all(|place| order.contains(&place)));
            }
            Some(Outcome::Illegal(stuck)) => {
                prop_assert!(!expected);
                prop_assert!(!stuck.rejected.is_empty());
            }
            Some(Outcome::Unknown(_)) => prop_assert!(false, "`directly` must decide or return None"),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4000, failure_persistence: None, ..Default::default() })]

    #[test]
    fn brute_force_agrees(calls in calls(true)) {
        let all: Vec<_> = calls.iter().collect();
        let legal = matches!(run(&calls), Outcome::Linearizable(_));
        prop_assert_eq!(legal, brute(Some(0), &all));
    }

    #[test]
    fn small_cache_gives_same_verdict(calls in calls(true)) {
        // Just enough memory for the smallest cache, which has 64 slots.
        let limits = Limits { memory_bytes: (64 << 10) + calls.len() * 600, ..Limits::default() };
        let small = search(&Register { initial: Some(0) }, &calls, &limits).outcome;
        prop_assert_eq!(
            matches!(small, Outcome::Linearizable(_)),
            matches!(run(&calls), Outcome::Linearizable(_))
        );
    }

    #[test]
    #[cfg(feature = "stateright")]
    fn stateright_agrees(calls in calls(false)) {
        let plain: Vec<_> = calls
            .into_iter()
            .filter(|call| matches!(call.op, RegisterOp::Read(_) | RegisterOp::Write(_)))
            .collect();
        let legal = matches!(run(&plain), Outcome::Linearizable(_));
        prop_assert_eq!(stateright_verdict(&plain), Some(legal));
    }
}

#[test]
fn reports_stale_read() {
    let calls = [
        call(RegisterOp::Write(1), 0, Some(1)),
        call(RegisterOp::Write(2), 2, Some(3)),
        call(RegisterOp::Read(Some(1)), 4, Some(5)),
    ];
    let Outcome::Illegal(stuck) = run(&calls) else { panic!("the stale read was not detected") };
    assert_eq!(stuck.order, [0, 1]);
    assert_eq!(stuck.rejected, [(2, "it read 1, but the register held 2".to_owned())]);
}

#[test]
fn respects_step_limit() {
    // 0 is written twice but consumed three times. The lookahead does not count, so it cannot prune this.
    let writes = (0..16).chain([0]).map(RegisterOp::Write);
    let all = writes.chain((0..3).map(|_| RegisterOp::Cas(0, 1)));
    let calls: Vec<_> = all.map(|op| call(op, 0, Some(9))).collect();
    let limits = Limits { steps: 1000, ..Limits::default() };
    let found = search(&Register::default(), &calls, &limits);
    assert!(matches!(found.outcome, Outcome::Unknown(_)) && found.steps <= 1002);
}

#[test]
fn write_of_current_value_is_not_pure() {
    // If the write of 0 were linearized at once because the register holds 0, the last read would fail.
    let calls = [
        call(RegisterOp::Write(0), 0, Some(100)),
        call(RegisterOp::Write(1), 0, Some(1)),
        call(RegisterOp::Read(Some(1)), 2, Some(3)),
        call(RegisterOp::Read(Some(0)), 4, Some(5)),
    ];
    assert!(matches!(run(&calls), Outcome::Linearizable(_)));
}

#[test]
fn long_sequential_history() {
    let mut calls = Vec::new();
    for number in 0..100_000u64 {
        let op = match number % 2 {
            0 => RegisterOp::Write(number),
            _ => RegisterOp::Read(Some(number - 1)),
        };
        calls.push(call(op, number * 2, Some(number * 2 + 1)));
    }
    let found = search(&Register::default(), &calls, &Limits::default());
    assert!(matches!(found.outcome, Outcome::Linearizable(_)));
    assert!(found.steps < 300_000, "{}", found.steps);
}

#[test]
fn thirty_concurrent_processes() {
    // Each process writes and reads; all calls of a round overlap.
    let mut calls = Vec::new();
    for number in 0..1_000u64 {
        let round = number / 30;
        let op = match number % 3 {
            0 => RegisterOp::Write(number),
            _ => RegisterOp::Read(Some(number - number % 3)),
        };
        calls.push(call(op, round * 100, Some(round * 100 + 150)));
    }
    let legal = search(&Register::default(), &calls, &Limits::default());
    assert!(matches!(legal.outcome, Outcome::Linearizable(order) if order.len() == 1_000));
    calls.push(call(RegisterOp::Read(Some(0)), 1_000, Some(1_001)));
    let stale = search(&Register::default(), &calls, &Limits::default());
    let Outcome::Illegal(stuck) = stale.outcome else { panic!("the stale read was not detected") };
    assert!(stuck.order.len() < 5 && !stuck.rejected.is_empty(), "{stuck:?}");
}

/// Logs its operations' numbers. Its states are so large that the search does not keep long lists of candidates.
struct DeadEnd;

impl Model for DeadEnd {
    type Op = u64;
    type State = Vec<u64>;
    type Mismatch = &'static str;

    fn initial(&self) -> Vec<u64> {
        Vec::new()
    }

    /// Accepts 0, then 1 or 2, and only after 2 all the others.
    fn step(&self, state: &Vec<u64>, op: &u64) -> Result<Vec<u64>, &'static str> {
        let is_legal = match state[..] {
            [] => *op == 0,
            [_] => *op <= 2,
            [_, second, ..] => second == 2,
        };
        is_legal.then(|| [&state[..], &[*op]].concat()).ok_or("out of order")
    }

    fn digest(&self, state: &Vec<u64>) -> u128 {
        state.get(1).map_or(0, |second| u128::from(*second))
    }

    fn heap_bytes(&self, _: &Vec<u64>) -> usize {
        5 << 20
    }
}

#[test]
fn backtracking_recovers_candidates_that_were_not_kept() {
    let calls: Vec<_> =
        (0..100).map(|op| Call { op, call: op, returned: Some(100 + op) }).collect();
    let found = search(&DeadEnd, &calls, &Limits::default());
    let Outcome::Linearizable(order) = found.outcome else { panic!("{:?}", found.outcome) };
    assert_eq!(order[..4], [0, 2, 1, 3]);
}
