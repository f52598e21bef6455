//! The record of a client operation, for any model.

use std::any::Any;

use mettle_checker::display::row::Row;
use mettle_checker::display::{cut, who};
use mettle_checker::history::{Op, Outcome};
use mettle_world::member::Member;
use serde_json::Value;

use crate::Answer;
use crate::job::PlannedCall;

/// Maximum length of an operation's or a reply's text, in characters.
pub(crate) const TEXT_CHARS: usize = 200;

/// A model's reply, with its text.
pub(crate) struct Reply {
    pub(crate) value: Box<dyn Any + Send>,
    pub(crate) text: String,
    /// The result, if a program has printed it.
    pub(crate) printed: Option<Value>,
}

/// The value of a reply that its model cannot even represent, such as a negative number.
pub(crate) struct Impossible {
    /// What the result must be.
    pub(crate) wanted: &'static str,
}

impl Reply {
    pub(crate) fn new(reply: impl std::fmt::Debug + Send + 'static) -> Reply {
        Reply { text: text(&reply), value: Box::new(reply), printed: None }
    }
}

pub(crate) fn text(value: &impl std::fmt::Debug) -> String {
    cut(&format!("{value:?}"), TEXT_CHARS)
}

/// Splits `{"verb": argument}` or `"verb"`. The verb of any other value is empty.
pub(crate) fn verb_and_argument(op: &Value) -> (&str, &Value) {
    match op {
        Value::String(verb) => (verb, &Value::Null),
        Value::Object(fields) if fields.len() == 1 => {
            fields.iter().next().map_or(("", op), |(verb, argument)| (verb, argument))
        }
        _ => ("", op),
    }
}

/// Shortens an error of the system for a finding.
pub(crate) fn quote(error: &str) -> String {
    cut(error, 5 * TEXT_CHARS)
}

/// A call or a return. Simulated time alone does not order those, because code between system calls takes none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Moment {
    pub(crate) at_ns: u64,
    /// Its position among all calls and returns.
    pub(crate) order: u64,
}

/// One operation. Its id is its index in the history.
pub(crate) struct Record {
    /// A client's process number, which changes after an unknown outcome.
    pub(crate) process: u64,
    /// The operation, as plans store it.
    pub(crate) op: Value,
    pub(crate) call: Moment,
    /// `None` if the outcome is unknown.
    pub(crate) returned: Option<Moment>,
    pub(crate) answer: Answer<Reply>,
    /// When the client gave up on an unknown outcome, if it did.
    pub(crate) abandoned: Option<Moment>,
    /// The first node in the list of its client's connection.
    pub(crate) node: Option<Member>,
    /// The node that served it, if the traffic of its client shows that.
    pub(crate) server: Option<Member>,
    /// Why it did not happen, if the client has given a reason.
    pub(crate) refusal: Option<String>,
    /// Its client in the plan, if it is a planned operation.
    pub(crate) client: Option<u16>,
    pub(crate) is_final: bool,
}

impl Record {
    /// Returns the record of a call that has no answer yet.
    pub(crate) fn new(process: u64, op: Value, call: Moment) -> Record {
        Record {
            process,
            op,
            call,
            returned: None,
            answer: Answer::unknown("no reply"),
            abandoned: None,
            node: None,
            server: None,
            refusal: None,
            client: None,
            is_final: false,
        }
    }

    pub(crate) fn planned_call(&self, id: u64) -> Option<PlannedCall> {
        let end = self.returned.or(self.abandoned).unwrap_or(self.call);
        Some(PlannedCall { id, client: self.client?, time: self.call.at_ns..end.at_ns })
    }

    pub(crate) fn outcome(&self) -> Outcome {
        match self.answer {
            Answer::Ok(_) => Outcome::Ok,
            Answer::DidNotHappen => Outcome::Fail,
            Answer::Unknown(_) => Outcome::Unknown,
        }
    }

    /// Returns the record as the page shows it. `ask` is the operation's text.
    pub(crate) fn row(&self, id: usize, ask: String, is_write: bool) -> Row {
        let say = match &self.answer {
            Answer::Ok(reply) => reply.text.clone(),
            Answer::DidNotHappen => match &self.refusal {
                Some(reason) => cut(&format!("did not happen: {reason}"), TEXT_CHARS),
                None => "did not happen".to_owned(),
            },
            Answer::Unknown(error) => cut(error, TEXT_CHARS),
        };
        Row {
            id: id as u64,
            process: self.process,
            member: self.server.map_or(0, |member| u32::from(member).into()),
            op: if is_write { Op::Put } else { Op::Range },
            call: self.call.at_ns,
            returned: self.returned.map(|moment| moment.at_ns),
            outcome: self.outcome(),
            ran_out: false,
            ask,
            say,
            revision: None,
            made: false,
            events: 0,
        }
    }
}

/// Formats a row as one line, such as `#31 c3 at m2: Get(2) → Value(None)`.
pub(crate) fn line(row: &Row) -> String {
    let unknown = if row.outcome == Outcome::Unknown { "unknown: " } else { "" };
    let place = if row.member == 0 { String::new() } else { format!(" at m{}", row.member) };
    format!("#{} {}{place}: {} → {unknown}{}", row.id, who(row.process), row.ask, row.say)
}
