//! The writes and the reads of one key.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::operation::{Span, text};
use crate::{Moment, Outcome};

#[derive(Debug)]
pub(crate) struct Key {
    /// What follows a value in its name.
    suffix: String,
    indexes: BTreeMap<String, usize>,
    pub(crate) values: Vec<Written>,
    pub(crate) reads: Vec<Read>,
}

/// A successful read of all that a key holds.
#[derive(Debug)]
pub(crate) struct Read {
    pub(crate) span: Span,
    pub(crate) is_final: bool,
    /// Indexes into the values of the key.
    pub(crate) values: Vec<usize>,
}

/// A value that was written or read.
#[derive(Debug, Default)]
pub(crate) struct Written {
    pub(crate) name: String,
    pub(crate) write: Option<Span>,
    /// The end of the first operation that returned it, with that operation's id.
    pub(crate) first_seen: Option<(Moment, u64)>,
    /// The start of the last one.
    pub(crate) last_seen: Option<Moment>,
}

impl Written {
    /// Returns when a client first knew that the write had taken effect.
    pub(crate) fn known(&self) -> Option<Moment> {
        let write = self.write.filter(|write| write.outcome != Outcome::Aborted)?;
        write.acknowledged().into_iter().chain(self.first_seen.map(|seen| seen.0)).min()
    }
}

impl Key {
    pub(crate) fn new(name: &str) -> Key {
        let suffix = if name.is_empty() { String::new() } else { format!(" of key {name}") };
        Key { suffix, indexes: BTreeMap::new(), values: Vec::new(), reads: Vec::new() }
    }

    /// Returns a value without its key.
    pub(crate) fn text(&self, index: usize) -> &str {
        let name = &self.values[index].name;
        &name[..name.len() - self.suffix.len()]
    }

    fn index(&mut self, value: &Value) -> usize {
        *self.indexes.entry(text(value)).or_insert_with_key(|value| {
            let name = format!("{value}{}", self.suffix);
            self.values.push(Written { name, ..Written::default() });
            self.values.len() - 1
        })
    }

    /// Records a write, and returns the index of its value. A client may repeat a write that has failed.
    pub(crate) fn write(&mut self, span: Span, value: &Value) -> Result<usize, String> {
        let index = self.index(value);
        let written = &mut self.values[index];
        if written.write.is_none_or(|earlier| earlier.outcome == Outcome::Aborted) {
            written.write = Some(span);
        } else if span.outcome != Outcome::Aborted {
            return Err(format!(
                "{} is written twice, but each value must be unique",
                written.name
            ));
        }
        Ok(index)
    }

    /// Records that an operation returned a value, and returns its index.
    pub(crate) fn see(&mut self, span: Span, value: &Value) -> usize {
        let index = self.index(value);
        let written = &mut self.values[index];
        let first = (span.end, span.id);
        written.first_seen = Some(written.first_seen.map_or(first, |seen| seen.min(first)));
        written.last_seen = written.last_seen.max(Some(span.call));
        index
    }
}
