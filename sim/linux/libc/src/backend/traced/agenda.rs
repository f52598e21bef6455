//! When each traced process next has work.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Poll, Wake};

use mettle_kernel::Kernel;
use mettle_kernel::process::ProcessId;

use crate::backend::{locked, now_ns};

static AGENDA: Mutex<BTreeMap<ProcessId, Arc<Due>>> = Mutex::new(BTreeMap::new());

/// The time at which a process wants to be polled (ns). It is also its waker.
#[derive(Default)]
pub(super) struct Due(AtomicU64);

impl Due {
    pub(super) fn clear(&self) {
        self.0.store(u64::MAX, Relaxed);
    }

    pub(super) fn sleep_until(self: Arc<Self>, at_ns: u64) -> impl Future<Output = ()> {
        poll_fn(move |_| {
            if at_ns <= now_ns() {
                return Poll::Ready(());
            }
            self.0.fetch_min(at_ns, Relaxed);
            Poll::Pending
        })
    }
}

impl Wake for Due {
    fn wake(self: Arc<Self>) {
        self.0.store(0, Relaxed);
    }
}

pub(super) fn add(id: ProcessId, due: Arc<Due>) {
    locked(&AGENDA).insert(id, due);
}

pub(super) fn remove(id: ProcessId) {
    locked(&AGENDA).remove(&id);
}

/// Returns whether a running process is traced.
pub(crate) fn contains(id: ProcessId) -> bool {
    locked(&AGENDA).contains_key(&id)
}

/// Returns the earliest time (ns) and its process. One that was killed is due at once, to be reaped.
pub(super) fn first(kernel: &Kernel) -> Option<(u64, ProcessId)> {
    let entry = |(id, due): (&ProcessId, &Arc<Due>)| match &kernel.processes[*id] {
        process if !process.is_running => (0, *id),
        process if process.is_paused => (u64::MAX, *id),
        _ => (due.0.load(Relaxed), *id),
    };
    locked(&AGENDA).iter().map(entry).min()
}

pub(crate) fn due_ns(kernel: &Kernel) -> u64 {
    first(kernel).map_or(u64::MAX, |(due_ns, _)| due_ns)
}
