//! An action that has a declaration instead of a variant: reads its parameters, draws them, and converts them to JSON.

use crate::kinds::{Declaration, Domain, Parameter, STEPS_KEY, STEPS_MAX, Step};
use serde::de::{Deserialize as _, Error as _};
use serde_json::{Error, Map, Value as Json};

use super::Fault;
use crate::error::LoadError;
use crate::number::{Number, Spread};
use crate::reader::Keys;
use crate::settings::{Keyed, Random};
use crate::time::Draw;

/// A declared action with the values of its parameters: a [`Number`] each in a scenario, and a `u64` in a plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedAction<V> {
    pub(crate) declaration: &'static Declaration,
    /// One for each parameter. A time is in ns, a boolean is 0 or 1, and a choice is an index.
    pub(crate) values: Vec<V>,
    /// `None` if the run draws them.
    pub(crate) steps: Option<Vec<Step>>,
}

impl NamedAction<Number> {
    pub(super) fn read(
        declaration: &'static Declaration,
        keys: &mut Keys<'_>,
    ) -> Result<Self, LoadError> {
        let values = declaration.parameters.iter().map(|parameter| read(parameter, keys));
        let values = values.collect::<Result<_, _>>()?;
        let steps = if declaration.steps.is_empty() { None } else { keys.steps(declaration)? };
        Ok(NamedAction { declaration, values, steps })
    }

    /// Picks the values. Times are drawn from `random`, and each number from its key's own stream in `keyed`.
    pub(super) fn draw(
        &self,
        random: &mut impl Random,
        keyed: &mut impl Keyed,
    ) -> NamedAction<u64> {
        let values = self.arguments().map(|(parameter, value)| match parameter.domain {
            Domain::Time { .. } => random.between(value.least(), value.most()),
            _ => value.draw(parameter.key, keyed),
        });
        NamedAction {
            declaration: self.declaration,
            values: values.collect(),
            steps: self.steps.clone(),
        }
    }
}

impl<V> NamedAction<V> {
    fn arguments(&self) -> impl Iterator<Item = (&Parameter, &V)> {
        self.declaration.parameters.iter().zip(&self.values)
    }
}

impl From<NamedAction<Number>> for Fault<Draw> {
    fn from(action: NamedAction<Number>) -> Fault<Draw> {
        Fault::Named(action)
    }
}

impl NamedAction<u64> {
    /// Returns an integer, or a time in ns. Panics if the action does not have the parameter.
    pub fn number(&self, parameter: &Parameter) -> u64 {
        let found = self.arguments().find(|(own, _)| own.key == parameter.key);
        *found.unwrap_or_else(|| panic!("the action has no `{}`", parameter.key)).1
    }

    /// Returns a boolean.
    pub fn flag(&self, parameter: &Parameter) -> bool {
        self.number(parameter) != 0
    }

    /// Returns the chosen string.
    pub fn choice(&self, parameter: &Parameter) -> &'static str {
        let Domain::Choice(names) = parameter.domain else {
            panic!("`{}` is no choice", parameter.key)
        };
        names[self.number(parameter) as usize]
    }

    /// Returns the most calls that the action has in flight.
    pub fn concurrent_calls(&self) -> u16 {
        self.declaration.concurrent_calls
    }

    /// Returns the JSON fields of a plan's action.
    pub(super) fn to_fields(&self) -> Vec<(String, Json)> {
        let fields = self.arguments().map(|(parameter, value)| {
            let value = match parameter.domain {
                Domain::Number { .. } | Domain::Time { .. } => (*value).into(),
                Domain::Flag { .. } => (*value != 0).into(),
                Domain::Choice(names) => names.get(*value as usize).copied().into(),
            };
            (parameter.field(), value)
        });
        let steps = self.steps.iter().map(|steps| {
            (STEPS_KEY.to_owned(), steps.iter().map(Step::to_string).collect::<Json>())
        });
        let kind = ("kind".to_owned(), self.declaration.name.into());
        [kind].into_iter().chain(fields).chain(steps).collect()
    }

    /// Parses the JSON fields of a plan's action. The plan checks the ranges of numbers.
    pub(super) fn from_fields(
        declaration: &'static Declaration,
        mut fields: Map<String, Json>,
    ) -> Result<Self, Error> {
        fields.remove("kind");
        let values = declaration.parameters.iter().map(|it| parse(it, fields.remove(&it.field())));
        let values = values.collect::<Result<_, _>>()?;
        let steps = if declaration.steps.is_empty() { None } else { fields.remove(STEPS_KEY) };
        let steps = steps.map(|json| parse_steps(declaration, json)).transpose()?;
        match fields.keys().next() {
            Some(key) => Err(Error::custom(format_args!("unknown field `{key}`"))),
            None => Ok(NamedAction { declaration, values, steps }),
        }
    }
}

fn read(parameter: &Parameter, keys: &mut Keys<'_>) -> Result<Number, LoadError> {
    let key = parameter.key;
    Ok(match &parameter.domain {
        Domain::Number { limits, default } => {
            keys.choice(key, limits.clone(), *default, Spread::Even)?
        }
        Domain::Time { default_ns } => {
            let default = Draw::between(*default_ns.start(), *default_ns.end());
            let Draw { min_ns, max_ns } = keys.draw_above_zero(key, default)?;
            Number::Between { low: min_ns, high: max_ns, spread: Spread::Even }
        }
        Domain::Flag { default } => Number::One(keys.flag(key, *default)?.into()),
        Domain::Choice(names) => {
            let indexed: Vec<(&str, u64)> = names.iter().copied().zip(0..).collect();
            Number::One(keys.word(key, &indexed, 0)?)
        }
    })
}

fn parse_steps(declaration: &'static Declaration, json: Json) -> Result<Vec<Step>, Error> {
    let steps = Vec::<String>::deserialize(json)?;
    if steps.len() > STEPS_MAX {
        return Err(Error::custom(format_args!(
            "`{STEPS_KEY}` has more than {STEPS_MAX} elements"
        )));
    }
    let unknown = |text: &str| Error::unknown_variant(text, declaration.steps);
    steps.iter().map(|text| declaration.step(text).ok_or_else(|| unknown(text))).collect()
}

/// A plan that was stored before the parameter existed gets the default, or the low end of its range.
fn parse(parameter: &Parameter, json: Option<Json>) -> Result<u64, Error> {
    match (&parameter.domain, json) {
        (Domain::Number { default, .. }, json) => json.map_or(Ok(*default), u64::deserialize),
        (Domain::Time { default_ns }, None) => Ok(*default_ns.start()),
        (Domain::Time { .. }, Some(json)) => match u64::deserialize(json)? {
            0 => Err(Error::custom(format_args!("`{}` is zero", parameter.field()))),
            ns => Ok(ns),
        },
        (Domain::Flag { default }, json) => {
            json.map_or(Ok(*default), bool::deserialize).map(u64::from)
        }
        (Domain::Choice(_), None) => Ok(0),
        (Domain::Choice(names), Some(json)) => {
            let name = String::deserialize(json)?;
            let index = names.iter().position(|it| *it == name);
            index.map(|it| it as u64).ok_or_else(|| Error::unknown_variant(&name, names))
        }
    }
}
