//! The future that runs the threads of a host's first process, and those of its descendants.
//!
//! A host has one CPU. It never advances the time itself: before a call is served, the future sleeps for the time
//! that the thread has used. So the world is never behind a clock reading that could affect it.

mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::{fmt, io};

use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult};
use mettle_kernel::process::{ProcessId, ThreadId};
use mettle_kernel::{Arg, ExitStatus, Kernel, KernelLock, Notice, with_memory};
use mettle_ptrace::Guest;
use mettle_world::host::{self, Host};

use crate::breakpoints::{Breakpoints, Function};
use crate::command::Command;
use crate::freeze::{Request, ThreadFreeze};
use crate::guest::{Caller, NewThread, Pause, Space, Traced, mix};
use crate::start::{self, Loader};
use crate::thread::{self, End};
pub use view::{Ending, ProcessView, ThreadView, Watcher, watch};

/// The size of a coroutine's stack, on which the kernel and the command's callbacks run.
const STACK_BYTES: usize = 1 << 20;
/// The least time between two records of the digest in the trace (ns).
const RECORD_NS: u64 = 10_000_000;
/// The longest delay of a connection that catches up (ns).
const CATCH_UP_NS_MAX: u64 = 3_600_000_000_000;

/// A child that has run for this long may be a second server (ns). Shorter ones are commands whose failure is an answer.
const SIDECAR_NS: u64 = 500_000_000;

/// The signals by which a process crashes.
const CRASHES: [i32; 5] = [libc::SIGABRT, libc::SIGBUS, libc::SIGFPE, libc::SIGILL, libc::SIGSEGV];

/// The reason why a run cannot be trusted: a process did something that is not simulated, or could not be traced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Escape {
    pub host: Host,
    /// What happened. It names the system call, if there was one.
    pub reason: String,
}

impl fmt::Display for Escape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.host, self.reason)
    }
}

impl std::error::Error for Escape {}

/// Polls a sleep until the given time (ns).
type Timer = Box<dyn FnMut(u64, &mut Context<'_>) -> Poll<()>>;

pub(crate) fn timer<F: Future<Output = ()> + 'static>(
    sleep_until: impl Fn(u64) -> F + 'static,
) -> Timer {
    let (mut sleep, mut armed_ns) = (Box::pin(None), None);
    Box::new(move |at_ns, context| {
        if armed_ns.replace(at_ns) != Some(at_ns) {
            sleep.set((at_ns < u64::MAX).then(|| sleep_until(at_ns)));
        }
        ready!(sleep.as_mut().as_pin_mut().map_or(Poll::Pending, |it| it.poll(context)));
        armed_ns = None;
        Poll::Ready(())
    })
}

struct Running {
    process: ProcessId,
    coroutine: Coroutine<(), Pause, End>,
    space: Rc<Space>,
    registers: mettle_ptrace::ThreadId,
}

/// A running executable, with its descendants. They end with it. It stands still while it is not polled, and is killed when it is dropped.
///
/// Once the caller has killed its host on the network, or cut its power, it does nothing and stays pending.
#[must_use = "dropping it kills the process"]
pub struct Process {
    kernel: Arc<KernelLock>,
    id: ProcessId,
    owner: host::Process,
    /// `None` once it has ended.
    traced: Option<Rc<Traced>>,
    threads: BTreeMap<ThreadId, Running>,
    /// The processes that [`Process::visit`] has started, until they end.
    visitors: BTreeSet<ProcessId>,
    /// The thread that has the CPU, and the monotonic clock's reading at which it continues (ns).
    current: Option<(ThreadId, u64)>,
    /// The thread that was drawn last.
    latest: ThreadId,
    /// When the digest is next due in the trace (ns).
    record_ns: u64,
    timer: Timer,
    /// The reason for an escape that the next poll reports.
    failure: std::cell::Cell<Option<String>>,
}

enum Step {
    Run(ThreadId),
    SleepUntil(u64),
    EndChild(ProcessId, ExitStatus),
    End(Result<ExitStatus, String>),
}

impl Process {
    pub(crate) fn new(
        kernel: Arc<KernelLock>,
        (id, main): (ProcessId, ThreadId),
        guest: Guest,
        traced: Traced,
        timer: Timer,
    ) -> Process {
        let owner = kernel.lock().processes[id].socket_owner;
        let (traced, threads) = (Some(Rc::new(traced)), BTreeMap::new());
        let mut process = Process {
            kernel,
            id,
            owner,
            traced,
            threads,
            visitors: BTreeSet::new(),
            current: None,
            latest: main,
            record_ns: 0,
            timer,
            failure: None.into(),
        };
        let (space, registers) = (Space::new(guest), mettle_ptrace::ThreadId::MAIN);
        process.add_thread(NewThread { id: main, space, registers, exit_word: Arg::NULL });
        process
    }

    /// Returns the thread that had the CPU last.
    pub fn latest_thread(&self) -> ThreadId {
        self.latest
    }

    /// Starts another program on this host, which shares its files, mounts and callbacks. Only the path, arguments,
    /// environment and user of `command` apply. A notice reports its end, with the id that this returns.
    pub fn visit(&mut self, command: Command) -> io::Result<ProcessId> {
        let (ids, mut program) = (command.ids(), command.program);
        let path = program.path.to_string_lossy().into_owned();
        let (id, main) = self.kernel.lock().add_visitor(self.id, ids);
        if command.reads_requests {
            self.kernel.lock().expect_requests(id);
        }
        let traced = self.traced().clone();
        let loader = Loader(&traced.view);
        let mut sys = self.kernel.enter(main, &loader);
        start::enter_directory(&mut sys, &traced.view)?;
        program.seed = sys.schedule(id).below(u64::MAX);
        let guest = start::load_inside(&mut sys, &path, &program, &traced.view);
        drop(sys);
        let guest =
            guest.map_err(|reason| io::Error::other(format!("cannot run {path:?}: {reason}")))?;
        let registers = mettle_ptrace::ThreadId::MAIN;
        self.add_thread(NewThread {
            id: main,
            space: Space::new(guest),
            registers,
            exit_word: Arg::NULL,
        });
        self.visitors.insert(id);
        Ok(id)
    }

    /// Sends SIGTERM.
    pub fn terminate(&self) {
        self.signal(libc::SIGTERM);
    }

    /// Sends a signal, which the process acts on when it next runs. One that would stop it is an escape.
    pub fn signal(&self, signal: i32) {
        assert!((1..=64).contains(&signal), "{signal} is not the number of a signal");
        let mut kernel = self.kernel.lock();
        if self.is_attached(&kernel)
            && let Err(reason) = kernel.signal_process(self.id, signal)
        {
            self.failure.set(Some(reason));
        }
    }

    /// Calls `on_hit` with a function's name whenever a thread enters it. Use it once, before the first poll.
    ///
    /// Like a command's callbacks, `on_hit` may use the world's handles, but not `Machines` or a `Process`. The thread
    /// then stays at the breakpoint for 10 µs, in which no other thread of the process runs.
    pub fn set_breakpoints(
        &mut self,
        functions: &[Function],
        on_hit: impl FnMut(&str) + 'static,
    ) -> io::Result<()> {
        let traced = self.traced.as_ref().filter(|it| it.breakpoints.borrow().is_none());
        let (traced, main) = traced
            .zip(self.threads.values().next())
            .ok_or_else(|| io::Error::other("the process has ended, or has breakpoints"))?;
        let set = Breakpoints::set(&mut main.space.0.borrow_mut(), functions, Box::new(on_hit))?;
        traced.breakpoints.replace(Some(set));
        Ok(())
    }

    /// Freezes the thread that is at a breakpoint, or else one at a seeded call or clock read. The others go on.
    /// At a function of Go, only the goroutine is frozen.
    ///
    /// Places that the program seldom passes, and that look like work, are likelier. The search can take half a second,
    /// or longer if all threads sleep. A later poll calls `on_frozen`, under the rules for a command's callbacks.
    pub fn freeze_thread(&mut self, on_frozen: impl FnOnce() + 'static) -> ThreadFreeze {
        let (request, freeze) = Request::new(Box::new(on_frozen));
        if let Some(traced) = &self.traced {
            traced.freezes.borrow_mut().push(request);
        }
        freeze
    }

    /// Makes each open TCP connection to another host deliver its unread data gradually. Use it at the end of a pause.
    ///
    /// A connection starts at a seeded time within `within_ns` (at most an hour), and half of those of clients at once.
    /// It then delivers a segment every fiftieth of `within_ns`, and all the rest after `within_ns`. etcd's stale read
    /// (its issue 20418) calls for about 50 ms, and so a segment every millisecond.
    pub fn catch_up_unevenly(&mut self, within_ns: u64) {
        let mut kernel = self.kernel.lock();
        if self.is_attached(&kernel) {
            kernel.catch_up_unevenly(self.id, within_ns.min(CATCH_UP_NS_MAX));
        }
    }

    /// Makes a thread describe itself through the command's channel. That takes no time, and adds no event.
    pub fn inspect(&self, thread: ThreadId) {
        if let Some(traced) = &self.traced
            && let Some(channel) = &traced.channel
            && let Some(Running { process, space, registers, .. }) = self.threads.get(&thread)
        {
            let (channel, kernel) = (&mut *channel.borrow_mut(), self.kernel.lock());
            let action = kernel.processes[*process].signals.actions.get(&channel.signal);
            if let Some(action) = action.filter(|it| it.has_handler()) {
                with_memory(&**space, || channel.inspect(&space.0, *registers, *action));
            }
        }
    }

    fn traced(&self) -> &Rc<Traced> {
        self.traced.as_ref().expect("the process has not ended")
    }

    fn is_attached(&self, kernel: &Kernel) -> bool {
        kernel.net.with(|net, _| net.process_on(self.owner.host)) == Some(self.owner)
    }

    fn add_thread(&mut self, NewThread { id, space, registers, exit_word }: NewThread) {
        let (kernel, traced, own) = (self.kernel.clone(), self.traced().clone(), space.clone());
        let process = kernel.lock().threads[&id].process;
        match DefaultStack::new(STACK_BYTES) {
            Ok(stack) => {
                let coroutine = Coroutine::with_stack(stack, move |yielder, ()| {
                    let caller = Caller { traced: &traced, space: &own, registers, yielder };
                    thread::run(kernel.enter(id, &caller), &caller, exit_word)
                });
                self.threads.insert(id, Running { process, coroutine, space, registers });
            }
            Err(error) => {
                self.failure.set(Some(format!("cannot map a stack for a thread: {error}")));
            }
        }
    }

    fn next_step(&mut self, context: &Context<'_>) -> Step {
        let mut kernel = self.kernel.lock();
        if let Some(reason) = self.failure.take() {
            return Step::End(Err(reason));
        }
        if !self.is_attached(&kernel) {
            return Step::SleepUntil(u64::MAX);
        }
        if let Some(signal) = kernel.processes[self.id].signals.fatal {
            return Step::End(Ok(ExitStatus::Signal(signal)));
        }
        if let Some((thread, until_ns)) = self.current {
            let at_ns = kernel.clocks.true_time_of(self.owner.host, until_ns);
            return if kernel.clocks.now_ns() < at_ns {
                Step::SleepUntil(at_ns)
            } else {
                Step::Run(thread)
            };
        }
        kernel.set_idle_task(self.id, None);
        kernel.settle();
        if let Some(thread) = kernel.draw_runnable(self.id) {
            let (now_ns, process) = (kernel.clocks.now_ns(), kernel.threads[&thread].process);
            if let Some(signal) = kernel.processes[process].signals.fatal {
                let status = ExitStatus::Signal(signal);
                return if process == self.id {
                    Step::End(Ok(status))
                } else {
                    Step::EndChild(process, status)
                };
            }
            kernel.totals.switches += 1;
            self.latest = thread;
            self.traced().add_to_digest(mix(now_ns, thread as u64));
            if self.record_ns <= now_ns {
                self.record_ns = now_ns + RECORD_NS;
                kernel.record_thread(self.id, thread, &self.traced().digest.get().to_le_bytes());
            }
            return Step::Run(thread);
        }
        kernel.set_idle_task(self.id, Some(context.waker().clone()));
        Step::SleepUntil(kernel.next_due_ns(self.id))
    }

    /// Runs a thread until it pauses. Returns the result of the process, if that has ended.
    fn run(&mut self, id: ThreadId) -> Option<Result<ExitStatus, String>> {
        if let Some(watcher) = view::watcher() {
            watcher.before_run(self);
        }
        let Running { process, coroutine, space, .. } =
            self.threads.get_mut(&id).expect("every thread has a coroutine");
        let process = *process;
        match with_memory(&**space, || coroutine.resume(())) {
            CoroutineResult::Yield(Pause::BusyUntil(ns)) => self.current = Some((id, ns)),
            CoroutineResult::Yield(Pause::Waiting) => self.current = None,
            CoroutineResult::Yield(Pause::Cloned(new)) => self.add_thread(new),
            CoroutineResult::Return(End::Thread) => {
                self.threads.remove(&id);
                self.current = None;
            }
            CoroutineResult::Return(End::Replaced(main)) => {
                self.announce_end(process, Ending::Replaced);
                self.remove_threads(process);
                self.add_thread(main);
            }
            CoroutineResult::Return(End::Process(status)) if process == self.id => {
                return Some(Ok(status));
            }
            CoroutineResult::Return(End::Process(status)) => self.end_child(process, status),
            CoroutineResult::Return(End::Escape(reason))
            | CoroutineResult::Yield(Pause::Failed(reason)) => {
                return Some(Err(reason));
            }
        }
        None
    }

    /// A real process ends with the last thread that uses it.
    fn remove_threads(&mut self, process: ProcessId) {
        self.current = None;
        for (_, Running { space, registers, .. }) in
            self.threads.extract_if(.., |_, it| it.process == process)
        {
            space.0.borrow_mut().remove_thread(registers);
        }
    }

    /// Other processes may share the robust mutexes of one that ends.
    fn abandon_mutexes(&self, process: ProcessId) {
        if let Some(Running { space, .. }) =
            self.threads.values().find(|thread| thread.process == process)
        {
            with_memory(&**space, || self.kernel.lock().abandon_mutexes_of(process));
        }
    }

    fn end_child(&mut self, process: ProcessId, status: ExitStatus) {
        self.announce_end(process, Ending::Exit(status));
        self.abandon_mutexes(process);
        self.remove_threads(process);
        let mut kernel = self.kernel.lock();
        let child = &kernel.processes[process];
        let is_sidecar = kernel.is_beside_leader(process)
            && child.started_ns + SIDECAR_NS <= kernel.clocks.now_ns();
        match status {
            _ if self.visitors.remove(&process) => {
                self.traced().notify(Notice::VisitorEnded(process, status));
            }
            ExitStatus::Signal(signal) if CRASHES.contains(&signal) => {
                self.traced().notify(Notice::Crash(child.name(), signal));
            }
            ExitStatus::Code(1..) if is_sidecar => {
                self.traced().notify(Notice::SidecarFailed(child.name()));
            }
            _ => {}
        }
        kernel.end_child(process, status);
    }

    /// Ends the real processes, and with `end` the simulated ones, unless the caller has already cut those off.
    fn finish(&mut self, end: fn(&mut Kernel, Host)) {
        let Some(traced) = self.traced.take() else { return };
        self.threads.clear();
        // A panic may have poisoned the world's locks.
        if std::thread::panicking() {
            return;
        }
        traced.flush();
        let mut kernel = self.kernel.lock();
        kernel.record_thread(self.id, self.latest, &traced.digest.get().to_le_bytes());
        kernel.set_idle_task(self.id, None);
        if self.is_attached(&kernel) {
            end(&mut kernel, self.owner.host);
        } else if kernel.processes[self.id].is_running {
            kernel.end_process(self.owner.host);
        }
    }
}

impl Future for Process {
    type Output = Result<ExitStatus, Escape>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let result = loop {
            match self.next_step(context) {
                Step::SleepUntil(at_ns) => ready!((self.timer)(at_ns, context)),
                Step::End(result) => break result,
                Step::EndChild(process, status) => self.end_child(process, status),
                Step::Run(thread) => {
                    if let Some(result) = self.run(thread) {
                        break result;
                    }
                }
            }
        };
        if !matches!(result, Ok(ExitStatus::Code(_))) {
            self.inspect(self.latest);
        }
        self.announce_all_ends(
            result.as_ref().map_or(Ending::Killed, |status| Ending::Exit(*status)),
        );
        self.finish(|kernel, host| {
            kernel.record_exit(host);
            kernel.exit(host);
        });
        Poll::Ready(result.map_err(|reason| Escape { host: self.owner.host, reason }))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.announce_all_ends(Ending::Killed);
        }
        self.finish(Kernel::kill);
    }
}
