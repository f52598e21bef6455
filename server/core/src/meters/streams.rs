//! Measures watch and keep-alive streams.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use tonic::{Code, Status};

use super::Meters;
use crate::histogram::Distribution;

#[derive(Default)]
pub struct Streams {
    pub watch_receive_failures: Failures,
    pub watch_send_failures: Failures,
    pub keep_alive_receive_failures: Failures,
    pub events: Distribution<1000, 14>,
    pub per_event: Distribution<1000, 14>,
    pub control: Distribution<1000, 14>,
    pub progress: Distribution<1000, 14>,
}

/// The number of streams that ended on a message that could not be decoded or encoded.
#[derive(Default)]
pub struct Failures(pub AtomicU64);

impl Failures {
    /// Counts `error`, unless it only means that the client has gone.
    pub fn count(&self, error: &Status) {
        let gone = [Code::Cancelled, Code::DeadlineExceeded, Code::Unavailable, Code::Unknown];
        self.0.fetch_add(u64::from(!gone.contains(&error.code())), Ordering::Relaxed);
    }
}

/// The contents of one chunk of a watch stream. Timing each response instead would slow a large fan-out.
#[derive(Default)]
pub struct WatchChunk {
    pub began: Option<Instant>,
    pub events: u32,
    pub has_control: bool,
    pub has_progress: bool,
}

impl Meters {
    pub fn watch_chunk_encoded(&self, chunk: &WatchChunk) {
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
