//! Stores a [`NamedAction`] as a crash at a probe that no server has, such as `action:NAME 7 1..5 2,4`. Its steps
//! follow a semicolon.

use mettle_kinds::{Declaration, Step};

use crate::fault::{Crash, Fault, NamedAction, ProcessFault};
use crate::number::{Number, Spread};
use crate::settings::Value;
use crate::time::Draw;

const PREFIX: &str = "action:";

impl<T: Value> Fault<T> {
    /// Returns the action that this fault stores, if it is not the variant that it seems to be.
    pub(crate) fn named_action(&self) -> Option<NamedAction<Number>> {
        let Fault::Process(ProcessFault::CrashAt { probe, .. }) = self else { return None };
        let mut sections = probe.strip_prefix(PREFIX)?.split(';');
        let mut parts = sections.next()?.split(' ');
        let declaration = Declaration::named(parts.next()?)?;
        let values: Vec<Number> = parts.map(decode).collect::<Option<_>>()?;
        let steps = match sections.next() {
            Some(steps) => Some(
                steps.split_whitespace().map(|it| declaration.step(it)).collect::<Option<_>>()?,
            ),
            None => None,
        };
        (values.len() == declaration.parameters.len()).then_some(NamedAction {
            declaration,
            values,
            steps,
        })
    }
}

impl From<NamedAction<Number>> for Fault<Draw> {
    fn from(action: NamedAction<Number>) -> Fault<Draw> {
        store(&action, encode, Draw::exactly(0))
    }
}

impl From<NamedAction<u64>> for Fault {
    fn from(action: NamedAction<u64>) -> Fault {
        store(&action, u64::to_string, 0)
    }
}

fn store<V, T: Value>(action: &NamedAction<V>, encode: fn(&V) -> String, zero: T) -> Fault<T> {
    let append = |all: String, it: String| all + " " + &it;
    let name = format!("{PREFIX}{}", action.declaration.name);
    let mut probe = action.values.iter().map(encode).fold(name, append);
    if let Some(steps) = &action.steps {
        probe = steps.iter().map(Step::to_string).fold(probe + ";", append);
    }
    ProcessFault::CrashAt { probe, by: Crash::Kill, down_ns: zero }.into()
}

fn encode(value: &Number) -> String {
    match value {
        Number::OneOf(values) => values.iter().map(u64::to_string).collect::<Vec<_>>().join(","),
        Number::One(_) | Number::Between { .. } => value.to_string(),
    }
}

fn decode(text: &str) -> Option<Number> {
    if text.contains(',') {
        text.split(',').map(|it| it.parse().ok()).collect::<Option<_>>().map(Number::OneOf)
    } else {
        text.parse().ok().map(Number::One).or_else(|| Number::range(text, Spread::Even).ok())
    }
}
