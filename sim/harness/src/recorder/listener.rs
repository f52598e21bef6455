//! Whoever wants to hear of records while they are made.

use std::fmt;

use mettle_checker::history::Record;

/// A record that was begun, or that is over for its client.
#[derive(Clone, Copy, Debug)]
pub struct Heard<'a> {
    /// When (ns).
    pub now_ns: u64,
    /// The record as it is now.
    pub record: &'a Record,
    /// Whether a call is over.
    pub is_over: bool,
}

/// Whoever listens.
type Ear = Box<dyn Fn(Heard<'_>) + Send>;

/// Called with each record; nobody by default.
#[derive(Default)]
pub(super) struct Listener(Option<Ear>);

impl Listener {
    pub(super) fn new(hear: impl Fn(Heard<'_>) + Send + 'static) -> Listener {
        Listener(Some(Box::new(hear)))
    }

    pub(super) fn hear(&self, heard: Heard<'_>) {
        if let Some(hear) = &self.0 {
            hear(heard);
        }
    }
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Listener({})", self.0.is_some())
    }
}
