//! Implements [`mettle_platform::Clock`] for one simulated host.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant, SystemTime};

use madsim::time::TimeHandle;
use mettle_platform as platform;

use super::{Alarm, Clocks, Entry};
use crate::host::Host;
use crate::trace::{Event, Kind};

/// Simulated CPU time is charged in batches of at least this size (ns): a timer per event would be too slow.
const SLICE_NS: u64 = 500_000;

/// The clocks of one host.
#[derive(Clone)]
pub struct SimClock(Arc<Shared>);

/// State shared between a host's clock and its timers.
struct Shared {
    clocks: Clocks,
    /// This host's entry in `clocks`.
    own: Arc<Entry>,
    time: TimeHandle,
    host: Host,
    /// Simulated CPU time per event (ns).
    event_ns: u64,
    /// Accumulated CPU time that has not been charged yet (ns).
    owed_ns: AtomicU64,
    /// The instant at which every monotonic clock read 0.
    start: Instant,
}

impl SimClock {
    /// Creates the clocks of `host`, which spends `event_ns` of CPU time per event. Must run inside the simulation.
    pub fn new(clocks: Clocks, host: Host, event_ns: u64) -> SimClock {
        let time = TimeHandle::current();
        let passed = time.elapsed();
        let start = time
            .now_instant()
            .checked_sub(passed)
            .expect("the simulation's start time is a valid Instant");
        let own = clocks.entry(host);
        let owed_ns = AtomicU64::new(0);
        SimClock(Arc::new(Shared { clocks, own, time, host, event_ns, owed_ns, start }))
    }

    fn monotonic_of(&self, instant: Instant) -> u64 {
        instant.saturating_duration_since(self.0.start).as_nanos() as u64
    }
}

impl platform::Clock for SimClock {
    fn now(&self) -> Instant {
        let now_ns = self.0.clocks.now_ns();
        self.0.start + Duration::from_nanos(self.0.own.state().clock.monotonic(now_ns))
    }

    fn wall(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_nanos(self.0.clocks.wall(self.0.host))
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn platform::Sleep>> {
        let deadline_ns = self.monotonic_of(deadline);
        Box::pin(Sleep { clock: self.clone(), deadline_ns, alarm: Alarm::default() })
    }

    fn work(&self, events: usize) -> Option<Pin<Box<dyn platform::Sleep>>> {
        let new_ns = self.0.event_ns * events as u64;
        let owed_ns = self.0.owed_ns.fetch_add(new_ns, Ordering::Relaxed) + new_ns;
        if owed_ns < SLICE_NS {
            return None;
        }
        self.0.owed_ns.store(0, Ordering::Relaxed);
        Some(self.sleep(Duration::from_nanos(owed_ns)))
    }
}

/// A timer on a host's monotonic clock.
struct Sleep {
    clock: SimClock,
    deadline_ns: u64,
    alarm: Alarm,
}

impl platform::Sleep for Sleep {
    fn reset(mut self: Pin<&mut Self>, deadline: Instant) {
        self.deadline_ns = self.clock.monotonic_of(deadline);
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Sleep { clock, deadline_ns, alarm } = self.get_mut();
        let Shared { clocks, own, time, host, .. } = &*clock.0;
        let at_ns = own.state().clock.true_time_of(*deadline_ns);
        let (polled, armed) = alarm.poll(time, at_ns, cx);
        if let Some(slot) = armed {
            own.remember(slot);
        }
        if polled.is_ready() {
            alarm.disarm();
            let numbers = [host.number(), *deadline_ns, 0];
            clocks.trace.record_bytes(
                clocks.now_ns(),
                host.member(),
                Kind::Timer,
                Event { verb: "fired", numbers },
                &[],
            );
        }
        polled
    }
}
