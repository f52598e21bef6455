//! Reads numbers, sizes and times from a table.

use toml::Spanned;
use toml::de::DeValue;

use super::Section;
use crate::error::LoadError;
use crate::number::{Number, Spread};
use crate::time::Draw;

/// The expected type, in errors, of a number that may be a range or a list.
const A_CHOICE: &str = "a whole number, a range such as \"1..40\" or a list such as [1, 3, 5]";

impl Section<'_> {
    /// Reads an integer within `limits`.
    pub(crate) fn number(
        &self,
        key: &str,
        limits: std::ops::RangeInclusive<u64>,
    ) -> Result<Option<u64>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(None) };
        self.whole(key, found, limits).map(Some)
    }

    fn whole(
        &self,
        key: &str,
        found: &Spanned<DeValue<'_>>,
        limits: std::ops::RangeInclusive<u64>,
    ) -> Result<u64, LoadError> {
        let DeValue::Integer(integer) = found.get_ref() else {
            let wanted = match limits.into_inner() {
                (0, 1) => "0 or 1".to_owned(),
                (least, most) => format!("a whole number from {least} to {most}"),
            };
            return Err(self.wrong_type(key, found, &wanted));
        };
        let number = i128::from_str_radix(integer.as_str(), integer.radix()).ok();
        let fits = number.and_then(|number| u64::try_from(number).ok());
        fits.filter(|number| limits.contains(number)).ok_or_else(|| {
            let problem = if number.is_some_and(|number| number < 0) {
                format!("`{key}` is negative")
            } else {
                format!("`{key}` is out of range")
            };
            self.source
                .complain(found.span(), problem)
                .remedy(format!("write a number from {} to {}", limits.start(), limits.end()))
                .into()
        })
    }

    /// Reads a list of integers within `limits`.
    pub(crate) fn numbers(
        &self,
        key: &str,
        limits: std::ops::RangeInclusive<u64>,
    ) -> Result<Option<Vec<u64>>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(None) };
        let DeValue::Array(items) = found.get_ref() else {
            return Err(self.wrong_type(key, found, "a list of whole numbers"));
        };
        items
            .iter()
            .map(|item| self.whole(key, item, limits.clone()))
            .collect::<Result<_, _>>()
            .map(Some)
    }

    /// Reads an integer, a range or a list, within `limits`.
    pub(crate) fn choice(
        &self,
        key: &str,
        limits: std::ops::RangeInclusive<u64>,
        spread: Spread,
    ) -> Result<Option<Number>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(None) };
        let number = match found.get_ref() {
            DeValue::Integer(_) | DeValue::Boolean(_) => {
                Number::One(self.whole(key, found, limits)?)
            }
            DeValue::Array(items) if !items.is_empty() => {
                let numbers = items.iter().map(|item| self.whole(key, item, limits.clone()));
                Number::OneOf(numbers.collect::<Result<_, _>>()?)
            }
            DeValue::String(text) if text.contains("..") => {
                let range = Number::range(text, spread).map_err(|problem| {
                    self.source
                        .complain(found.span(), format!("`{key}`: {problem}"))
                        .remedy("write a range such as \"1..40\"")
                })?;
                if range.within(*limits.start(), *limits.end()).as_ref() != Some(&range) {
                    return Err(self
                        .source
                        .complain(found.span(), format!("`{key}` is out of range"))
                        .remedy(format!(
                            "write a range within {}..{}",
                            limits.start(),
                            limits.end()
                        ))
                        .into());
                }
                range
            }
            _ => return Err(self.wrong_type(key, found, A_CHOICE)),
        };
        Ok(Some(number))
    }

    /// Reads a size in bytes or a range of sizes, within `limits`.
    pub(crate) fn bytes(
        &self,
        key: &str,
        limits: std::ops::RangeInclusive<u64>,
    ) -> Result<Option<Number>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(None) };
        let DeValue::String(text) = found.get_ref() else {
            return Err(self.wrong_type(key, found, "a size such as \"200KiB\" or \"0B..1MiB\""));
        };
        let refuse = |problem: String| {
            self.source
                .complain(found.span(), format!("`{key}`: {problem}"))
                .remedy("write a size such as \"200KiB\" or \"0B..1MiB\" (B, KiB, MiB)")
        };
        let number = Number::bytes(text).map_err(refuse)?;
        if number.within(*limits.start(), *limits.end()).as_ref() == Some(&number) {
            return Ok(Some(number));
        }
        Err(refuse(format!("more than {} bytes", limits.end())).into())
    }

    /// Reads a time or a range of times.
    pub(crate) fn draw(&self, key: &str) -> Result<Option<Draw>, LoadError> {
        let Some(found) = self.find(key) else { return Ok(None) };
        let DeValue::String(text) = found.get_ref() else {
            return Err(self.wrong_type(key, found, "a time such as \"10s\" or \"5s..20s\""));
        };
        Draw::parse(text).map(Some).map_err(|problem| {
            self.source
                .complain(found.span(), format!("`{key}`: {problem}"))
                .remedy(
                    "write a time such as \"10s\", \"250ms\" or \"5s..20s\" (h, m, s, ms, us, ns)",
                )
                .into()
        })
    }

    /// Reads a single time, in ns, and rejects a range.
    pub(crate) fn time(&self, key: &str) -> Result<Option<u64>, LoadError> {
        match self.draw(key)? {
            Some(draw) if draw.min_ns != draw.max_ns => Err(self
                .complain(key, format!("`{key}` is a range"))
                .remedy("write one time, such as \"10s\"")
                .into()),
            draw => Ok(draw.map(|draw| draw.min_ns)),
        }
    }
}
