//! Measures watch and keep-alive streams.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use tonic::{Code, Status};

use super::Meters;
use crate::histogram::Distribution;

#[derive(Default)]
pub(crate) struct Streams {
    pub(crate) watch_receive_failures: Failures,
    pub(crate) watch_send_failures: Failures,
    pub(crate) keep_alive_receive_failures: Failures,
    pub(crate) events: Distribution<1000, 14>,
    pub(crate) per_event: Distribution<1000, 14>,
    pub(crate) control: Distribution<1000, 14>,
    pub(crate) progress: Distribution<1000, 14>,
}

/// The number of streams that ended on a message that could not be decoded or encoded.
#[derive(Default)]
pub(crate) struct Failures(pub(crate) AtomicU64);

impl Failures {
    /// Counts `error`, unless it only means that the client has gone.
    pub(crate) fn count(&self, error: &Status) {
        let gone = [Code::Cancelled, Code::DeadlineExceeded, Code::Unavailable, Code::Unknown];
        self.0.fetch_add(u64::from(!gone.contains(&error.code())), Ordering::Relaxed);
    }
}

/// The contents of one chunk of a watch stream. Timing each response instead would slow a large fan-out.
#[derive(Default)]
pub(crate) struct WatchChunk {
    pub(crate) began: Option<Instant>,
    pub(crate) events: u32,
    pub(crate) has_control: bool,
    pub(crate) has_progress: bool,
}

impl Meters {
    pub(crate) fn watch_chunk_encoded(&self, chunk: &WatchChunk) {
        let Some(began) = chunk.began else { return };
        let (streams, took) = (&self.readings.streams, self.now() - began);
        if let Some(per_event) = took.checked_div(chunk.events) {
            streams.events.record(took);
            streams.per_event.record(per_event);
        }
        if chunk.has_control {
            streams.control.record(took);
        }
        if chunk.has_progress {
            streams.progress.record(took);
        }
    }
}
