//! Maps the values of a log to integer ids, since the models only test them for equality.

use std::collections::BTreeMap;

use crate::edn::Edn;

/// The id of `nil`. The ids after it are reserved for non-integer values, so integers close to `i64::MIN`, which would
/// collide with them, are also assigned an id.
pub(super) const NIL: u64 = 1 << 63;
const COUNT: u64 = 1 << 40;

/// The ids assigned so far. Most integers are their own id and need no entry.
#[derive(Debug, Default)]
pub(super) struct Values(BTreeMap<Edn, u64>);

impl Values {
    /// Returns the id of `value`. Two values have the same id if and only if they are equal.
    pub(super) fn number(&mut self, value: &Edn) -> u64 {
        match value {
            Edn::Nil => NIL,
            Edn::Number(own) if !(NIL..NIL + COUNT).contains(&(*own as u64)) => *own as u64,
            _ => self.0.get(value).copied().unwrap_or_else(|| {
                let next = NIL + 1 + self.0.len() as u64;
                self.0.insert(value.clone(), next);
                next
            }),
        }
    }

    /// Formats the value with id `number` as EDN.
    pub(super) fn name(&self, number: u64) -> String {
        if number == NIL {
            return Edn::Nil.to_string();
        }
        let found = self.0.iter().find(|(_, known)| **known == number);
        found.map_or_else(|| (number as i64).to_string(), |(value, _)| value.to_string())
    }
}
