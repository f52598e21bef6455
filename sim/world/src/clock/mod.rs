//! Simulated clocks: every host has its own wall clock and monotonic clock.
//!
//! *True time* is the simulated time, in nanoseconds since the start of the run. A host's monotonic clock runs
//! `1 + drift` times as fast as true time. The wall clock is the monotonic clock plus an offset. The offset can step
//! forward or back, and the wall clock can freeze. [`HostClock`] does the arithmetic, [`Clocks`] holds one per host,
//! and `adapter` implements [`mettle_platform::Clock`] on top.
//!
//! A timer is set on the host's monotonic clock and fires at the corresponding true time. When the drift changes,
//! pending timers are woken to recompute that time.
//!
//! **Pause.** The executor stops polling a paused process. Its clocks keep running and its timers fire on resume, as
//! with SIGSTOP. This module needs no special handling for pauses.
//!
//! **Suspend** is a pause during which the monotonic clock stops. A paused process cannot read the clock, so the
//! clock keeps running and [`Clocks::rewind`] sets it back before the process resumes.

#[cfg(madsim)]
mod adapter;
#[cfg(madsim)]
mod alarm;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::task::{Wake, Waker};

use crate::host::Host;
use crate::trace::{Kind, Trace};

#[cfg(madsim)]
pub use adapter::SimClock;
#[cfg(madsim)]
pub use alarm::until;
#[cfg(madsim)]
pub(crate) use alarm::{Alarm, ring};

/// Wall-clock time at the start of a run: 2026-01-01 00:00:00 UTC, in nanoseconds since the Unix epoch.
pub const WALL_START_NS: u64 = 1_767_225_600 * 1_000_000_000;

/// A source of the current simulated time.
#[derive(Clone)]
pub struct Now(Arc<dyn Fn() -> u64 + Send + Sync>);

impl Now {
    /// Wraps `read`, which returns nanoseconds since the start of the run.
    pub fn new(read: impl Fn() -> u64 + Send + Sync + 'static) -> Now {
        Now(Arc::new(read))
    }

    /// Returns nanoseconds since the start of the run.
    pub fn ns(&self) -> u64 {
        (self.0)()
    }
}

impl fmt::Debug for Now {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Now({} ns)", self.ns())
    }
}

/// The wall clock and monotonic clock of one host, as functions of simulated time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HostClock {
    /// Simulated time of the last drift change or rewind (ns).
    since_ns: u64,
    /// Monotonic clock reading at `since_ns`.
    monotonic_ns: u64,
    /// Drift of the monotonic clock in parts per million; positive is fast.
    drift_ppm: i64,
    /// Total amount by which the monotonic clock was rewound (ns). Rewinding does not affect the wall clock.
    rewound_ns: u64,
    /// Offset added to the wall clock (ns).
    offset_ns: i64,
    /// The wall clock's fixed reading while it is frozen (ns).
    frozen_ns: Option<u64>,
}

const MILLION: i128 = 1_000_000;

impl HostClock {
    /// Returns the monotonic clock reading at simulated time `now_ns`, in nanoseconds since the start of the run.
    pub fn monotonic(&self, now_ns: u64) -> u64 {
        if self.drift_ppm == 0 {
            return self.monotonic_ns + now_ns.saturating_sub(self.since_ns);
        }
        let passed = i128::from(now_ns.saturating_sub(self.since_ns));
        let scaled = passed * (MILLION + i128::from(self.drift_ppm)) / MILLION;
        self.monotonic_ns + u64::try_from(scaled).unwrap_or(0)
    }

    /// Returns the monotonic clock reading as if the clock had never been rewound.
    fn unwound(&self, now_ns: u64) -> u64 {
        self.monotonic(now_ns) + self.rewound_ns
    }

    /// Returns the wall clock reading, in nanoseconds since the Unix epoch.
    pub fn wall(&self, now_ns: u64) -> u64 {
        self.frozen_ns.unwrap_or_else(|| {
            (WALL_START_NS + self.unwound(now_ns)).saturating_add_signed(self.offset_ns)
        })
    }

    /// Returns the earliest simulated time at which the monotonic clock reads at least `monotonic_ns`.
    pub fn true_time_of(&self, monotonic_ns: u64) -> u64 {
        let ahead_ns = monotonic_ns.saturating_sub(self.monotonic_ns);
        if self.drift_ppm == 0 {
            return self.since_ns.saturating_add(ahead_ns);
        }
        let ahead = i128::from(ahead_ns);
        let rate = MILLION + i128::from(self.drift_ppm);
        let passed = (ahead * MILLION + rate - 1) / rate;
        self.since_ns.saturating_add(u64::try_from(passed).unwrap_or(u64::MAX))
    }

    /// Sets the drift from `now_ns` on, in parts per million; positive is fast, negative is slow.
    pub fn set_drift(&mut self, now_ns: u64, drift_ppm: i64) {
        self.monotonic_ns = self.monotonic(now_ns);
        self.since_ns = now_ns;
        self.drift_ppm = drift_ppm.clamp(-999_000, 1_000_000_000);
    }
}

/// The clocks of all hosts.
#[derive(Clone, Debug)]
pub struct Clocks {
    now: Now,
    trace: Trace,
    hosts: Arc<Mutex<BTreeMap<Host, Arc<Entry>>>>,
}

/// One host's clocks and pending timers.
#[derive(Debug, Default)]
struct Entry(Mutex<HostState>);

#[derive(Debug, Default)]
struct HostState {
    clock: HostClock,
    on_change: Option<Waker>,
    sleepers: Vec<Weak<Slot>>,
    /// Length of `sleepers` at which dropped timers are pruned.
    #[cfg_attr(not(madsim), expect(dead_code, reason = "timers exist only under madsim"))]
    prune_at: usize,
}

/// Holds the waker of a pending timer; cleared to cancel the timer.
#[derive(Debug, Default)]
pub(crate) struct Slot(Mutex<Option<Waker>>);

impl Slot {
    #[cfg_attr(not(madsim), expect(dead_code, reason = "timers exist only under madsim"))]
    pub(crate) fn set(&self, waker: Option<&Waker>) {
        let mut slot = self.0.lock().expect("timer mutex poisoned");
        match (&mut *slot, waker) {
            (Some(kept), Some(waker)) => kept.clone_from(waker),
            (slot, waker) => *slot = waker.cloned(),
        }
    }
}

impl Wake for Slot {
    fn wake(self: Arc<Self>) {
        let waker = self.0.lock().expect("timer mutex poisoned").take();
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

impl Clocks {
    /// Creates clocks without drift or offset.
    pub fn new(now: Now, trace: Trace) -> Clocks {
        Clocks { now, trace, hosts: Arc::default() }
    }

    /// Returns the simulated time, in nanoseconds since the start of the run.
    pub fn now_ns(&self) -> u64 {
        self.now.ns()
    }

    /// Returns the current monotonic clock reading of `host` (ns).
    pub fn monotonic(&self, host: Host) -> u64 {
        let now_ns = self.now.ns();
        self.entry(host).state().clock.monotonic(now_ns)
    }

    /// Returns the current wall clock reading of `host`, in nanoseconds since the Unix epoch.
    pub fn wall(&self, host: Host) -> u64 {
        let now_ns = self.now.ns();
        self.entry(host).state().clock.wall(now_ns)
    }

    /// Returns the earliest simulated time at which the monotonic clock of `host` reads `monotonic_ns`.
    pub fn true_time_of(&self, host: Host, monotonic_ns: u64) -> u64 {
        self.entry(host).state().clock.true_time_of(monotonic_ns)
    }

    /// Returns how far the wall clock of `host` is ahead of simulated time (ns).
    pub fn wall_error_ns(&self, host: Host) -> i64 {
        self.wall(host).wrapping_sub(WALL_START_NS + self.now.ns()) as i64
    }

    /// Returns how far the monotonic clock of `host` has drifted ahead of simulated time (ns).
    pub fn monotonic_error_ns(&self, host: Host) -> i64 {
        let now_ns = self.now.ns();
        self.entry(host).state().clock.unwound(now_ns).wrapping_sub(now_ns) as i64
    }

    /// Sets the drift of both clocks of `host`, in parts per million; positive is fast, negative is slow.
    pub fn set_drift(&self, host: Host, ppm: i64) {
        self.change(host, format_args!("drift {ppm} ppm"), |clock, now_ns| {
            clock.set_drift(now_ns, ppm);
        });
        let sleepers = std::mem::take(&mut self.entry(host).state().sleepers);
        sleepers.iter().filter_map(Weak::upgrade).for_each(Wake::wake);
    }

    /// Sets the monotonic clock of `host` back to `monotonic_ns`, if it is past that. The wall clock is unaffected.
    ///
    /// The caller must ensure that no process on the host has observed a later time.
    pub fn rewind(&self, host: Host, monotonic_ns: u64) {
        self.change(host, format_args!("rewind to {monotonic_ns} ns"), |clock, now_ns| {
            let shown_ns = clock.monotonic(now_ns);
            let lost_ns = shown_ns.saturating_sub(monotonic_ns);
            (clock.since_ns, clock.monotonic_ns) = (now_ns, shown_ns - lost_ns);
            clock.rewound_ns += lost_ns;
        });
    }

    /// Sets the wall clock offset of `host` (ns).
    pub fn set_offset(&self, host: Host, offset_ns: i64) {
        self.change(host, format_args!("offset {offset_ns} ns"), |clock, _| {
            clock.offset_ns = offset_ns;
        });
    }

    /// Steps the wall clock of `host` forward by `by_ns`, or back if negative.
    pub fn step(&self, host: Host, by_ns: i64) {
        self.change(host, format_args!("step {by_ns} ns"), |clock, _| {
            clock.offset_ns = clock.offset_ns.saturating_add(by_ns);
        });
    }

    /// Freezes the wall clock of `host`.
    pub fn freeze(&self, host: Host) {
        self.change(host, format_args!("freeze"), |clock, now_ns| {
            clock.frozen_ns = Some(clock.wall(now_ns));
        });
    }

    /// Unfreezes the wall clock of `host`, which jumps to the reading it would have had without the freeze.
    pub fn thaw(&self, host: Host) {
        self.change(host, format_args!("thaw"), |clock, _| clock.frozen_ns = None);
    }

    /// Corrects the wall clock of `host` and removes its drift.
    pub fn heal(&self, host: Host) {
        self.set_drift(host, 0);
        self.thaw(host);
        self.change(host, format_args!("heal"), |clock, now_ns| {
            let ahead_ns = clock.unwound(now_ns) as i64 - now_ns as i64;
            clock.offset_ns = -ahead_ns;
        });
    }

    /// Sets the one waker that is woken whenever a clock of `host` is set, or changes its rate.
    pub fn wake_on_change(&self, host: Host, waker: Waker) {
        self.entry(host).state().on_change = Some(waker);
    }

    fn change(&self, host: Host, words: fmt::Arguments<'_>, act: impl Fn(&mut HostClock, u64)) {
        let now_ns = self.now.ns();
        let line = format_args!("clock {host} {words}");
        self.trace.record(now_ns, host.member(), Kind::Fault, line);
        let entry = self.entry(host);
        act(&mut entry.state().clock, now_ns);
        let waker = entry.state().on_change.clone();
        waker.into_iter().for_each(Waker::wake);
    }

    fn entry(&self, host: Host) -> Arc<Entry> {
        let mut hosts = self.hosts.lock().expect("clock table mutex poisoned");
        Arc::clone(hosts.entry(host).or_default())
    }
}

impl Entry {
    fn state(&self) -> MutexGuard<'_, HostState> {
        self.0.lock().expect("host clock mutex poisoned")
    }

    /// Registers a timer to be woken when the host's drift changes.
    #[cfg(madsim)]
    fn remember(&self, slot: &Arc<Slot>) {
        let HostState { sleepers, prune_at, .. } = &mut *self.state();
        if sleepers.len() >= *prune_at {
            sleepers.retain(|sleeper| sleeper.strong_count() > 0);
            *prune_at = 2 * sleepers.len() + 64;
        }
        sleepers.push(Arc::downgrade(slot));
    }
}
