//! Splits a history of `jepsen.independent`, whose values are `[KEY VALUE]`, and checks each key by itself.
//!
//! A file does not mark those pairs, so the first operation that cannot be read both ways decides.

use std::collections::BTreeMap;

use mettle_transactions::listing;
use serde_json::Value;

use crate::check::Check;
use crate::operation::text;
use crate::promises::Tolerance;
use crate::{Model, Operation, Verdict};

#[derive(Debug)]
pub(crate) struct Independent {
    model: Model,
    new_check: fn(Model) -> Box<dyn Check>,
    has_keys: Option<bool>,
    /// The operations before that is known.
    waiting: Vec<Operation>,
    whole: Box<dyn Check>,
    keys: BTreeMap<String, Box<dyn Check>>,
}

fn pair(value: &Value) -> Option<(&Value, &Value)> {
    let [key, value] = &value.as_array()?[..] else { return None };
    (!key.is_null()).then_some((key, value))
}

/// Only the completion of a committed transaction need have its value.
fn request(operation: &Operation, model: Model) -> &Value {
    let is_omitted = model.is_transactional() && operation.input.is_null();
    if is_omitted { &operation.output } else { &operation.input }
}

impl Independent {
    pub(crate) fn new(model: Model, new_check: fn(Model) -> Box<dyn Check>) -> Independent {
        let (waiting, keys) = (Vec::new(), BTreeMap::new());
        Independent { model, new_check, has_keys: None, waiting, whole: new_check(model), keys }
    }

    /// Returns whether an operation has a key, unless it may also write a pair.
    fn shows_keys(&self, operation: &Operation) -> Option<bool> {
        let Some((_, value)) = pair(request(operation, self.model)) else { return Some(false) };
        match self.model {
            Model::Map => Some(false),
            _ if value.is_null() => Some(true),
            Model::Set | Model::Log | Model::Queue => None,
            // The second of two steps begins with its function.
            Model::ListAppend | Model::RwRegister | Model::Kafka => {
                Some(value.is_array() && !value[0].is_string())
            }
            model => Some(model != Model::Lock),
        }
    }

    fn route(&mut self, operation: &Operation) -> Result<(), String> {
        if self.has_keys == Some(false) {
            return self.whole.push(operation);
        }
        let Some((key, _)) = pair(request(operation, self.model)) else {
            return Err(
                "an operation has no key, but others are [KEY VALUE], as in jepsen.independent"
                    .to_owned(),
            );
        };
        let inner = |value| pair(value).filter(|pair| pair.0 == key).map(|pair| pair.1.clone());
        let output = inner(&operation.output);
        if output.is_none() && operation.is_ok() {
            return Err("a completion lacks the key of its invocation".to_owned());
        }
        let (input, output) =
            (inner(&operation.input).unwrap_or_default(), output.unwrap_or_default());
        let check = self.keys.entry(text(key)).or_insert_with(|| (self.new_check)(self.model));
        check.push(&Operation { input, output, ..operation.clone() })
    }
}

impl Check for Independent {
    fn push(&mut self, operation: &Operation) -> Result<(), String> {
        self.has_keys = self.has_keys.or_else(|| self.shows_keys(operation));
        if self.has_keys.is_none() {
            self.waiting.push(operation.clone());
            return Ok(());
        }
        let waiting = std::mem::take(&mut self.waiting);
        waiting.iter().chain([operation]).try_for_each(|operation| self.route(operation))
    }

    fn start_with(&mut self, state: &Value) -> Result<(), String> {
        self.has_keys.get_or_insert(false);
        self.whole.start_with(state)
    }

    /// As in Jepsen, each key must pass. The violation is that of the first broken key.
    fn verdict(&self, tolerance: Tolerance<'_>) -> Verdict {
        if self.keys.is_empty() {
            return self.whole.verdict(tolerance);
        }
        let mut all = Verdict::default();
        let mut not_checked: BTreeMap<&str, u64> = BTreeMap::new();
        let (mut broken, mut undecided) = (Vec::new(), 0);
        for (key, check) in &self.keys {
            let verdict = check.verdict(tolerance);
            broken.extend(verdict.violation.is_some().then(|| key.clone()));
            undecided += usize::from(verdict.violation.is_none() && verdict.doubt.is_some());
            all.violation = all.violation.or(verdict.violation);
            if all.doubt.is_none() {
                (all.doubt, all.doubted) = (verdict.doubt, verdict.doubted);
            }
            all.tolerated.add(verdict.tolerated);
            for (what, number) in verdict.not_checked {
                *not_checked.entry(what).or_default() += number;
            }
        }
        all.not_checked = not_checked.into_iter().collect();
        all.skip("keys of jepsen.independent without a verdict", undecided);
        if let Some(violation) = &mut all.violation {
            let (count, verb) = (broken.len(), if broken.len() == 1 { "is" } else { "are" });
            let keys =
                format!("; {count} of {} keys {verb} broken: {}", self.keys.len(), listing(broken));
            let first_line = violation.reason.find('\n').unwrap_or(violation.reason.len());
            violation.reason.insert_str(first_line, &keys);
        }
        all
    }

    fn transactions(&self) -> Vec<&mettle_transactions::History> {
        self.keys.values().chain([&self.whole]).flat_map(|check| check.transactions()).collect()
    }
}
