//! The system's clocks, and tokio's timers.
#![expect(clippy::disallowed_methods, reason = "this module implements the platform's clock")]

use std::pin::Pin;
use std::time::{Instant, SystemTime};

use crate::{Clock, Sleep};

/// The machine's clocks.
pub(super) struct RealClock;

impl Clock for RealClock {
    fn now(&self) -> Instant {
        Instant::now()
    }

    fn wall(&self) -> SystemTime {
        SystemTime::now()
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>> {
        Box::pin(tokio::time::sleep_until(deadline.into()))
    }

    fn cores(&self) -> usize {
        std::thread::available_parallelism().map_or(1, usize::from)
    }
}

impl Sleep for tokio::time::Sleep {
    fn reset(self: Pin<&mut Self>, deadline: Instant) {
        tokio::time::Sleep::reset(self, deadline.into());
    }
}
