//! One entry of a log: an invocation or a completion.

use crate::edn::Edn;

/// Errors with which Jepsen's etcd tests and Maelstrom report a failed comparison.
const MISMATCH_ERRORS: [&str; 2] = ["did-not-succeed", "precondition-failed"];

/// An invocation or a completion.
#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(super) line: u64,
    pub(super) process: Edn,
    pub(super) kind: EventKind,
    /// The operation name (`:f`), without the leading colon.
    pub(super) name: Box<str>,
    pub(super) value: Edn,
    /// `:key`, as porcupine writes it.
    pub(super) key: Option<Box<str>>,
    /// `:time`, in nanoseconds.
    pub(super) time: Option<u64>,
    /// Whether the entry reports an error other than a failed comparison.
    pub(super) has_other_error: bool,
    /// `:commit`, a transaction's position in the database's order of commits.
    pub(crate) commit: Option<i64>,
    /// `:final`, which marks the reads after the recovery.
    pub(crate) is_final: bool,
    /// `:seek-to-beginning?` of Kafka's `assign`.
    pub(crate) rewinds: bool,
}

impl Event {
    pub(crate) fn new(
        line: u64,
        process: Edn,
        kind: EventKind,
        name: Box<str>,
        value: Edn,
    ) -> Event {
        Event {
            line,
            process,
            kind,
            name,
            value,
            key: None,
            time: None,
            has_other_error: false,
            commit: None,
            is_final: false,
            rewinds: false,
        }
    }

    /// Numbers the events by position if some share a line, because evidence identifies them by that number.
    pub(crate) fn numbered(mut events: Vec<Event>) -> Vec<Event> {
        if !events.is_sorted_by(|one, next| one.line < next.line) {
            events.iter_mut().zip(1..).for_each(|(event, line)| event.line = line);
        }
        events
    }

    pub(crate) fn with_key(self, key: Edn) -> Event {
        let key = match key {
            Edn::Nil => None,
            Edn::Text(text) => Some(text),
            other => Some(other.to_string().into()),
        };
        Event { key, ..self }
    }

    pub(crate) fn with_time(self, time: &Edn) -> Event {
        let time = if let Edn::Number(ns) = time { u64::try_from(*ns).ok() } else { None };
        Event { time, ..self }
    }

    pub(crate) fn with_error(self, error: Option<&str>) -> Event {
        let is_other = |error: &str| !MISMATCH_ERRORS.iter().any(|known| error.contains(known));
        Event { has_other_error: error.is_some_and(is_other), ..self }
    }

    pub(super) fn is_of_nemesis(&self) -> bool {
        matches!(&self.process, Edn::Keyword(name) | Edn::Text(name) if &**name == "nemesis")
    }
}

/// The `:type` field of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventKind {
    Invoke,
    Ok,
    /// The operation did not take effect.
    Fail,
    /// The outcome is unknown.
    Info,
}

impl EventKind {
    pub(crate) fn of(word: &Edn) -> Result<EventKind, &'static str> {
        match if let Edn::Keyword(word) | Edn::Text(word) = word { &**word } else { "" } {
            "invoke" => Ok(EventKind::Invoke),
            "ok" => Ok(EventKind::Ok),
            "fail" => Ok(EventKind::Fail),
            "info" => Ok(EventKind::Info),
            _ => Err(":type is not :invoke, :ok, :fail or :info"),
        }
    }
}
