//! Trace events, with their text form and their JSON form in `trace.ndjson`.

use std::fmt;

use serde::ser::{Serialize, SerializeStruct, Serializer};

use crate::member::Member;

/// The category of a trace event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// Connections and bytes.
    Net,
    /// File system operations.
    Disk,
    /// A timer fired, or a clock was changed.
    Timer,
    /// Random bits were drawn by a member or client.
    Entropy,
    /// A client's operation began or ended.
    Client,
    /// A fault was injected or healed.
    Fault,
    /// A process started or ended.
    Process,
    /// Any other event.
    Note,
}

impl Kind {
    /// Returns the name used in `trace.ndjson`.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Net => "net",
            Kind::Disk => "disk",
            Kind::Timer => "timer",
            Kind::Entropy => "entropy",
            Kind::Client => "client",
            Kind::Fault => "fault",
            Kind::Process => "process",
            Kind::Note => "note",
        }
    }
}

/// The content of a trace event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Detail {
    /// A text description.
    Words(Box<str>),
    /// A high-frequency event in compact form; see [`Trace::record_bytes`](super::Trace::record_bytes).
    Numbers {
        /// The operation and its arguments.
        event: Event,
        /// Digest of the bytes transferred, or 0 if there were none.
        digest: u128,
    },
}

/// A high-frequency event. It is formatted only when displayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Event {
    /// The operation's name, such as `tx` or `write`.
    pub verb: &'static str,
    /// The operation's arguments, whose meaning depends on `verb`.
    pub numbers: [u64; 3],
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Event { verb, numbers: [a, b, c] } = self;
        write!(f, "{verb} {a} {b} {c}")
    }
}

impl fmt::Display for Detail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Detail::Words(words) => f.write_str(words),
            Detail::Numbers { event, digest: 0 } => write!(f, "{event}"),
            Detail::Numbers { event, digest } => write!(f, "{event} #{:016x}", *digest as u64),
        }
    }
}

/// One event of the trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// Simulated time of the event (ns).
    pub at_ns: u64,
    /// The member on which the event occurred, if any.
    pub member: Option<Member>,
    /// The event's category.
    pub kind: Kind,
    /// The event's content.
    pub detail: Detail,
}

impl Serialize for Line {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut line = serializer.serialize_struct("Line", 4)?;
        line.serialize_field("at_ns", &self.at_ns)?;
        line.serialize_field("member", &self.member)?;
        line.serialize_field("kind", self.kind.name())?;
        line.serialize_field("detail", &self.detail.to_string())?;
        line.end()
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (seconds, nanos) = (self.at_ns / 1_000_000_000, self.at_ns % 1_000_000_000);
        write!(f, "{seconds:4}.{nanos:09} ")?;
        match self.member {
            Some(member) => write!(f, "m{:<2}", member.number())?,
            None => f.write_str("-  ")?,
        }
        write!(f, " {:7} {}", self.kind.name(), self.detail)
    }
}
