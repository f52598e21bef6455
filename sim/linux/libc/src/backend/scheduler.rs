//! Lets one real thread run at a time, and advances time when none can.
//!
//! The harness goes first whenever it has work, so that a fault can start at the very call that triggers it.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use mettle_kernel::holds::{Attempt, Place, Site};
use mettle_kernel::process::ThreadId;
use mettle_kernel::scheduler::{CALL_NS, Deadline, Wait};
use mettle_kernel::{Kernel, Sys, unsupported};

use super::{HARNESS, inspect, locked, panic, signal, threads, traced};
use crate::raw;

static NOW_NS: AtomicU64 = AtomicU64::new(0);
static HARNESS_HAS_WORK: AtomicBool = AtomicBool::new(false);

/// The time before which [`HOOK`] is called (ns).
static HOOK_NS: AtomicU64 = AtomicU64::new(u64::MAX);
static HOOK: Mutex<fn()> = Mutex::new(|| {});

/// Has `hook` called once, just before the simulated time reaches `at_ns`, or now if it has. That adds no event.
///
/// It replaces an earlier hook. It may take a snapshot and set another hook, but must not call the world.
pub fn before_time(at_ns: u64, hook: fn()) {
    if at_ns <= now_ns() {
        return hook();
    }
    *locked(&HOOK) = hook;
    HOOK_NS.store(at_ns, Ordering::Relaxed);
}

/// Returns the simulated time (ns).
pub fn now_ns() -> u64 {
    NOW_NS.load(Ordering::Relaxed)
}

fn advance_to(kernel: &Kernel, at_ns: u64) {
    while HOOK_NS.load(Ordering::Relaxed) <= at_ns.min(u64::MAX - 1) {
        HOOK_NS.store(u64::MAX, Ordering::Relaxed);
        let hook = *locked(&HOOK);
        hook();
    }
    NOW_NS.store(at_ns, Ordering::Relaxed);
    kernel.read_time();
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
        let traced_ns = traced::due_ns(sys);
        if traced_ns <= now_ns() {
            sys.unlocked(traced::run);
            continue;
        }
        match sys.draw_runnable(process) {
            Some(next) => return next,
            None => advance_to(sys, sys.next_due_ns(process).min(traced_ns)),
        }
    }
}

/// Advances the time for a traced process that is due at `at_ns`. Returns false if a simulated thread goes first.
#[cfg(target_arch = "x86_64")]
pub(super) fn skip_to(kernel: &mut Kernel, at_ns: u64) -> bool {
    let harness = &kernel.threads[&HARNESS];
    if HARNESS_HAS_WORK.load(Ordering::Relaxed) || harness.can_run(now_ns()) {
        return false;
    }
    if now_ns() < at_ns {
        let process = harness.process;
        if kernel.next_due_ns(process) <= at_ns || kernel.draw_runnable(process).is_some() {
            return false;
        }
        advance_to(kernel, at_ns);
    }
    true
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
    if sys.may_hold() {
        attempt_hold(sys);
    }
    if HARNESS_HAS_WORK.load(Ordering::Relaxed)
        || sys.threads[&HARNESS].can_run(now_ns)
        || sys.draw_preemption()
    {
        sys.wait(Wait::Nothing, Deadline::Never);
    }
}

/// Nothing can step these threads, so they are held only after a call. Its number and its depth in the stack stand for
/// the place.
fn attempt_hold(sys: &mut Sys) {
    let call = sys.thread().call;
    let depth = (&raw const call).addr() as u16 & 0xfff;
    let coarse = (call as u32) << 16;
    let place = Place { exact: coarse | u32::from(depth), coarse };
    if let Some(Attempt::Hold(hold)) = sys.attempt_hold(place, false) {
        sys.hold_thread(hold, Site::Call(unsupported::name(call)));
    }
}
