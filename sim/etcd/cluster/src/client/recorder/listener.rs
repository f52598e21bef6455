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
pub(super) struct Listener(pub(super) Option<Callback>);

impl Listener {
    pub(super) fn notify(&self, update: RecordUpdate<'_>) {
        if let Some(callback) = &self.0 {
            callback(update);
        }
    }
}

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Listener({})", self.0.is_some())
    }
}

#[cfg(madsim)]
impl super::Recorder {
    /// Sets a callback for each call that succeeds. It must not use the recorder.
    pub(crate) fn on_success(&self, callback: impl Fn(&Record) + Send + 'static) {
        self.state().successes = Listener(Some(Box::new(move |it| callback(it.record))));
    }
}
