//! Stores a [`NamedAction`] as a crash at a probe that no server has, such as `action:NAME 7 1..5 2,4`.

use mettle_kinds::Declaration;

use crate::fault::{Crash, Fault, NamedAction, ProcessFault};
use crate::number::{Number, Spread};
use crate::settings::Value;
use crate::time::Draw;

const PREFIX: &str = "action:";

impl<T: Value> Fault<T> {
    /// Returns the action that this fault stores, if it is not the variant that it seems to be.
    pub(crate) fn named_action(&self) -> Option<NamedAction<Number>> {
        let Fault::Process(ProcessFault::CrashAt { probe, .. }) = self else { return None };
        let mut parts = probe.strip_prefix(PREFIX)?.split(' ');
        let declaration = Declaration::named(parts.next()?)?;
        let values: Vec<Number> = parts.map(decode).collect::<Option<_>>()?;
        (values.len() == declaration.parameters.len())
            .then_some(NamedAction { declaration, values })
    }
}

impl From<NamedAction<Number>> for Fault<Draw> {
    fn from(action: NamedAction<Number>) -> Fault<Draw> {
        store(action.declaration, action.values.iter().map(encode), Draw::exactly(0))
    }
}

impl From<NamedAction<u64>> for Fault {
    fn from(action: NamedAction<u64>) -> Fault {
        store(action.declaration, action.values.iter().map(u64::to_string), 0)
    }
}

fn store<T: Value>(
    declaration: &Declaration,
    values: impl Iterator<Item = String>,
    zero: T,
) -> Fault<T> {
    let probe = values.fold(format!("{PREFIX}{}", declaration.name), |all, it| all + " " + &it);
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
