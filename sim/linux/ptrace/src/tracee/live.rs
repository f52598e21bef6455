//! The real processes that this process traces, and what they have cost.

use std::sync::atomic::{AtomicI32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use nix::unistd::Pid;

use super::blocks::BlockBreakpoints;
use crate::error::{Error, Result};
use crate::raw;

/// The process beneath a guest. A copy of the supervisor has another process there, with the same memory.
#[derive(Clone)]
pub(crate) struct Slot(Arc<Process>);

struct Process {
    id: AtomicI32,
    breakpoints: Mutex<BlockBreakpoints>,
}

/// What a supervisor and its guests have used.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    pub cpu: Duration,
    /// The largest peak of a guest that has ended (KiB).
    pub peak_kib: u64,
}

struct Live {
    slots: Vec<Slot>,
    /// Of the processes that have ended.
    ended: Usage,
}

fn live() -> MutexGuard<'static, Live> {
    static LIVE: Mutex<Live> =
        Mutex::new(Live { slots: Vec::new(), ended: Usage { cpu: Duration::ZERO, peak_kib: 0 } });
    LIVE.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Slot {
    pub(super) fn new(pid: Pid) -> Slot {
        let slot =
            Slot(Arc::new(Process { id: pid.as_raw().into(), breakpoints: Mutex::default() }));
        live().slots.push(slot.clone());
        slot
    }

    /// Fails once the process is gone, because its id may then belong to another.
    pub(crate) fn pid(&self) -> Result<Pid> {
        match self.0.id.load(Relaxed) {
            0 => Err(Error::Lost),
            id => Ok(Pid::from_raw(id)),
        }
    }

    pub(super) fn breakpoints(&self) -> MutexGuard<'_, BlockBreakpoints> {
        self.0.breakpoints.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set(&self, pid: Pid) {
        self.0.id.store(pid.as_raw(), Relaxed);
    }

    pub(super) fn clear(&self) {
        self.0.id.store(0, Relaxed);
        live().slots.retain(|slot| !Arc::ptr_eq(&slot.0, &self.0));
    }
}

pub(crate) fn all() -> Vec<Slot> {
    live().slots.clone()
}

pub(super) fn add_cost((cpu, peak_kib): (Duration, u64)) {
    let ended = &mut live().ended;
    *ended = Usage { cpu: ended.cpu + cpu, peak_kib: ended.peak_kib.max(peak_kib) };
}

pub(crate) fn forget_cost() {
    live().ended = Usage::default();
}

/// Returns what this process and its guests have used. The guests of a copy are not its children, so Linux cannot tell.
pub fn usage() -> Usage {
    let Live { slots, ended } = &*live();
    let running = slots.iter().filter_map(|slot| slot.pid().ok()).chain([Pid::this()]);
    Usage { cpu: ended.cpu + running.map(raw::copy::cpu_time_of).sum::<Duration>(), ..*ended }
}

/// Ends all guests, and then this process, at once.
pub fn end_supervisor() -> ! {
    for slot in all() {
        super::Tracee::borrowed(&slot).end();
    }
    loop {
        let _ = nix::sys::signal::kill(Pid::this(), nix::sys::signal::Signal::SIGKILL);
    }
}
