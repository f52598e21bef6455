//! An operation, in the form that Jepsen records.

use serde_json::Value;

use crate::Outcome;

/// A call, a return or a crash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    /// Its position among all moments. Several may have the same time.
    pub order: u64,
    /// Its time.
    pub ns: u64,
}

/// An invocation and its completion.
#[derive(Clone, Debug)]
pub struct Operation {
    /// Its number in messages.
    pub id: u64,
    /// Its client.
    pub process: u64,
    /// Jepsen's `:f`.
    pub function: String,
    /// The `:value` of the invocation. That of a committed transaction may be null.
    pub input: Value,
    /// The `:value` of the completion.
    pub output: Value,
    /// How it ended.
    pub outcome: Outcome,
    /// The invocation. Only a transaction may lack it.
    pub call: Option<Moment>,
    /// The completion. It is ignored if the outcome is unknown.
    pub end: Moment,
    /// A transaction's position in the database's order of commits.
    pub commit: Option<i64>,
    /// Whether it is one of the reads after the recovery.
    pub is_final: bool,
    /// Whether an `assign` moves its consumer to the start of each key: Jepsen's `:seek-to-beginning?`.
    pub rewinds: bool,
}

impl Operation {
    /// Returns an operation without an invocation or values.
    pub fn new(id: u64, process: u64, function: &str, outcome: Outcome, end: Moment) -> Operation {
        Operation {
            id,
            process,
            function: function.to_owned(),
            input: Value::Null,
            output: Value::Null,
            outcome,
            call: None,
            end,
            commit: None,
            is_final: false,
            rewinds: false,
        }
    }

    pub(crate) fn is_ok(&self) -> bool {
        self.outcome == Outcome::Committed
    }

    pub(crate) fn span(&self) -> Result<Span, String> {
        let call = self.call.ok_or("a completion has no invocation")?;
        Ok(Span { id: self.id, outcome: self.outcome, call, end: self.end })
    }

    /// Returns the error for a function that is not among a model's.
    pub(crate) fn is_not(&self, functions: &str) -> String {
        format!("`{}` is not an operation of this model, which has {functions}", self.function)
    }
}

/// When an operation ran, and how it ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Span {
    pub(crate) id: u64,
    pub(crate) outcome: Outcome,
    pub(crate) call: Moment,
    pub(crate) end: Moment,
}

impl Span {
    pub(crate) fn acknowledged(&self) -> Option<Moment> {
        (self.outcome == Outcome::Committed).then_some(self.end)
    }

    /// Returns whether the operation may have taken effect before `moment`.
    pub(crate) fn may_precede(&self, moment: Moment) -> bool {
        self.outcome != Outcome::Aborted && self.call < moment
    }
}

/// Returns a value as messages show it. The keys of a JSON object are strings, so `"3"` and `3` are the same.
pub(crate) fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Returns the elements of a list. Null has none.
pub(crate) fn elements(value: &Value) -> Result<&[Value], String> {
    match value {
        Value::Null => Ok(&[]),
        Value::Array(elements) => Ok(elements),
        _ => Err("expected a list".to_owned()),
    }
}
