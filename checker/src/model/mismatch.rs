//! Describes where and how a recorded response differs from the model's.

use std::borrow::Cow;
use std::fmt::{self, Display};

use crate::history::{Blob, KeyValue};

/// A field of a recorded response that differs from the model's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mismatch {
    /// The path of the field, such as `kvs[2].version`.
    pub field: String,
    /// The model's value.
    pub expected: FieldValue,
    /// The recorded value.
    pub got: FieldValue,
    /// The keys whose state determines whether the response matches.
    pub scope: Scope,
}

/// A field value. It is formatted lazily, because a search discards most mismatches without reporting them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FieldValue {
    /// A description.
    Text(Cow<'static, str>),
    /// A number.
    Number(i64),
    /// A key or a value.
    Bytes(Blob),
    /// A key with its value and `mod_revision`.
    Key(Box<KeyValue>),
}

impl Display for FieldValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FieldValue::Text(text) => f.write_str(text),
            FieldValue::Number(number) => write!(f, "{number}"),
            FieldValue::Bytes(bytes) => write!(f, "{bytes}"),
            FieldValue::Key(kv) => {
                let quoted = if kv.value.is_empty() { "\"\"" } else { "" };
                write!(f, "{}={quoted}{} (mod_revision {})", kv.key, kv.value, kv.mod_revision)
            }
        }
    }
}

impl From<&'static str> for FieldValue {
    fn from(text: &'static str) -> FieldValue {
        FieldValue::Text(text.into())
    }
}

impl From<String> for FieldValue {
    fn from(text: String) -> FieldValue {
        FieldValue::Text(text.into())
    }
}

impl From<i64> for FieldValue {
    fn from(number: i64) -> FieldValue {
        FieldValue::Number(number)
    }
}

impl From<usize> for FieldValue {
    fn from(number: usize) -> FieldValue {
        FieldValue::Number(number as i64)
    }
}

impl From<bool> for FieldValue {
    fn from(is_so: bool) -> FieldValue {
        FieldValue::from(if is_so { "true" } else { "false" })
    }
}

impl From<&Blob> for FieldValue {
    fn from(bytes: &Blob) -> FieldValue {
        FieldValue::Bytes(bytes.clone())
    }
}

impl From<&KeyValue> for FieldValue {
    fn from(kv: &KeyValue) -> FieldValue {
        FieldValue::Key(Box::new(kv.clone()))
    }
}

/// The part of the store's state that a mismatch depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// One key.
    Key(Blob),
    /// Anything the request reads.
    Request,
    /// No state: the response is wrong whatever the store holds.
    Nothing,
}

impl Mismatch {
    /// Returns whether the response lacks an expected key or has an older version of it.
    pub(crate) fn misses_a_write(&self) -> bool {
        match (&self.expected, &self.got) {
            (FieldValue::Number(must), FieldValue::Number(is)) => {
                self.field.ends_with("mod_revision") && is < must
            }
            (FieldValue::Key(_), FieldValue::Text(_)) => true,
            _ => false,
        }
    }
}

impl Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is {}, must be {}", self.field, self.got, self.expected)
    }
}

pub(super) type Verdict = Result<(), Mismatch>;

/// A path within a response. It is formatted only if there is a mismatch.
pub(super) struct Place<'a> {
    pub(super) outer: Option<&'a Place<'a>>,
    pub(super) step: Step,
}

pub(super) enum Step {
    Top,
    Response(usize),
    Kv(&'static str, usize),
    PrevKv,
}

impl Place<'_> {
    pub(super) const TOP: Place<'static> = Place { outer: None, step: Step::Top };

    fn path(&self, field: &str) -> String {
        let own = match self.step {
            Step::Top => return field.to_owned(),
            Step::Response(index) => format!("responses[{index}]"),
            Step::Kv(list, index) => format!("{list}[{index}]"),
            Step::PrevKv => "prev_kv".to_owned(),
        };
        let own = if field.is_empty() { own } else { format!("{own}.{field}") };
        self.outer.map_or_else(|| own.clone(), |outer| outer.path(&own))
    }

    pub(super) fn same<T: PartialEq + Into<FieldValue>>(
        &self,
        field: &str,
        expected: T,
        got: T,
        scope: impl FnOnce() -> Scope,
    ) -> Verdict {
        if expected == got {
            return Ok(());
        }
        Err(self.wrong(field, expected, got, scope()))
    }

    pub(super) fn wrong(
        &self,
        field: &str,
        expected: impl Into<FieldValue>,
        got: impl Into<FieldValue>,
        scope: Scope,
    ) -> Mismatch {
        Mismatch { field: self.path(field), expected: expected.into(), got: got.into(), scope }
    }
}
