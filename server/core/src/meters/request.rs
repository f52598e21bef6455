//! Times requests.

use std::time::Instant;

use super::{Meters, Operation};

/// A request in progress. It counts as failed if it is dropped unfinished, as on cancellation.
pub struct RequestTimer<'a> {
    meters: &'a Meters,
    operation: Operation,
    began: Instant,
    read_began: Instant,
    is_success: bool,
    is_range_read: bool,
}

impl Meters {
    pub fn request(&self, operation: Operation) -> RequestTimer<'_> {
        let began = self.now();
        RequestTimer {
            meters: self,
            operation,
            began,
            read_began: began,
            is_success: false,
            is_range_read: false,
        }
    }
}

impl RequestTimer<'_> {
    /// Excludes the time so far, spent waiting for a read index, from the duration of a range's read.
    pub fn begin_read(&mut self) {
        self.read_began = self.meters.now();
    }

    pub fn finish(mut self, is_success: bool) {
        self.is_success = is_success;
        self.is_range_read = matches!(self.operation, Operation::Range);
    }
}

impl Drop for RequestTimer<'_> {
    fn drop(&mut self) {
        let (readings, now) = (&self.meters.readings, self.meters.now());
        readings.requests.get(self.operation, self.is_success).record(now - self.began);
        if self.is_range_read {
            readings.ranges.get(self.is_success).record(now - self.read_began);
        }
    }
}
