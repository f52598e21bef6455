//! Lets one real thread run at a time, and advances time when none can.
//!
//! The harness goes first whenever it has work, so that a fault can start at the very call that triggers it.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use mettle_kernel::Sys;
use mettle_kernel::process::ThreadId;
use mettle_kernel::scheduler::{CALL_NS, Deadline, Wait};

use super::{HARNESS, inspect, panic, signal, threads};
use crate::raw;

static NOW_NS: AtomicU64 = AtomicU64::new(0);
static HARNESS_HAS_WORK: AtomicBool = AtomicBool::new(false);

/// Returns the simulated time (ns).
pub(crate) fn now_ns() -> u64 {
    NOW_NS.load(Ordering::Relaxed)
}

fn advance_to(sys: &Sys, at_ns: u64) {
    NOW_NS.store(at_ns, Ordering::Relaxed);
    sys.read_time();
}

/// Makes the harness run at the next system call of any thread.
pub(crate) fn wake_harness() {
    HARNESS_HAS_WORK.store(true, Ordering::Relaxed);
}

/// Returns the thread that runs next. The harness always has a deadline, so there is one.
pub(super) fn choose(sys: &mut Sys) -> ThreadId {
    let process = sys.process_id();
    loop {
        sys.settle();
        if HARNESS_HAS_WORK.swap(false, Ordering::Relaxed)
            || sys.threads[&HARNESS].can_run(now_ns())
        {
            return HARNESS;
        }
        match sys.draw_runnable(process) {
            Some(next) => return next,
            None => advance_to(sys, sys.next_due_ns(process)),
        }
    }
}

pub(super) fn suspend(sys: &mut Sys) {
    panic::finish_fatal_panic(sys);
    let next = choose(sys);
    if next != sys.me {
        sys.record_switch(next, &[]);
        hand_over(sys, next);
        inspect::supply_stacks(sys);
    }
    threads::resume(sys);
}

/// Lets thread `next` run, and returns when the caller is given its turn again.
pub(super) fn hand_over(sys: &mut Sys, next: ThreadId) {
    let (own, other) = (threads::baton(sys.me), threads::baton(next));
    sys.unlocked(|| {
        other.pass();
        own.wait();
        raw::set_running();
    });
}

pub(crate) fn scheduling_point(sys: &mut Sys) {
    if HARNESS_HAS_WORK.load(Ordering::Relaxed) && !panic::has_fatal_panic(sys) {
        panic::begin_call(sys, libc::SYS_sched_yield);
        sys.wait(Wait::Nothing, Deadline::Never);
        signal::deliver(sys);
    }
}

/// Blocks the harness until `at_ns`, or until it has work.
pub(crate) fn idle_until(sys: &mut Sys, at_ns: u64) {
    sys.retime();
    sys.wait(Wait::Time, Deadline::At(at_ns));
}

/// Charges the thread for a system call. Then lets the harness run if it has work, and sometimes another thread.
pub(super) fn account(sys: &mut Sys) {
    if sys.is_free {
        if sys.me != HARNESS {
            sys.count_free_call();
        }
        return;
    }
    let now_ns = now_ns() + CALL_NS;
    sys.charge(CALL_NS);
    advance_to(sys, now_ns);
    if sys.me == HARNESS || panic::has_fatal_panic(sys) {
        return;
    }
    if HARNESS_HAS_WORK.load(Ordering::Relaxed)
        || sys.threads[&HARNESS].can_run(now_ns)
        || sys.draw_preemption()
    {
        sys.wait(Wait::Nothing, Deadline::Never);
    }
}
