//! Takes texts and words out of a section.

use toml::Spanned;
use toml::de::DeValue;

use super::{Placed, Section};
use crate::error::LoadError;

impl<'s> Section<'s> {
    /// A string that must be there.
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
                .remedy("say it in a sentence")
                .into());
        }
        Ok(found.value.to_owned())
    }

    /// Refuses the name of a probe that the server does not have.
    pub(crate) fn known_probe(&self, found: &Placed<&str>) -> Result<(), LoadError> {
        if self.source.probes.contains(&found.value) {
            return Ok(());
        }
        if let Some(warning) = crate::retired::probe(found.value) {
            self.warn(self.source.complain(found.span.clone(), warning));
            return Ok(());
        }
        Err(self.unknown_word("probe", found, self.source.probes))
    }

    /// The name of a probe, one that the server has.
    pub(crate) fn probe(&self, key: &str) -> Result<String, LoadError> {
        let name = self.required(key)?;
        match self.string(key)? {
            Some(found) => self.known_probe(&found).map(|()| name),
            None => Ok(name),
        }
    }

    pub(crate) fn string(&self, key: &str) -> Result<Option<Placed<&'s str>>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(None) };
        match found.get_ref() {
            DeValue::String(text) => Ok(Some(Placed { value: text.as_ref(), span: found.span() })),
            _ => Err(self.wrong_type(key, found, "a string in quotes")),
        }
    }

    /// Two strings in a list, or nothing when the value is no list.
    pub(crate) fn pair(&self, key: &str) -> Result<Option<[Placed<&'s str>; 2]>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(None) };
        let DeValue::Array(items) = found.get_ref() else { return Ok(None) };
        let words = items.iter().filter_map(|item| match item.get_ref() {
            DeValue::String(text) => Some(Placed { value: text.as_ref(), span: item.span() }),
            _ => None,
        });
        let words: Vec<Placed<&str>> = words.collect();
        match <[Placed<&str>; 2]>::try_from(words) {
            Ok(pair) if items.len() == 2 => Ok(Some(pair)),
            _ => Err(self
                .source
                .complain(found.span(), format!("`{key}` is not a list of two words"))
                .remedy(format!("write `{key} = [\"…\", \"…\"]`"))
                .into()),
        }
    }

    /// One of some words.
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

    /// The complaint about a word that is none of those allowed.
    pub(crate) fn unknown_word(
        &self,
        key: &str,
        found: &Placed<&str>,
        allowed: &[&str],
    ) -> LoadError {
        self.source
            .complain(found.span.clone(), format!("unknown {key} `{}`", found.value))
            .allowed(found.value, allowed)
            .remedy("write one of the allowed words")
            .into()
    }

    /// Whether the value of a key is a list.
    pub(crate) fn is_list(&self, key: &str) -> bool {
        self.find(key).is_some_and(|found| matches!(found.get_ref(), DeValue::Array(_)))
    }

    /// A list of texts.
    pub(crate) fn texts(&self, key: &str) -> Result<Option<Vec<String>>, LoadError> {
        let words = self.strings(key)?;
        Ok(words.map(|words| words.into_iter().map(|word| word.value.to_owned()).collect()))
    }

    /// A list of words.
    pub(crate) fn strings(&self, key: &str) -> Result<Option<Vec<Placed<&'s str>>>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(None) };
        let wrong = || self.wrong_type(key, found, "a list of words");
        let DeValue::Array(items) = found.get_ref() else { return Err(wrong()) };
        let word = |item: &'s Spanned<DeValue<'s>>| match item.get_ref() {
            DeValue::String(text) => Ok(Placed { value: text.as_ref(), span: item.span() }),
            _ => Err(wrong()),
        };
        items.iter().map(word).collect::<Result<_, _>>().map(Some)
    }
}
