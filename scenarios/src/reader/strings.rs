//! Reads strings, enum values and probe names from a table.

use toml::Spanned;
use toml::de::DeValue;

use super::{Located, Section};
use crate::error::LoadError;
use crate::probes;

impl<'s> Section<'s> {
    /// Reads a required string that is not blank.
    pub(crate) fn required(&self, key: &str) -> Result<String, LoadError> {
        let missing = || {
            self.source
                .complain(self.span.clone(), format!("`{key}` is missing in {}", self.name))
                .remedy(format!("add `{key} = \"…\"`"))
        };
        let found = self.string(key)?.ok_or_else(missing)?;
        if found.value.trim().is_empty() {
            return Err(self
                .source
                .complain(found.span, format!("`{key}` is empty"))
                .remedy("write a non-empty string")
                .into());
        }
        Ok(found.value.to_owned())
    }

    /// Returns a probe's current name, or rejects a probe that the server does not define. A retired probe gets a warning instead.
    pub(crate) fn known_probe(&self, found: &Located<&str>) -> Result<String, LoadError> {
        let id = probes::resolve(found.value, self.source.probes);
        if self.source.probes.contains(&id) || crate::executable_probes::is_probe(id) {
            return Ok(id.to_owned());
        }
        if let Some(warning) = crate::retired::probe(id) {
            self.warn(self.source.complain(found.span.clone(), warning));
            return Ok(id.to_owned());
        }
        Err(self.unknown_word("probe", found, self.source.probes))
    }

    /// Reads the name of a probe that the server defines.
    pub(crate) fn probe(&self, key: &str) -> Result<String, LoadError> {
        let name = self.required(key)?;
        match self.string(key)? {
            Some(found) => self.known_probe(&found),
            None => Ok(name),
        }
    }

    pub(crate) fn string(&self, key: &str) -> Result<Option<Located<&'s str>>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(None) };
        match found.get_ref() {
            DeValue::String(text) => Ok(Some(Located { value: text.as_ref(), span: found.span() })),
            _ => Err(self.wrong_type(key, found, "a string in quotes")),
        }
    }

    /// Reads one string, or a list of them. A missing key is an empty list.
    pub(crate) fn text_or_texts(&self, key: &str) -> Result<Vec<String>, LoadError> {
        if self.has(key) && !self.is_list(key) {
            return Ok(vec![self.required(key)?]);
        }
        Ok(self.texts(key)?.unwrap_or_default())
    }

    /// Reads a table whose values are all strings. `shown` is its name in errors.
    pub(crate) fn string_table(
        &self,
        key: &str,
        shown: &str,
    ) -> Result<Vec<(&'s str, Located<&'s str>)>, LoadError> {
        let Some(section) = self.section(key, shown)? else { return Ok(Vec::new()) };
        section
            .keys()
            .filter_map(|name| Some(section.string(name).transpose()?.map(|text| (name, text))))
            .collect()
    }

    /// Creates the error for a string that was read from this table.
    pub(crate) fn reject(&self, found: &Located<&str>, problem: String, remedy: &str) -> LoadError {
        self.source.complain(found.span.clone(), problem).remedy(remedy).into()
    }

    /// Reads a list of exactly two strings. Returns `None` if the value is not a list.
    pub(crate) fn pair(&self, key: &str) -> Result<Option<[Located<&'s str>; 2]>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(None) };
        let DeValue::Array(items) = found.get_ref() else { return Ok(None) };
        let words = items.iter().filter_map(|item| match item.get_ref() {
            DeValue::String(text) => Some(Located { value: text.as_ref(), span: item.span() }),
            _ => None,
        });
        let words: Vec<Located<&str>> = words.collect();
        match <[Located<&str>; 2]>::try_from(words) {
            Ok(pair) if items.len() == 2 => Ok(Some(pair)),
            _ => Err(self
                .source
                .complain(found.span(), format!("`{key}` is not a list of two strings"))
                .remedy(format!("write `{key} = [\"…\", \"…\"]`"))
                .into()),
        }
    }

    /// Reads one of the strings in `words`, and returns its value.
    pub(crate) fn word<T: Copy>(
        &self,
        key: &str,
        words: &[(&str, T)],
    ) -> Result<Option<T>, LoadError> {
        let Some(found) = self.string(key)? else { return Ok(None) };
        if let Some((_, value)) = words.iter().find(|(word, _)| *word == found.value) {
            return Ok(Some(*value));
        }
        let names: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
        Err(self.unknown_word(key, &found, &names))
    }

    /// Creates the error for a value that is not in `allowed`.
    pub(crate) fn unknown_word(
        &self,
        key: &str,
        found: &Located<&str>,
        allowed: &[&str],
    ) -> LoadError {
        self.source
            .complain(found.span.clone(), format!("unknown {key} `{}`", found.value))
            .allowed(found.value, allowed)
            .remedy("use one of the allowed values")
            .into()
    }

    /// Returns whether the value of `key` is a list.
    pub(crate) fn is_list(&self, key: &str) -> bool {
        self.find(key).is_some_and(|found| matches!(found.get_ref(), DeValue::Array(_)))
    }

    /// Reads a list of strings.
    pub(crate) fn texts(&self, key: &str) -> Result<Option<Vec<String>>, LoadError> {
        let words = self.strings(key)?;
        Ok(words.map(|words| words.into_iter().map(|word| word.value.to_owned()).collect()))
    }

    /// Reads a list of strings, each with its location.
    pub(crate) fn strings(&self, key: &str) -> Result<Option<Vec<Located<&'s str>>>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(None) };
        let wrong = || self.wrong_type(key, found, "a list of strings");
        let DeValue::Array(items) = found.get_ref() else { return Err(wrong()) };
        let word = |item: &'s Spanned<DeValue<'s>>| match item.get_ref() {
            DeValue::String(text) => Ok(Located { value: text.as_ref(), span: item.span() }),
            _ => Err(wrong()),
        };
        items.iter().map(word).collect::<Result<_, _>>().map(Some)
    }
}
