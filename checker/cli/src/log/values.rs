//! Numbers the values of a log, since the models only compare them.

use std::collections::BTreeMap;

use crate::edn::Edn;

/// The number of `nil`. Other values that are not integers get the next numbers, which integers close to `i64::MIN`
/// give up.
pub(super) const NIL: u64 = 1 << 63;
const COUNT: u64 = 1 << 40;

/// An integer is its own number.
#[derive(Debug, Default)]
pub(super) struct Values(BTreeMap<Edn, u64>);

impl Values {
    /// Equal values have equal numbers, and only these.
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

    /// The value with this number, as EDN.
    pub(super) fn name(&self, number: u64) -> String {
        let found = self.0.iter().find(|(_, known)| **known == number);
        found.map_or_else(|| (number as i64).to_string(), |(value, _)| value.to_string())
    }
}
