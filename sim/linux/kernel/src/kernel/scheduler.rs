//! Waits, and the choice of the next thread.
//!
//! A thread runs until it waits, or until a coin preempts it after a system call. The seed then draws a runnable one:
//! among the isolated processes of one host, or among all other processes together.

use mettle_world::host::Host;
use mettle_world::stream::Stream;
use mettle_world::trace::{Event, Kind};

use super::descriptor::ObjectId;
use super::process::{Process, ProcessId, ThreadId};
use super::{Kernel, Sys, now_ns};

/// Linux's default timer slack (ns). It applies to isolated processes.
const SLACK_NS: u64 = 50_000;
/// The simulated CPU time of a system call (ns). Without it, a loop that polls would stop time.
pub const CALL_NS: u64 = 1_000;
/// Chance that a thread is preempted after a system call, in parts per million.
const PREEMPT_PPM: u32 = 60_000;

/// What a thread waits for. A wakeup may be spurious, so the thread checks its condition again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// The thread can run.
    Nothing,
    /// Its deadline, or its waker.
    Time,
    /// A wakeup at this address, with a bit in common with this mask.
    Futex(usize, u32),
    /// The same in the shared memory with this number, at this offset.
    SharedFutex(u64, u64, u32),
    /// A change in the readiness of this object.
    Object(ObjectId),
    /// A change in the readiness of any object.
    AnyObject,
    /// The end of this thread.
    Join(ThreadId),
    /// The end of any file lock on the host that has this first process.
    FileLock(ProcessId),
    /// The end or the `exec` of any child of this process.
    Child(ProcessId),
    /// The completion of its operations on System V semaphores.
    Semaphores,
    /// The completion of any asynchronous I/O of this process.
    Completion(ProcessId),
}

/// When a wait times out.
#[derive(Clone, Copy, Debug)]
pub enum Deadline {
    Never,
    /// A simulated time (ns).
    At(u64),
    /// A reading of the monotonic clock of the thread's host (ns).
    Monotonic(u64),
    /// A reading of its wall clock (ns). The wait follows a step of that clock.
    Wall(u64),
}

impl Kernel {
    /// Makes every thread that waits for `wait` runnable.
    pub fn wake_all(&mut self, wait: Wait) {
        for thread in self.threads.values_mut().filter(|thread| thread.wait == wait) {
            thread.wait = Wait::Nothing;
        }
    }

    /// Converts the deadlines of timers and threads to simulated time again, because a fault may have changed a clock.
    pub fn retime(&mut self) {
        for timer in self.timers.clone() {
            self.refresh(timer);
        }
        let due =
            self.threads.values().filter(|thread| !matches!(thread.deadline, Deadline::Never));
        let hosts = due.map(|thread| (thread, self.processes[thread.process].socket_owner.host));
        let times: Vec<_> =
            hosts.map(|(thread, host)| self.due_ns(host, thread.deadline)).collect();
        let due =
            self.threads.values_mut().filter(|thread| !matches!(thread.deadline, Deadline::Never));
        for (thread, due_ns) in due.zip(times) {
            thread.due_ns = due_ns;
        }
    }

    /// Converts a deadline on `host` to simulated time (ns).
    fn due_ns(&self, host: Host, deadline: Deadline) -> u64 {
        let monotonic_ns = match deadline {
            Deadline::Never => return u64::MAX,
            Deadline::At(at_ns) => return at_ns,
            Deadline::Monotonic(ns) => ns,
            Deadline::Wall(ns) => {
                let left_ns = ns.saturating_sub(self.reading_on(host, true));
                self.clocks.monotonic(host).saturating_add(left_ns)
            }
        };
        self.clocks.true_time_of(host, monotonic_ns)
    }

    /// Returns the stream that schedules `process`.
    pub fn schedule(&mut self, process: ProcessId) -> &mut Stream {
        let Process { isolation, socket_owner, .. } = &self.processes[process];
        let own = isolation.as_ref().and_then(|_| self.machines.get_mut(&socket_owner.host));
        own.and_then(|it| it.schedule.as_mut()).unwrap_or(&mut self.schedule).at(now_ns())
    }

    /// Draws the next thread from the group of `process`. Call [`Kernel::settle`] first.
    pub fn draw_runnable(&mut self, process: ProcessId) -> Option<ThreadId> {
        let (now_ns, group) = (now_ns(), self.processes[process].group);
        self.runnable.clear();
        for (id, it) in &self.threads {
            if it.group == group && it.can_run(now_ns) && !self.processes[it.process].is_paused {
                self.runnable.push(*id);
            }
        }
        let count = self.runnable.len() as u64;
        let index = if count > 1 { self.schedule(process).below(count) } else { 0 };
        self.runnable.get(index as usize).copied()
    }

    /// Returns the next deadline or alarm in the group of `process` (ns), or `u64::MAX`.
    pub fn next_due_ns(&self, process: ProcessId) -> u64 {
        let (mut due_ns, group) = (u64::MAX, self.processes[process].group);
        for it in self.threads.values() {
            if it.group == group && it.due_ns < due_ns && !self.processes[it.process].is_paused {
                due_ns = it.due_ns;
            }
        }
        let mut earlier = self.alarms.iter().take_while(|(at_ns, _)| *at_ns < due_ns);
        let alarm = earlier.find(|(_, id)| self.processes[self.objects[id].process].group == group);
        alarm.map_or(due_ns, |(at_ns, _)| *at_ns)
    }

    /// Records a switch to thread `next` in the trace. The hash also covers `evidence`.
    pub fn record_switch(&mut self, next: ThreadId, evidence: &[u8]) {
        self.totals.switches += 1;
        self.record_thread(self.threads[&next].process, next, evidence);
    }

    /// Like [`Kernel::record_switch`], but it counts no switch, and the thread may have ended.
    pub fn record_thread(&self, process: ProcessId, thread: ThreadId, evidence: &[u8]) {
        let member = self.processes[process].socket_owner.host.member();
        let event = Event { verb: "thread", numbers: [thread as u64, 0, 0] };
        self.trace.record_bytes(now_ns(), member, Kind::Timer, event, evidence);
    }
}

impl Sys<'_> {
    /// Lets other threads run until `wait` is over. Returns false if the deadline came first.
    pub fn wait(&mut self, wait: Wait, mut deadline: Deadline) -> bool {
        if self.is_isolated() {
            if self.remaining_ns(deadline) == Some(0) {
                return false;
            }
            if let Deadline::Monotonic(ns) | Deadline::Wall(ns) = &mut deadline {
                *ns = ns.saturating_add(SLACK_NS);
            }
        }
        self.thread().wait = wait;
        loop {
            let due_ns = self.due_ns(self.host(), deadline);
            let thread = self.thread();
            (thread.deadline, thread.due_ns) = (deadline, due_ns);
            let guest = self.guest;
            guest.suspend(self);
            // A frozen wall clock has not come any closer.
            let is_early = matches!(deadline, Deadline::Wall(ns) if self.reading(true) < ns);
            if !is_early || self.thread().wait == Wait::Nothing {
                break;
            }
        }
        let thread = self.thread();
        thread.deadline = Deadline::Never;
        std::mem::replace(&mut thread.wait, Wait::Nothing) == Wait::Nothing
    }

    /// Counts a system call, and `ns` of CPU time. The backend lets that time pass.
    pub fn charge(&mut self, ns: u64) {
        self.totals.calls += 1;
        let thread = self.thread();
        (thread.free_calls, thread.cpu_ns) = (0, thread.cpu_ns + ns);
    }

    /// Draws whether the thread is preempted after its call.
    pub fn draw_preemption(&mut self) -> bool {
        let process = self.process_id();
        self.schedule(process).chance(PREEMPT_PPM)
    }
}
