//! A lock with fencing tokens, in a history without faults that is shorter than any lease.

use std::collections::BTreeSet;

use mettle_workloads::{History, Model, Operation, Outcome};
use serde_json::Value;

use crate::comparison::compare_with_search;
use crate::random::Random;
use crate::specification::{Request, Specification};

pub(crate) struct Lock;

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct State {
    /// The latest token.
    token: i64,
    holder: Option<Holder>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Holder {
    process: u64,
    /// How often it has acquired the lock without releasing it.
    depth: u8,
    /// Whether its connection may end, which frees the lock. That is so after an operation of unknown outcome.
    may_leave: bool,
}

impl Lock {
    /// Returns the effects for which a new token is one of `tokens`.
    fn effects_with(state: State, operation: &Operation, tokens: &[i64]) -> Vec<(State, Value)> {
        let (process, may_leave) = (operation.process, operation.outcome != Outcome::Committed);
        let own = state.holder.filter(|holder| holder.process == process);
        let with = |holder| State { holder, ..state };
        let mut effects = Vec::new();
        if operation.function == "release" {
            // A reentrant lock may count, or not.
            let inner = own.filter(|it| it.depth > 1).map(|it| Holder {
                depth: it.depth - 1,
                may_leave,
                ..it
            });
            effects.extend(inner.map(|holder| (with(Some(holder)), Value::Null)));
            effects.push((with(state.holder.filter(|_| own.is_none())), Value::Null));
            return effects;
        }
        let holder = Holder { process, depth: own.map_or(1, |own| own.depth + 1), may_leave };
        effects.extend(own.map(|_| (with(Some(holder)), state.token.into())));
        effects.extend(state.holder.map(|held| {
            (with(own.map_or(Some(held), |it| Some(Holder { may_leave, ..it }))), Value::Null)
        }));
        if state.holder.is_none_or(|held| held.may_leave || own.is_some()) {
            let higher = tokens.iter().filter(|token| state.token < **token);
            effects
                .extend(higher.map(|&token| (State { token, holder: Some(holder) }, token.into())));
        }
        effects
    }
}

impl Specification for Lock {
    type State = State;

    fn history(&self) -> History {
        History::new(Model::Lock)
    }

    /// A lock that starts may wait for the lease of an earlier holder, and any number may be its first token.
    fn initial(&self) -> State {
        State { token: -10, holder: Some(Holder { process: u64::MAX, depth: 1, may_leave: true }) }
    }

    fn draw(&self, random: &mut Random, _: u64) -> Request {
        (random.pick(&["acquire", "release"]), Value::Null)
    }

    fn final_requests(&self) -> Vec<Request> {
        vec![("acquire", Value::Null), ("release", Value::Null)]
    }

    fn effects(&self, state: &State, operation: &Operation) -> Vec<(State, Value)> {
        // Nobody learns the token of an unknown outcome, so the search loses nothing with the lowest.
        Lock::effects_with(*state, operation, &[state.token + 1])
    }

    fn successors(&self, state: &State, operation: &Operation) -> Vec<State> {
        let effects = Lock::effects_with(*state, operation, operation.output.as_i64().as_slice());
        effects
            .into_iter()
            .filter(|effect| effect.1 == operation.output)
            .map(|effect| effect.0)
            .collect()
    }

    /// A client of a run closes its connection after its last operation.
    fn unrecorded(&self, history: &[Operation]) -> Vec<Operation> {
        let granted = history.iter().filter(|operation| !operation.output.is_null());
        let holders: BTreeSet<u64> = granted.map(|operation| operation.process).collect();
        let leave = |process: u64| {
            let mut leave = history.iter().rfind(|it| it.process == process).unwrap().clone();
            (leave.function, leave.outcome) = ("release".to_owned(), Outcome::Unknown);
            leave.call = Some(leave.end);
            leave
        };
        holders.into_iter().map(leave).collect()
    }

    fn change(&self, random: &mut Random, operation: &mut Operation) {
        if operation.function == "acquire" {
            let token = Value::from(random.below(6) as i64 - 9);
            operation.output = if random.below(4) == 0 { Value::Null } else { token };
        }
    }
}

compare_with_search!(fenced_lock, Lock);
