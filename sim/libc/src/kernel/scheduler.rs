//! Decides which thread runs next, and advances time when none can.
//!
//! A thread runs until it waits, or until a coin preempts it after a system call. The harness goes first whenever it
//! has work, so that a fault can start at the very call that triggers it. Otherwise the seed draws a runnable thread.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Wake, Waker};

use mettle_world::trace::{Event, Kind};

use super::descriptor::ObjectId;
use super::process::{ProcessId, ThreadId};
use super::{HARNESS, Kernel, NOW_NS, Sys, lock, now_ns};
use crate::raw;

/// The simulated CPU time of a system call (ns). Without it, a loop that polls would stop time.
const CALL_NS: u64 = 1_000;
/// Chance that a thread is preempted after a system call, in parts per million.
const PREEMPT_PPM: u32 = 60_000;

/// What a thread waits for. A wakeup may be spurious, so the thread checks its condition again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// The thread can run.
    Nothing,
    /// Its deadline, or its waker.
    Time,
    /// A wakeup at this address, with a bit in common with this mask.
    Futex(usize, u32),
    /// A change in the readiness of this object.
    Object(ObjectId),
    /// A change in the readiness of any object.
    AnyObject,
    /// The end of this thread.
    Join(ThreadId),
    /// The end of any file lock of this process.
    FileLock(ProcessId),
}

/// When a wait times out.
#[derive(Clone, Copy, Debug)]
pub(super) enum Deadline {
    Never,
    /// A simulated time (ns).
    At(u64),
    /// A reading of the monotonic clock of the thread's host (ns).
    Monotonic(u64),
}

/// A waker for the network and the disks. They call it under their own locks, so it only leaves a note.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wakeup {
    Thread(ThreadId),
    Object(ObjectId),
}

static WAKEUPS: Mutex<Vec<Wakeup>> = Mutex::new(Vec::new());
static HARNESS_HAS_WORK: AtomicBool = AtomicBool::new(false);

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        WAKEUPS.lock().unwrap_or_else(PoisonError::into_inner).push(*self);
    }
}

impl Wakeup {
    pub(super) fn waker(self) -> Waker {
        Waker::from(Arc::new(self))
    }
}

/// Makes the harness run at the next system call of any thread.
pub(crate) fn wake_harness() {
    HARNESS_HAS_WORK.store(true, Ordering::Relaxed);
}

pub(super) fn spend(ns: u64) {
    NOW_NS.fetch_add(ns, Ordering::Relaxed);
}

impl Kernel {
    /// Makes every thread that waits for `wait` runnable.
    pub(super) fn wake_all(&mut self, wait: Wait) {
        for thread in self.threads.values_mut().filter(|thread| thread.wait == wait) {
            thread.wait = Wait::Nothing;
        }
    }

    /// Converts the deadlines of timers and threads to simulated time again, because a fault may have changed a clock.
    pub(crate) fn retime(&mut self) {
        for timer in self.timers.clone() {
            self.refresh(timer);
        }
        for thread in self.threads.values_mut() {
            if let Deadline::Monotonic(ns) = thread.deadline {
                let host = self.processes[thread.process].socket_owner.host;
                thread.due_ns = self.clocks.true_time_of(host, ns);
            }
        }
    }

    /// Handles the wakeups and alarms that are due.
    pub(super) fn settle(&mut self) {
        loop {
            let wakeups =
                std::mem::take(&mut *WAKEUPS.lock().unwrap_or_else(PoisonError::into_inner));
            let alarm = self.alarms.first().copied().filter(|(at_ns, _)| *at_ns <= now_ns());
            if wakeups.is_empty() && alarm.is_none() {
                return;
            }
            if let Some((_, object)) = alarm {
                self.alarms.pop_first();
                self.refresh(object);
            }
            for wakeup in wakeups {
                match wakeup {
                    Wakeup::Object(object) => self.refresh(object),
                    Wakeup::Thread(id) => {
                        let sleeping = self.threads.get_mut(&id).filter(|it| it.wait == Wait::Time);
                        if let Some(thread) = sleeping {
                            thread.wait = Wait::Nothing;
                        }
                    }
                }
            }
        }
    }

    /// Returns the thread that runs next. The harness always has a deadline, so there is one.
    pub(super) fn choose(&mut self) -> ThreadId {
        loop {
            self.settle();
            let now_ns = now_ns();
            if HARNESS_HAS_WORK.swap(false, Ordering::Relaxed)
                || self.threads[&HARNESS].can_run(now_ns)
            {
                return HARNESS;
            }
            let unpaused =
                self.threads.iter().filter(|(_, it)| !self.processes[it.process].is_paused);
            let runnable = unpaused.clone().filter(|(_, thread)| thread.can_run(now_ns));
            let count = runnable.clone().count() as u64;
            let index = if count > 1 { self.schedule.at(now_ns).below(count) } else { 0 };
            if let Some((id, _)) = runnable.into_iter().nth(index as usize) {
                return *id;
            }
            let alarm = self.alarms.first().map(|(at_ns, _)| *at_ns);
            let next_ns = unpaused.map(|(_, thread)| thread.due_ns).chain(alarm).min();
            NOW_NS.store(next_ns.expect("the harness is never paused"), Ordering::Relaxed);
        }
    }

    /// Records a switch to thread `next` in the trace, and returns its baton.
    pub(super) fn switch_to(&mut self, next: ThreadId) -> &'static raw::Baton {
        self.totals.switches += 1;
        let thread = &self.threads[&next];
        let member = self.processes[thread.process].socket_owner.host.member();
        let event = Event { verb: "thread", numbers: [next as u64, 0, 0] };
        self.trace.record_bytes(now_ns(), member, Kind::Timer, event, &[]);
        thread.baton
    }
}

impl Sys {
    /// Lets other threads run until `wait` is over. Returns false if the deadline came first.
    pub(super) fn wait(&mut self, wait: Wait, deadline: Deadline) -> bool {
        self.finish_fatal_panic();
        let due_ns = match deadline {
            Deadline::Never => u64::MAX,
            Deadline::At(at_ns) => at_ns,
            Deadline::Monotonic(ns) => self.clocks.true_time_of(self.host(), ns),
        };
        let thread = self.thread();
        (thread.wait, thread.deadline, thread.due_ns) = (wait, deadline, due_ns);

        let next = self.choose();
        if next != self.me {
            let other = self.switch_to(next);
            self.hand_over(other);
            self.supply_stacks();
        }
        self.resume();
        let thread = self.thread();
        thread.deadline = Deadline::Never;
        std::mem::replace(&mut thread.wait, Wait::Nothing) == Wait::Nothing
    }

    /// Lets the owner of `other` run, and returns when this thread is given its turn again.
    pub(super) fn hand_over(&mut self, other: &raw::Baton) {
        let own = self.thread().baton;
        self.kernel = None;
        other.pass();
        own.wait();
        raw::set_running();
        self.kernel = Some(lock());
    }

    /// Prepares a thread that was chosen to run.
    pub(super) fn resume(&mut self) {
        // Until a thread is really gone, libc may or may not reuse its stack, and addresses would differ between runs.
        while let Some(ended) = self.ending.pop() {
            while raw::is_alive(ended) {}
        }
        self.obey_fatal_signal();
    }

    pub(crate) fn scheduling_point(&mut self) {
        if HARNESS_HAS_WORK.load(Ordering::Relaxed) && !self.has_fatal_panic() {
            self.begin_call(libc::SYS_sched_yield);
            self.wait(Wait::Nothing, Deadline::Never);
            self.deliver_signals();
        }
    }

    /// Blocks the harness until `at_ns`, or until it has work.
    pub(crate) fn idle_until(&mut self, at_ns: u64) {
        self.retime();
        self.wait(Wait::Time, Deadline::At(at_ns));
    }

    /// Charges the thread for a system call. Then lets the harness run if it has work, and sometimes another thread.
    pub(super) fn account(&mut self) {
        self.totals.calls += 1;
        let thread = self.thread();
        (thread.free_calls, thread.cpu_ns) = (0, thread.cpu_ns + CALL_NS);
        spend(CALL_NS);
        if self.has_fatal_panic() {
            return;
        }
        let now_ns = now_ns();
        let is_urgent =
            HARNESS_HAS_WORK.load(Ordering::Relaxed) || self.threads[&HARNESS].can_run(now_ns);
        if self.me != HARNESS && (is_urgent || self.schedule.at(now_ns).chance(PREEMPT_PPM)) {
            self.wait(Wait::Nothing, Deadline::Never);
        }
    }
}
