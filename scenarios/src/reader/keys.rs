//! Reads a table key by key, with defaults, and derives the set of valid keys from those reads.

use std::ops::RangeInclusive;

use crate::kinds::{Declaration, STEPS_KEY, STEPS_MAX, Step};

use super::{Form, KeySpec, Section};
use crate::error::LoadError;
use crate::number::{Number, Spread};
use crate::time::{Draw, MILLISECOND, written};

/// A reader for the keys of one table. If the table is absent, every key has its default.
///
/// The reader records each key that is read, and only those keys are valid. A key is therefore declared once, where it
/// is read, together with its default and its range.
pub(crate) struct Keys<'s> {
    section: Option<&'s Section<'s>>,
    specs: Vec<KeySpec>,
    /// Chooses enum, boolean and probe values when a swarm fault is generated instead of read from a table.
    choice: Option<Choice<'s>>,
}

/// Generates values by choosing among the valid ones.
struct Choice<'s> {
    /// Given a key and the number of candidates, returns the index of the chosen candidate.
    pick: &'s mut dyn FnMut(&'static str, usize) -> usize,
    probes: &'s [&'s str],
}

impl<'s> Keys<'s> {
    /// Creates a reader for a table, or for an absent one.
    pub(crate) fn of(section: Option<&'s Section<'s>>) -> Keys<'s> {
        Keys { section, specs: Vec::new(), choice: None }
    }

    /// Reads a table with `read`, and rejects keys that `read` does not use. An absent table yields the defaults.
    pub(crate) fn read<V>(
        section: Option<&'s Section<'s>>,
        read: impl Fn(&mut Keys<'s>) -> Result<V, LoadError>,
    ) -> Result<V, LoadError> {
        if let Some(section) = section {
            section.only(&Keys::names_read_by(&read))?;
        }
        read(&mut Keys::of(section))
    }

    /// Returns the result of `read` with every key at its default.
    pub(crate) fn defaults<V>(read: impl Fn(&mut Keys<'s>) -> Result<V, LoadError>) -> V {
        read(&mut Keys::of(None))
            .unwrap_or_else(|error| panic!("a default value is invalid: {error}"))
    }

    /// Returns the result of `read` with generated values. `pick` chooses each enum, boolean and probe, and scales
    /// numbers that could be ranges. All other keys have their defaults.
    pub(crate) fn chosen<V>(
        pick: &'s mut dyn FnMut(&'static str, usize) -> usize,
        probes: &'s [&'s str],
        read: impl Fn(&mut Keys<'s>) -> Result<V, LoadError>,
    ) -> V {
        let choice = Some(Choice { pick, probes });
        read(&mut Keys { section: None, specs: Vec::new(), choice })
            .unwrap_or_else(|error| panic!("a generated value is invalid: {error}"))
    }

    fn pick<W: Copy>(&mut self, key: &'static str, among: &[W], default: W) -> W {
        match &mut self.choice {
            Some(choice) if !among.is_empty() => among[(choice.pick)(key, among.len())],
            _ => default,
        }
    }

    /// Returns the table, if the file has it.
    pub(crate) fn written(&self) -> Option<&'s Section<'s>> {
        self.section
    }

    /// Returns the names of the keys that `read` uses, in order.
    pub(crate) fn names_read_by<V>(
        read: impl Fn(&mut Keys<'s>) -> Result<V, LoadError>,
    ) -> Vec<&'static str> {
        Keys::forms(read).into_iter().map(|spec| spec.key).collect()
    }

    /// Returns the declarations of the keys that `read` uses, in order.
    pub(crate) fn forms<V>(read: impl Fn(&mut Keys<'s>) -> Result<V, LoadError>) -> Vec<KeySpec> {
        let mut keys = Keys::of(None);
        // Only the recorded keys matter. Reading the defaults cannot fail.
        drop(read(&mut keys));
        keys.specs
    }

    fn ask<V>(
        &mut self,
        spec: KeySpec,
        read: impl FnOnce(&Section<'s>) -> Result<Option<V>, LoadError>,
    ) -> Result<Option<V>, LoadError> {
        self.specs.push(spec);
        self.section.map_or(Ok(None), read)
    }

    /// Reads a time or a range of times.
    pub(crate) fn draw(&mut self, key: &'static str, default: Draw) -> Result<Draw, LoadError> {
        let spec = KeySpec::of(key, Form::Times).with_default(default.to_string());
        Ok(self.ask(spec, |section| section.draw(key))?.unwrap_or(default))
    }

    /// Reads a time or a range of times, and rejects a minimum of 0.
    pub(crate) fn draw_above_zero(
        &mut self,
        key: &'static str,
        default: Draw,
    ) -> Result<Draw, LoadError> {
        let draw = self.draw(key, default)?;
        self.above_zero(key, draw.min_ns)?;
        Ok(draw)
    }

    /// Reads a single time, in ns.
    pub(crate) fn time(&mut self, key: &'static str, default_ns: u64) -> Result<u64, LoadError> {
        let spec = KeySpec::of(key, Form::Time).with_default(written(default_ns));
        Ok(self.ask(spec, |section| section.time(key))?.unwrap_or(default_ns))
    }

    /// Reads a single time, in ns, and rejects 0.
    pub(crate) fn time_above_zero(
        &mut self,
        key: &'static str,
        default_ns: u64,
    ) -> Result<u64, LoadError> {
        let ns = self.time(key, default_ns)?;
        self.above_zero(key, ns)?;
        Ok(ns)
    }

    fn above_zero(&self, key: &str, ns: u64) -> Result<(), LoadError> {
        match self.section {
            Some(section) if ns == 0 => Err(section
                .complain(key, format!("`{key}` is zero"))
                .remedy("write a time above zero")
                .into()),
            _ => Ok(()),
        }
    }

    /// Reads an optional integer within `limits`.
    pub(crate) fn perhaps(
        &mut self,
        key: &'static str,
        limits: RangeInclusive<u64>,
    ) -> Result<Option<u64>, LoadError> {
        self.optional_with_default(key, limits, "none".to_owned())
    }

    fn optional_with_default(
        &mut self,
        key: &'static str,
        limits: RangeInclusive<u64>,
        default: String,
    ) -> Result<Option<u64>, LoadError> {
        let spec = KeySpec::of(key, Form::Whole(limits.clone())).with_default(default);
        self.ask(spec, |section| section.number(key, limits))
    }

    /// Reads an integer, a range or a list, within `limits`.
    pub(crate) fn choice(
        &mut self,
        key: &'static str,
        limits: RangeInclusive<u64>,
        default: u64,
        spread: Spread,
    ) -> Result<Number, LoadError> {
        let default = self.around(key, &limits, default);
        let spec = KeySpec::of(key, Form::Number(limits.clone())).with_default(default.to_string());
        let read = self.ask(spec, |section| section.choice(key, limits, spread))?;
        Ok(read.unwrap_or(Number::One(default)))
    }

    /// Returns the default. When a swarm fault is generated, the default is randomly scaled by 1/4, 1, 5 or 25.
    fn around(&mut self, key: &'static str, limits: &RangeInclusive<u64>, default: u64) -> u64 {
        let sizes =
            [default, default, default / 4, default.saturating_mul(5), default.saturating_mul(25)];
        self.pick(key, &sizes, default).clamp(*limits.start(), *limits.end())
    }

    /// Reads a size in bytes or a range of sizes, within `limits`.
    pub(crate) fn bytes(
        &mut self,
        key: &'static str,
        limits: RangeInclusive<u64>,
        default: u64,
    ) -> Result<Number, LoadError> {
        let spec = KeySpec::of(key, Form::Bytes).with_default(format!("{default}B"));
        let read = self.ask(spec, |section| section.bytes(key, limits))?;
        Ok(read.unwrap_or(Number::One(default)))
    }

    /// Reads a time or a range of times, in whole milliseconds.
    pub(crate) fn milliseconds(
        &mut self,
        key: &'static str,
        default_ms: u64,
    ) -> Result<Number, LoadError> {
        let draw = self.draw(key, Draw::exactly(default_ms * MILLISECOND))?;
        let is_whole = |ns: u64| ns.is_multiple_of(MILLISECOND);
        if let Some(section) = self.section
            && !(is_whole(draw.min_ns) && is_whole(draw.max_ns))
        {
            return Err(section
                .complain(
                    key,
                    format!("`{key}` is {draw}, which is not a whole number of milliseconds"),
                )
                .remedy("write whole milliseconds, such as \"100ms\"")
                .into());
        }
        let (low, high) = (draw.min_ns / MILLISECOND, draw.max_ns / MILLISECOND);
        let range = Number::Between { low, high, spread: Spread::Even };
        Ok(if low == high { Number::One(low) } else { range })
    }

    /// Reads an integer within `limits`.
    pub(crate) fn number(
        &mut self,
        key: &'static str,
        limits: RangeInclusive<u64>,
        default: u64,
    ) -> Result<u64, LoadError> {
        Ok(self.optional_with_default(key, limits, default.to_string())?.unwrap_or(default))
    }

    /// Reads a 32-bit integer within `limits`.
    pub(crate) fn count(
        &mut self,
        key: &'static str,
        limits: RangeInclusive<u32>,
        default: u32,
    ) -> Result<u32, LoadError> {
        let limits = u64::from(*limits.start())..=u64::from(*limits.end());
        let number = self.optional_with_default(key, limits, default.to_string())?;
        Ok(number.map_or(default, |number| number as u32))
    }

    /// Reads a probability in thousandths.
    pub(crate) fn permille(&mut self, key: &'static str, default: u32) -> Result<u32, LoadError> {
        self.count(key, 0..=1000, default)
    }

    /// Reads a probability in thousandths, or a range or list of them.
    pub(crate) fn chance(&mut self, key: &'static str, default: u64) -> Result<Number, LoadError> {
        self.choice(key, 0..=1000, default, Spread::Even)
    }

    /// Reads a struct whose keys are directly in this table rather than in a nested one.
    pub(crate) fn flattened<V>(
        &mut self,
        _: &str,
        read: impl Fn(&mut Keys<'s>) -> Result<V, LoadError>,
    ) -> Result<V, LoadError> {
        read(self)
    }

    /// Documents a key that was read, for the schema and the reference page.
    pub(crate) fn describe(&mut self, key: &str, description: &'static str) {
        if let Some(spec) = self.specs.iter_mut().rfind(|spec| spec.key == key) {
            spec.description = description.trim_start();
        }
    }

    /// Reads a boolean.
    pub(crate) fn flag(&mut self, key: &'static str, default: bool) -> Result<bool, LoadError> {
        let default = self.pick(key, &[false, true], default);
        let spec = KeySpec::of(key, Form::Flag).with_default(default.to_string());
        Ok(self.ask(spec, |section| section.flag(key))?.unwrap_or(default))
    }

    /// Reads one of the strings in `words`, and returns its value.
    pub(crate) fn word<V: Copy + PartialEq>(
        &mut self,
        key: &'static str,
        words: &[(&str, V)],
        default: V,
    ) -> Result<V, LoadError> {
        let values: Vec<V> = words.iter().map(|(_, value)| *value).collect();
        let default = self.pick(key, &values, default);
        let name =
            words.iter().find(|(_, value)| *value == default).map_or("none", |(name, _)| name);
        let names = words.iter().map(|(name, _)| (*name).to_owned()).collect();
        let spec = KeySpec::of(key, Form::Word(names)).with_default(name.to_owned());
        Ok(self.ask(spec, |section| section.word(key, words))?.unwrap_or(default))
    }

    /// Reads a list of strings. The default is empty.
    pub(crate) fn texts(&mut self, key: &'static str) -> Result<Vec<String>, LoadError> {
        let spec = KeySpec::of(key, Form::Texts(Vec::new())).with_default("none".to_owned());
        Ok(self.ask(spec, |section| section.texts(key))?.unwrap_or_default())
    }

    /// Reads a list of strings from `allowed`. The default is empty. `what` describes an element in errors.
    pub(crate) fn words(
        &mut self,
        key: &'static str,
        what: &str,
        allowed: &[&'static str],
    ) -> Result<Vec<String>, LoadError> {
        let spec = KeySpec::of(key, Form::Texts(allowed.to_vec())).with_default("none".to_owned());
        let read = self.ask(spec, |section| {
            let words = section.strings(key)?.unwrap_or_default();
            match words.iter().find(|word| !allowed.contains(&word.value)) {
                Some(word) => Err(section.unknown_word(what, word, allowed)),
                None => Ok(Some(words.into_iter().map(|word| word.value.to_owned()).collect())),
            }
        })?;
        Ok(read.unwrap_or_default())
    }

    /// Reads the steps of an action, if the table lists them.
    pub(crate) fn steps(&mut self, of: &Declaration) -> Result<Option<Vec<Step>>, LoadError> {
        let spec = KeySpec::of(STEPS_KEY, Form::Texts(Vec::new())).with_default("drawn".to_owned());
        self.ask(spec, |section| {
            let Some(texts) = section.strings(STEPS_KEY)? else { return Ok(None) };
            if texts.len() > STEPS_MAX {
                let reason = format!("`{STEPS_KEY}` has more than {STEPS_MAX} elements");
                return Err(section.complain(STEPS_KEY, reason).remedy("list fewer steps").into());
            }
            let steps = texts.iter().map(|text| {
                of.step(text.value).ok_or_else(|| section.unknown_word("step", text, of.steps))
            });
            steps.collect::<Result<_, _>>().map(Some)
        })
    }

    /// Reads the name of a probe. The key is required.
    pub(crate) fn probe(&mut self, key: &'static str) -> Result<String, LoadError> {
        let probes = self.choice.as_ref().map_or(&[][..], |choice| choice.probes);
        let default = self.pick(key, probes, "");
        let spec = KeySpec::needed(key, Form::Text);
        let read = self.ask(spec, |section| section.probe(key).map(Some))?;
        Ok(read.unwrap_or_else(|| default.to_owned()))
    }

    /// Reads a nested table. If it is absent, all its keys have their defaults.
    pub(crate) fn table<V>(
        &mut self,
        key: &'static str,
        shown: &str,
        read: impl Fn(&mut Keys<'_>) -> Result<V, LoadError>,
    ) -> Result<V, LoadError> {
        let spec = KeySpec::of(key, Form::Table(Keys::forms(&read)));
        let section = self.ask(spec, |section| section.section(key, shown))?;
        Keys::read(section.as_ref(), &read)
    }
}
