//! Checks a set, a log or a map. No value is written twice, so a read shows which writes it has missed.

mod key;
mod log_order;
mod maxima;
mod misses;

use std::collections::BTreeMap;

use crate::check::Check;
use crate::operation::{elements, text};
use crate::promises::Tolerance;
use crate::verdict::{Flaw, Flaws, UNREAD};
use crate::{Model, Operation, Outcome, Verdict};
pub(crate) use key::{Key, Read, Written};
pub(crate) use misses::Misses;

#[derive(Debug)]
pub(crate) struct Values {
    model: Model,
    /// A set or a log has only the empty key.
    keys: BTreeMap<String, Key>,
}

impl Values {
    pub(crate) fn new(model: Model) -> Values {
        Values { model, keys: BTreeMap::new() }
    }
}

impl Check for Values {
    fn push(&mut self, operation: &Operation) -> Result<(), String> {
        let span = operation.span()?;
        let (write, functions) = match self.model {
            Model::Set => ("add", "`add` and `read`"),
            Model::Log => ("append", "`append` and `read`"),
            _ => ("write", "`write` and `read`"),
        };
        let is_write = operation.function == write;
        if !is_write && !["read", "final-read"].contains(&operation.function.as_str()) {
            return Err(operation.is_not(functions));
        }
        if !is_write && !operation.is_ok() {
            return Ok(());
        }
        let value = if is_write { &operation.input } else { &operation.output };
        let (name, value) = match value.as_array().map(Vec::as_slice) {
            Some([key, value]) if self.model == Model::Map => (text(key), value),
            _ => (String::new(), value),
        };
        let key = self.keys.entry(name).or_insert_with_key(|name| Key::new(name));
        if is_write {
            return key.write(span, value).map(drop);
        }
        let is_single = self.model == Model::Map && !value.is_null();
        let values = if is_single { std::slice::from_ref(value) } else { elements(value)? };
        let values = values.iter().map(|value| key.see(span, value)).collect();
        key.reads.push(Read { span, is_final: operation.is_final, values });
        Ok(())
    }

    fn verdict(&self, tolerance: Tolerance<'_>) -> Verdict {
        let mut flaws = Flaws::default();
        let mut misses = Misses::new(self.model, tolerance);
        for key in self.keys.values() {
            check_shown(key, &mut flaws);
            misses.find(&key.values, key.reads.iter());
        }
        for (flaw, miss) in misses.classified() {
            flaws.add(flaw, &miss.value.name, || miss.example());
        }
        for key in self.keys.values().filter(|_| self.model == Model::Log) {
            // Lost and repeated entries shift the later ones.
            let has_no_gaps = tolerance.promises.lost_writes_ns.is_none() && flaws.is_empty();
            log_order::check(key, has_no_gaps, &mut flaws);
        }
        let violation = flaws.into_violation();
        let mut verdict = Verdict { violation, tolerated: misses.tolerated, ..Verdict::default() };
        verdict.skip(UNREAD, misses.unread);
        if self.keys.values().all(|key| key.reads.is_empty()) {
            verdict.doubt = Some("no read succeeded, so nothing was checked");
        }
        verdict
    }
}

/// Checks that reads have only values that were written, and each of them once.
fn check_shown(key: &Key, flaws: &mut Flaws) {
    let mut latest_reads = vec![None; key.values.len()];
    for Read { span, values, .. } in &key.reads {
        let id = span.id;
        for index in values {
            let Written { name, write, .. } = &key.values[*index];
            if latest_reads[*index].replace(id) == Some(id) {
                flaws.add(Flaw::Duplicated, name, || {
                    let evidence = [id].into_iter().chain(write.map(|it| it.id));
                    (format!("#{id} read {name} twice"), evidence.collect())
                });
            }
            if !write.is_some_and(|write| write.may_precede(span.end)) {
                flaws.add(Flaw::NeverWritten, name, || match write {
                    Some(write) if write.outcome == Outcome::Aborted => (
                        format!("#{id} read {name}, although #{} failed", write.id),
                        vec![id, write.id],
                    ),
                    _ => (format!("#{id} read {name}, which no earlier operation wrote"), vec![id]),
                });
            }
        }
    }
}
