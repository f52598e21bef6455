//! An optional callback that observes history records as they are written.

use std::fmt;

use mettle_checker::history::Record;

/// A notification that a history record was started or completed.
#[derive(Clone, Copy, Debug)]
pub struct RecordUpdate<'a> {
    /// Time of the notification (ns).
    pub now_ns: u64,
    /// The record's current state.
    pub record: &'a Record,
    /// Whether the call has ended, as opposed to having just started.
    pub is_over: bool,
}

type Callback = Box<dyn Fn(RecordUpdate<'_>) + Send>;

/// The callback for history records, if one is set.
#[derive(Default)]
pub(super) struct Listener(Option<Callback>);

impl Listener {
    pub(super) fn new(hear: impl Fn(RecordUpdate<'_>) + Send + 'static) -> Listener {
        Listener(Some(Box::new(hear)))
    }

    pub(super) fn hear(&self, heard: RecordUpdate<'_>) {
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
