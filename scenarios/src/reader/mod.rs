//! Reads typed values from a TOML table. Errors carry the location and the valid values.

mod json;
mod key_spec;
mod keys;
mod layers;
mod numbers;
mod strings;
mod unknown_key;

use std::cell::RefCell;
use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::error::{Diagnostic, LoadError};
use crate::retired;

pub(crate) use key_spec::{Form, KeySpec, defined, definitions, table};
pub(crate) use keys::Keys;
pub(crate) use layers::Layers;
pub(crate) use unknown_key::{KnownKey, TOP_LEVEL};

/// The file being parsed, and the context that its tables share.
#[derive(Clone, Copy)]
pub(crate) struct Source<'s> {
    pub(crate) layers: &'s Layers,
    /// The names of the probes that the server defines.
    pub(crate) probes: &'s [&'s str],
    /// Lists the keys of all tables, for the remedy of an unknown key.
    pub(crate) known_keys: fn() -> Vec<KnownKey>,
    /// The problems found so far that do not prevent a run.
    pub(crate) warnings: &'s RefCell<Vec<Diagnostic>>,
}

impl Source<'_> {
    pub(crate) fn complain(&self, span: Range<usize>, problem: impl Into<String>) -> Diagnostic {
        self.layers.complain(span, problem.into())
    }
}

/// One table of the file.
pub(crate) struct Section<'s> {
    source: Source<'s>,
    /// The table's name in errors, such as `[traffic]`.
    name: String,
    span: Range<usize>,
    table: &'s DeTable<'s>,
}

/// A value with its byte range in the file.
pub(crate) struct Located<T> {
    pub(crate) value: T,
    pub(crate) span: Range<usize>,
}

impl<'s> Section<'s> {
    pub(crate) fn new(
        source: Source<'s>,
        name: &str,
        span: Range<usize>,
        table: &'s DeTable<'s>,
    ) -> Section<'s> {
        Section { source, name: name.to_owned(), span, table }
    }

    /// Rejects keys that are not in `allowed`. A retired key gets a warning instead.
    pub(crate) fn only(&self, allowed: &[&str]) -> Result<(), LoadError> {
        for key in self.table.keys() {
            let word = key.get_ref().as_ref();
            if let Some(warning) = retired::key(&self.name, word) {
                self.warn(self.source.complain(key.span(), warning).remedy("remove it"));
            } else if !allowed.contains(&word) {
                let complaint = self
                    .source
                    .complain(key.span(), format!("unknown key `{word}` in {}", self.name));
                let known = (self.source.known_keys)();
                let table = (self.name.as_str(), allowed);
                return Err(unknown_key::explain(complaint, word, table, &known).into());
            }
        }
        Ok(())
    }

    /// Records a warning, unless it is a duplicate.
    pub(crate) fn warn(&self, complaint: Diagnostic) {
        let mut warnings = self.source.warnings.borrow_mut();
        if !warnings.contains(&complaint) {
            warnings.push(complaint);
        }
    }

    /// Downgrades a failed plausibility check to a warning, because earlier builds accepted such files. If the run then
    /// does nothing, its minimum activity check reports that.
    pub(crate) fn advise(&self, checked: Result<(), LoadError>) -> Result<(), LoadError> {
        let Err(LoadError::Wrong(complaint)) = checked else { return checked };
        self.warn(*complaint);
        Ok(())
    }

    /// Creates a diagnostic that points at the value of `key`, or at the table if the key is absent.
    pub(crate) fn complain(&self, key: &str, problem: impl Into<String>) -> Diagnostic {
        let span = self.find(key).map_or(self.span.clone(), Spanned::span);
        self.source.complain(span, problem)
    }

    pub(crate) fn has(&self, key: &str) -> bool {
        self.find(key).is_some()
    }

    /// Returns whether the value of `key` comes from a file that the scenario extends.
    pub(crate) fn is_inherited(&self, key: &str) -> bool {
        self.find(key).is_some_and(|value| self.source.layers.is_inherited(&value.span()))
    }

    /// Returns whether the scenario's own file has `key`.
    pub(crate) fn sets(&self, key: &str) -> bool {
        self.has(key) && !self.is_inherited(key)
    }

    fn find(&self, key: &str) -> Option<&'s Spanned<DeValue<'s>>> {
        self.table.get(key)
    }

    fn wrong_type(&self, key: &str, found: &Spanned<DeValue<'_>>, wanted: &str) -> LoadError {
        let kind = match found.get_ref() {
            DeValue::String(_) => "a string",
            DeValue::Integer(_) => "a number",
            DeValue::Float(_) => "a decimal number",
            DeValue::Boolean(true) => "`true`",
            DeValue::Boolean(false) => "`false`",
            DeValue::Datetime(_) => "a date",
            DeValue::Array(_) => "a list",
            DeValue::Table(_) => "a table",
        };
        self.source
            .complain(found.span(), format!("`{key}` is {kind}, but must be {wanted}"))
            .remedy(format!("write {wanted}"))
            .into()
    }

    pub(crate) fn flag(&self, key: &str) -> Result<Option<bool>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(None) };
        match found.get_ref() {
            DeValue::Boolean(value) => Ok(Some(*value)),
            _ => Err(self.wrong_type(key, found, "true or false")),
        }
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &'s str> + use<'s> {
        self.table.keys().map(|name| name.get_ref().as_ref())
    }

    /// Returns the nested table under `key`. `shown` is its name in errors.
    pub(crate) fn section(&self, key: &str, shown: &str) -> Result<Option<Section<'s>>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(None) };
        match found.get_ref() {
            DeValue::Table(table) => {
                Ok(Some(Section::new(self.source, shown, found.span(), table)))
            }
            _ => Err(self.wrong_type(key, found, &format!("a table: {shown}"))),
        }
    }

    /// Returns the link table under `key`, or `None` if the value is not a table.
    pub(crate) fn link(&self, key: &str) -> Option<Section<'s>> {
        let found = self.find(key)?;
        match found.get_ref() {
            DeValue::Table(table) => {
                Some(Section::new(self.source, "the link", found.span(), table))
            }
            _ => None,
        }
    }

    /// Returns the array of tables under `key`.
    pub(crate) fn sections(&self, key: &str) -> Result<Vec<Section<'s>>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(Vec::new()) };
        let outer = self.name.strip_prefix("[[").and_then(|name| name.strip_suffix("]]"));
        let shown =
            outer.map_or_else(|| format!("[[{key}]]"), |outer| format!("[[{outer}.{key}]]"));
        let wanted = format!("tables: {shown}");
        let DeValue::Array(items) = found.get_ref() else {
            return Err(self.wrong_type(key, found, &wanted));
        };
        let each = items.iter().map(|item| match item.get_ref() {
            DeValue::Table(table) => Ok(Section::new(self.source, &shown, item.span(), table)),
            _ => Err(self.wrong_type(key, item, &wanted)),
        });
        each.collect()
    }
}
