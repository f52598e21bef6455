//! Signals: the actions of each process, the masks of each thread, and delivery at the end of a system call.

use std::collections::BTreeMap;

use mettle_world::trace::Kind;

use super::family::Selection;
use super::process::{ProcessId, ThreadId};
use super::scheduler::{Deadline, Wait};
use super::{Failure, Kernel, Outcome, Sys, errno, escape, now_ns};
use crate::raw::{Arg, Call};

/// A `siginfo_t`: the signal, an errno, the cause, padding, and the sender's process id.
pub type SignalInfo = [i32; 32];

pub(super) const UNBLOCKABLE: u64 = bit(libc::SIGKILL) | bit(libc::SIGSTOP);
/// The signals whose default action is to do nothing.
const HARMLESS: u64 =
    bit(libc::SIGCHLD) | bit(libc::SIGCONT) | bit(libc::SIGURG) | bit(libc::SIGWINCH);
/// The signals whose default action is to stop the process.
const STOPPING: u64 =
    bit(libc::SIGSTOP) | bit(libc::SIGTSTP) | bit(libc::SIGTTIN) | bit(libc::SIGTTOU);
/// The first real-time signal. glibc uses it to cancel a thread.
const REAL_TIME: i32 = 32;
/// The process id of the service manager, which sends the harness's signals.
pub const MANAGER: i32 = 1;

const fn bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

pub fn name(signal: i32) -> String {
    let names = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP TSTP";
    names
        .split(' ')
        .nth(signal as usize - 1)
        .map_or_else(|| format!("signal {signal}"), |name| format!("SIG{name}"))
}

#[derive(Clone, Copy)]
pub struct Action {
    pub handler: Arg,
    pub flags: i32,
    pub restorer: Arg,
    pub mask: u64,
}

impl Action {
    pub const DEFAULT: Action =
        Action { handler: Arg::NULL, flags: 0, restorer: Arg::NULL, mask: 0 };

    pub fn has_handler(self) -> bool {
        self.handler.size() > libc::SIG_IGN
    }

    fn ignores(self, signal: i32) -> bool {
        self.handler == Arg::SIG_IGN || !self.has_handler() && HARMLESS & bit(signal) != 0
    }
}

/// What a backend has to do about a signal.
pub enum Delivery {
    /// Run the handler, and then restore this mask.
    Handler(Action, SignalInfo, u64),
    /// End the process.
    Fatal(i32),
}

/// Where a signal comes from: its `si_code`, and the fields of a `siginfo_t` that depend on that.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    pub(super) code: i32,
    pub(super) words: [i32; 4],
}

impl Origin {
    pub(super) fn sent(code: i32, pid: i32, user: u32) -> Origin {
        Origin { code, words: [pid, user as i32, 0, 0] }
    }

    pub(super) fn info(self, signal: i32) -> SignalInfo {
        let mut info = SignalInfo::default();
        (info[0], info[2]) = (signal, self.code);
        info[4..8].copy_from_slice(&self.words);
        info
    }
}

/// Undelivered signals.
type Pending = BTreeMap<i32, Origin>;

#[derive(Default)]
pub struct ProcessSignals {
    pub actions: BTreeMap<i32, Action>,
    /// The signals that all threads blocked when they were sent.
    pending: Pending,
    /// The signal that ends the process as soon as one of its threads runs.
    pub fatal: Option<i32>,
}

impl ProcessSignals {
    pub(super) fn reset(&mut self, signal: i32) {
        self.actions.insert(signal, Action::DEFAULT);
    }

    /// Returns those of a new child.
    pub(super) fn inherited(&self) -> ProcessSignals {
        ProcessSignals { actions: self.actions.clone(), ..ProcessSignals::default() }
    }

    /// An `exec` keeps only which signals are ignored.
    pub(super) fn forget_handlers(&mut self) {
        for action in self.actions.values_mut() {
            let handler = if action.has_handler() { Arg::NULL } else { action.handler };
            *action = Action { handler, ..Action::DEFAULT };
        }
    }

    /// Returns the set of the signals that are ignored explicitly.
    pub(super) fn ignored(&self) -> u64 {
        let ignored = self.actions.iter().filter(|(_, action)| action.handler == Arg::SIG_IGN);
        ignored.fold(0, |set, (signal, _)| set | bit(*signal))
    }

    /// Returns whether children that end leave nothing to wait for.
    pub(super) fn discards_children(&self) -> bool {
        let action = self.action(libc::SIGCHLD);
        action.handler == Arg::SIG_IGN || action.flags & libc::SA_NOCLDWAIT != 0
    }

    fn action(&self, signal: i32) -> Action {
        // Rust's runtime ignores SIGPIPE before `main`.
        let handler = if signal == libc::SIGPIPE { Arg::SIG_IGN } else { Arg::NULL };
        self.actions.get(&signal).copied().unwrap_or(Action { handler, ..Action::DEFAULT })
    }
}

#[derive(Default)]
pub struct ThreadSignals {
    pub mask: u64,
    /// The mask to restore after a call that has its own.
    saved_mask: Option<u64>,
    /// The signals that it waits for in `sigwait`.
    awaited: u64,
    pending: Pending,
    /// Whether a signal can end its wait. The signal that does so clears this.
    is_interruptible: bool,
}

impl Kernel {
    /// Sends a signal from outside to a running process. The error is the reason for an escape.
    pub fn signal_process(&mut self, process: ProcessId, signal: i32) -> Result<(), String> {
        let host = self.processes[process].socket_owner.host;
        self.trace.record(
            now_ns(),
            host.member(),
            Kind::Process,
            format_args!("{} {host}", name(signal)),
        );
        self.wake_task(process);
        self.post(process, None, signal, Origin::sent(libc::SI_USER, MANAGER, 0))
    }

    /// Sends a signal for the kernel itself, which does not queue one that is pending already.
    pub(super) fn post_once(
        &mut self,
        process: ProcessId,
        thread: Option<ThreadId>,
        signal: i32,
        origin: Origin,
    ) {
        self.wake_task(process);
        let _ = self.post(process, thread, signal, origin);
    }

    /// Returns the signals that are pending for a process or for any of its threads.
    pub(super) fn pending_for(&self, process: ProcessId) -> u64 {
        let threads = self.threads.values().filter(|it| it.process == process);
        let all =
            threads.map(|it| &it.signals.pending).chain([&self.processes[process].signals.pending]);
        all.flat_map(Pending::keys).fold(0, |set, signal| set | bit(*signal))
    }

    fn post(
        &mut self,
        process: ProcessId,
        thread: Option<ThreadId>,
        signal: i32,
        origin: Origin,
    ) -> Result<(), String> {
        self.uses_signals = true;
        let cancels = signal == REAL_TIME && self.processes[process].isolation.is_none();
        let signals = &mut self.processes[process].signals;
        let action = signals.action(signal);
        if cancels || action.handler == Arg::NULL && STOPPING & bit(signal) != 0 {
            return Err(format!(
                "{} is not simulated: it would stop or cancel a thread",
                name(signal)
            ));
        }
        let accepts = |own: &ThreadSignals| (!own.mask | own.awaited) & bit(signal) != 0;
        let target = self.threads.iter_mut().find(|(id, it)| {
            it.process == process && thread.map_or(accepts(&it.signals), |thread| thread == **id)
        });
        let pending = match target {
            None => &mut signals.pending,
            Some((_, target)) => {
                let own = &mut target.signals;
                let acts = (own.mask | own.awaited) & bit(signal) == 0;
                if acts && action.ignores(signal) {
                    return Ok(());
                }
                if acts && !action.has_handler() {
                    signals.fatal.get_or_insert(signal);
                    target.wait = Wait::Nothing;
                } else if accepts(own) && own.is_interruptible && target.wait != Wait::Nothing {
                    (own.is_interruptible, target.wait) = (false, Wait::Nothing);
                }
                &mut own.pending
            }
        };
        if pending.insert(signal, origin).is_some() && signal > REAL_TIME {
            return Err(format!(
                "{} is already pending, and queued signals are not simulated",
                name(signal)
            ));
        }
        self.refresh_signal_readers(process);
        Ok(())
    }
}

impl Sys<'_> {
    /// Serves a call about signals that never waits, or returns `None` for any other.
    pub(super) fn signals(
        &mut self,
        Call { number, args: [a, b, c, ..] }: Call,
    ) -> Option<Outcome> {
        Some(match number {
            libc::SYS_rt_sigaction => self.sigaction(a.int(), b, c),
            libc::SYS_rt_sigprocmask => self.sigprocmask(a.int(), b, c),
            libc::SYS_rt_sigpending => a.write(self.pending()).map(|()| 0).map_err(Into::into),
            libc::SYS_kill if a.int().unsigned_abs() == 1 && !self.is_isolated() => {
                escape("other processes are not simulated")
            }
            libc::SYS_kill => self.kill_selected(Selection::of(a.int(), self.process()), b.int()),
            libc::SYS_tgkill => self.by_pid(a.int()).and_then(|id| self.tkill(id, b, c.int())),
            libc::SYS_tkill => self.tkill(self.process_id(), a, b.int()),
            _ => return None,
        })
    }

    fn sigaction(&mut self, signal: i32, new: Arg, old: Arg) -> Outcome {
        if !(1..=64).contains(&signal) || new != Arg::NULL && UNBLOCKABLE & bit(signal) != 0 {
            return errno(libc::EINVAL);
        }
        let process = self.process_id();
        let before = self.process().signals.action(signal);
        // The kernel's `sigaction` is four words: the handler, the flags, the restorer and the mask.
        if new != Arg::NULL {
            let [handler, flags, restorer, mask] = new.read::<[Arg; 4]>()?;
            let action = Action {
                handler,
                flags: flags.int(),
                restorer,
                mask: mask.size() as u64 & !UNBLOCKABLE,
            };
            self.process_mut().signals.actions.insert(signal, action);
            if action.ignores(signal) {
                self.process_mut().signals.pending.remove(&signal);
                for thread in self.threads.values_mut().filter(|it| it.process == process) {
                    thread.signals.pending.remove(&signal);
                }
            }
        }
        if old != Arg::NULL {
            old.write([
                before.handler.size() as u64,
                u64::from(before.flags as u32),
                before.restorer.size() as u64,
                before.mask,
            ])?;
        }
        Ok(0)
    }

    fn sigprocmask(&mut self, how: i32, set: Arg, old: Arg) -> Outcome {
        let before = self.thread().signals.mask;
        if set != Arg::NULL {
            let set = set.read::<u64>()? & !UNBLOCKABLE;
            self.thread().signals.mask = match how {
                libc::SIG_BLOCK => before | set,
                libc::SIG_UNBLOCK => before & !set,
                libc::SIG_SETMASK => set,
                _ => return errno(libc::EINVAL),
            };
        }
        if old != Arg::NULL {
            old.write(before)?;
        }
        Ok(0)
    }

    fn kill_selected(&mut self, selection: Selection, signal: i32) -> Outcome {
        let own = self.process_id();
        let mut targets = self.select(own, selection);
        match selection {
            Selection::All => targets.retain(|id| *id != own && !self.processes[*id].is_init()),
            // Like any `init`, the manager exists, and ignores signals.
            Selection::One(pid) if pid == MANAGER as usize && targets.is_empty() => return Ok(0),
            _ => {}
        }
        if targets.is_empty() {
            return errno(libc::ESRCH);
        }
        targets.into_iter().try_fold(0, |_, process| self.send_signal(process, None, signal))
    }

    fn tkill(&mut self, process: ProcessId, thread: Arg, signal: i32) -> Outcome {
        let thread = self.thread_with_tid(process, thread.int());
        // Without isolation, glibc cancels a thread by its real id.
        let cancels = signal == REAL_TIME && !self.is_isolated();
        if thread.is_none() && !cancels {
            return errno(libc::ESRCH);
        }
        self.send_signal(process, thread, signal)
    }

    /// Sends a signal to a process of the caller's host, or to one of its threads.
    pub(super) fn send_signal(
        &mut self,
        process: ProcessId,
        thread: Option<ThreadId>,
        signal: i32,
    ) -> Outcome {
        match signal {
            1..=64 if self.is_shielded(process, signal) => Ok(0),
            1..=64 if self.processes[process].is_running => {
                let guest = self.guest;
                guest.before_raise(self, signal)?;
                let code = if thread.is_some() { libc::SI_TKILL } else { libc::SI_USER };
                let origin = Origin::sent(code, self.pid() as i32, self.user());
                self.post(process, thread, signal, origin).map(|()| 0).map_err(Failure::Escape)
            }
            0..=64 => Ok(0),
            _ => errno(libc::EINVAL),
        }
    }

    /// Process 1 gets only those signals of its container that it handles or blocks. An `abort` still ends it.
    fn is_shielded(&self, process: ProcessId, signal: i32) -> bool {
        let target = &self.processes[process];
        let mut own = self.threads.values().filter(|it| it.process == process);
        target.is_init()
            && (process != self.process_id()
                || bit(signal) & (bit(libc::SIGTERM) | bit(libc::SIGINT) | bit(libc::SIGHUP)) != 0)
            && !target.signals.action(signal).has_handler()
            && own.all(|it| (it.signals.mask | it.signals.awaited) & bit(signal) == 0)
    }

    /// Replaces the thread's mask until the end of the call, unless `set` is null.
    pub(super) fn mask_during_call(&mut self, set: Arg) -> Outcome<&mut Self> {
        if set != Arg::NULL {
            self.uses_signals = true;
            let own = &mut self.thread().signals;
            own.saved_mask =
                Some(std::mem::replace(&mut own.mask, set.read::<u64>()? & !UNBLOCKABLE));
        }
        Ok(self)
    }

    pub(super) fn pause(&mut self) -> Outcome {
        loop {
            self.wait_or_interrupt(Wait::Time, Deadline::Never)?;
        }
    }

    pub(super) fn sigtimedwait(&mut self, set: Arg, info: Arg, timeout: Arg) -> Outcome {
        let (set, deadline) = (set.read::<u64>()? & !UNBLOCKABLE, self.after_timespec(timeout)?);
        let mut waited = Ok(true);
        loop {
            if let Some(taken) = self.take_signal(set) {
                if info != Arg::NULL {
                    info.write(taken)?;
                }
                return Ok(taken[0] as usize);
            }
            if !waited? {
                return errno(libc::EAGAIN);
            }
            self.thread().signals.awaited = set;
            waited = self.wait_or_interrupt(Wait::Time, deadline);
            self.thread().signals.awaited = 0;
        }
    }

    /// Like [`Sys::wait`], but fails with EINTR if a handler has to run.
    pub fn wait_or_interrupt(&mut self, wait: Wait, deadline: Deadline) -> Outcome<bool> {
        if self.uses_signals && self.pending() & !self.thread().signals.mask != 0 {
            return errno(libc::EINTR);
        }
        self.thread().signals.is_interruptible = true;
        let is_woken = self.wait(wait, deadline);
        let is_undisturbed = std::mem::take(&mut self.thread().signals.is_interruptible);
        if is_undisturbed { Ok(is_woken) } else { errno(libc::EINTR) }
    }

    /// Like [`Sys::wait_or_interrupt`], but SA_RESTART repeats the call if it has no timeout.
    pub(super) fn wait_or_restart(&mut self, wait: Wait, deadline: Deadline) -> Outcome<bool> {
        match (self.wait_or_interrupt(wait, deadline), deadline) {
            (Err(_), Deadline::Never) => Err(Failure::Restart),
            (outcome, _) => outcome,
        }
    }

    fn pending(&self) -> u64 {
        let own = self.threads[&self.me].signals.pending.keys();
        own.chain(self.process().signals.pending.keys()).fold(0, |set, signal| set | bit(*signal))
    }

    /// Removes the lowest pending signal of a set.
    pub(super) fn take_signal(&mut self, set: u64) -> Option<SignalInfo> {
        let signal = (self.pending() & set).trailing_zeros() as i32 + 1;
        let own = self.thread().signals.pending.remove(&signal);
        let origin = own.or_else(|| self.process_mut().signals.pending.remove(&signal))?;
        let process = self.process_id();
        self.refresh_signal_readers(process);
        Some(origin.info(signal))
    }

    /// Takes the mask from before a call that had its own, for [`Sys::next_delivery`].
    pub fn take_saved_mask(&mut self) -> Option<u64> {
        if self.uses_signals { self.thread().signals.saved_mask.take() } else { None }
    }

    /// Takes the next signal that the thread does not block. Once there is none, it goes on under `saved_mask`.
    pub fn next_delivery(&mut self, saved_mask: &mut Option<u64>) -> Option<Delivery> {
        if !self.uses_signals {
            return None;
        }
        if let Some(signal) = self.process().signals.fatal {
            return Some(Delivery::Fatal(signal));
        }
        loop {
            let mask = self.thread().signals.mask;
            match self.take_signal(!mask) {
                Some(info) if self.process().signals.action(info[0]).ignores(info[0]) => {}
                Some(info) => return Some(self.force_delivery(info)),
                None => self.thread().signals.mask = saved_mask.take()?,
            }
        }
    }

    /// Begins to deliver a signal that is fatal unless a handler can run now, as that of a CPU fault is.
    pub fn force_delivery(&mut self, info: SignalInfo) -> Delivery {
        let (signal, mask) = (info[0], self.thread().signals.mask);
        let action = self.process().signals.action(signal);
        if !action.has_handler() || mask & bit(signal) != 0 {
            return Delivery::Fatal(signal);
        }
        let deferred = if action.flags & libc::SA_NODEFER == 0 { bit(signal) } else { 0 };
        self.thread().signals.mask |= action.mask | deferred;
        if action.flags & libc::SA_RESETHAND != 0 {
            self.process_mut()
                .signals
                .actions
                .insert(signal, Action { handler: Arg::NULL, ..action });
        }
        Delivery::Handler(action, info, mask)
    }

    /// Sets the thread's mask after a handler has returned.
    pub fn restore_mask(&mut self, mask: u64) {
        self.thread().signals.mask = mask & !UNBLOCKABLE;
    }
}
