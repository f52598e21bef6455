//! The coroutine of one thread: it runs the thread to its next stop, lets the time pass, and serves the stop.

mod answers;
mod calls;
mod children;
mod faults;
mod holds;

use std::cell::RefMut;

use mettle_kernel::holds::Hold;
use mettle_kernel::scheduler::{CALL_NS, Deadline, Wait};
use mettle_kernel::signal::{Delivery, SignalInfo};
use mettle_kernel::{Arg, Call, ExitStatus, Failure, Notice, Prediction, Sys, unsupported};
use mettle_ptrace::{Clock, Error, Guest, Handler, Stop};

use crate::guest::{Caller, NewThread, Pause};

/// The simulated CPU time of reading a clock (ns).
const READ_NS: u64 = 50;
/// A thread is preempted after at most this many clock reads.
const READS_MAX: u64 = 1_000;
/// A thread that polls sleeps only after this many rounds. Most waits for a lock are shorter.
const EAGER_ROUNDS: u32 = 3;
/// The longest sleep in one round of a loop that reads the clock, that yields, and that makes no call (ns). The real
/// cost of a round grows in that order.
const READING_NS_MAX: u64 = 50_000;
const YIELDING_NS_MAX: u64 = 1_000_000;
const SPINNING_NS_MAX: u64 = 100_000_000;
/// The first sleep of a loop that makes no call (ns).
const SPINNING_NS_MIN: u64 = 200_000;
/// The sleep before a computation that would not end (ns).
const DELAY_NS: u64 = 50_000_000;
/// The calls of a runtime that has nothing to do.
const IDLE_CALLS: [i64; 11] = [
    libc::SYS_futex,
    libc::SYS_nanosleep,
    libc::SYS_clock_nanosleep,
    libc::SYS_sched_yield,
    libc::SYS_epoll_wait,
    libc::SYS_epoll_pwait,
    libc::SYS_epoll_pwait2,
    libc::SYS_poll,
    libc::SYS_ppoll,
    libc::SYS_select,
    libc::SYS_pselect6,
];

/// Why a coroutine is over.
pub(crate) enum End {
    Thread,
    Process(ExitStatus),
    /// Its process runs another program, of which this is the main thread.
    Replaced(NewThread),
    Escape(String),
}

impl From<Error> for End {
    fn from(error: Error) -> End {
        End::Escape(error.to_string())
    }
}

/// As on Linux, a signal frame that cannot be accessed is fatal.
const BAD_FRAME: End = End::Process(ExitStatus::Signal(libc::SIGSEGV));

struct Thread<'a> {
    sys: Sys<'a>,
    caller: &'a Caller<'a>,
    exit_word: Arg,
    /// The clock reads that are left until it is preempted.
    reads: u64,
    /// How often it has yielded, spun or used up its clock reads since it last did something else.
    rounds: u32,
    /// Whether its last stop was for a clock read.
    is_reading: bool,
    predictions: Vec<Prediction>,
    stops: u64,
}

pub(crate) fn run<'a>(sys: Sys<'a>, caller: &'a Caller<'a>, exit_word: Arg) -> End {
    let mut thread = Thread {
        sys,
        caller,
        exit_word,
        reads: 0,
        rounds: 0,
        is_reading: false,
        predictions: Vec::new(),
        stops: 0,
    };
    thread.draw_reads();
    loop {
        if let Err(end) = thread.step() {
            return end;
        }
    }
}

impl<'a> Thread<'a> {
    fn guest(&self) -> RefMut<'a, Guest> {
        self.caller.space.0.borrow_mut()
    }

    fn draw_reads(&mut self) {
        let process = self.sys.process_id();
        self.reads = 1 + self.sys.schedule(process).below(READS_MAX);
    }

    fn step(&mut self) -> Result<(), End> {
        let mut interrupted = None;
        let (stop, hold) = self.compute()?;
        if let Some(hold) = hold {
            self.hold(hold)?;
            return self.deliver_pending(None);
        }
        if self.may_freeze() {
            self.draw_freeze(stop);
        }
        match stop {
            Stop::Call(call) => {
                self.attempt_hold(false)?;
                interrupted =
                    self.call(Call::remote(call.number, call.args.map(|arg| arg as usize)))?;
                if self.sys.draw_preemption() {
                    self.sys.wait(Wait::Nothing, Deadline::Never);
                }
            }
            Stop::Breakpoint(address) => self.stay_at_breakpoint(address),
            Stop::ClockBudget if self.reads > 0 => {}
            Stop::ClockBudget => {
                self.draw_reads();
                self.back_off(0, READING_NS_MAX);
            }
            Stop::Spin => self.back_off(SPINNING_NS_MIN, SPINNING_NS_MAX),
            Stop::Fault(mettle_ptrace::SignalInfo { signal, code, detail, .. }) => {
                let mut info = SignalInfo::default();
                (info[0], info[2], info[4], info[5]) =
                    (signal, code, detail as i32, (detail >> 32) as i32);
                let delivery = self.sys.force_delivery(info);
                self.deliver(delivery, None)?;
            }
            Stop::Goal => return Err(End::Escape("a stop at a goal that was not set".to_owned())),
        }
        self.deliver_pending(interrupted)
    }

    /// Runs the thread's own code, and then lets the time for that pass. Also returns the hold that it has come to.
    fn compute(&mut self) -> Result<(Stop, Option<Hold>), End> {
        self.stops += 1;
        let (traced, place) = (self.caller.traced, [self.sys.me as u64, self.stops]);
        for _ in traced.tolerance.delays.iter().filter(|it| **it == place) {
            self.sys.wait(Wait::Time, self.sys.after(DELAY_NS));
            self.deliver_pending(None)?;
        }
        let attempt = self.attempt_hold(true)?;
        let (monotonic_ns, wall_ns) = (self.sys.reading(false), self.sys.reading(true));
        // To freeze at any clock read, it must stop at each.
        let allowed =
            if self.may_freeze() { self.reads.min(self.is_reading.into()) } else { self.reads };
        let mut clock = Clock::new(monotonic_ns, wall_ns, READ_NS, allowed);
        self.offer_answers();
        self.guest().set_time(self.sys.clocks.now_ns());
        if let Some(loops) = &traced.tolerance.loops {
            self.guest().watch_counting_loops(loops)?;
        }
        let (stop, hold) = self.resume(&mut clock, attempt).inspect_err(|error| match *error {
            Error::Stuck { .. } => traced.notify(Notice::Stuck(place)),
            Error::CountingLoop { address, code } => {
                traced.notify(Notice::CountingLoop([address, code]));
            }
            _ => {}
        })?;
        let answered = self.fulfil_answers();
        if matches!(stop, Stop::Call(call) if self.was_predicted(call)) {
            self.guest().add_shortcut(self.caller.registers)?;
        }
        let reads = allowed.saturating_sub(clock.reads);
        let used_ns = CALL_NS * (1 + answered) + READ_NS * reads;
        (self.reads, self.is_reading) = (self.reads - reads, stop == Stop::ClockBudget);
        self.sys.charge(used_ns);
        self.sys.draw_writeback();
        self.stay_busy(used_ns);
        Ok((stop, hold))
    }

    fn stay_busy(&mut self, ns: u64) {
        let until_ns = self.sys.clocks.monotonic(self.sys.host()) + ns;
        self.caller.pause(&mut self.sys, Pause::BusyUntil(until_ns));
    }

    /// Gives up the CPU in a loop that waits. The sleeps double, so that a long wait has few rounds.
    fn back_off(&mut self, least_ns: u64, most_ns: u64) {
        self.rounds = self.rounds.saturating_add(1);
        if least_ns == 0 && self.rounds <= EAGER_ROUNDS {
            self.sys.wait(Wait::Nothing, Deadline::Never);
        } else {
            let ns = least_ns.max(CALL_NS) << (self.rounds - 1).min(20);
            // A signal only ends the sleep early.
            let _ = self.sys.wait_or_interrupt(Wait::Time, self.sys.after(ns.min(most_ns)));
        }
    }

    /// Serves a call. Returns its number if a signal has interrupted it, and SA_RESTART would repeat it.
    fn call(&mut self, call: Call) -> Result<Option<i64>, End> {
        self.sys.begin_call(call.number);
        let exit = End::Process(ExitStatus::Code(call.args[0].int() & 0xff));
        match call.number {
            libc::SYS_exit if !self.sys.is_last_thread() => return Err(self.exit()),
            libc::SYS_exit | libc::SYS_exit_group => return Err(exit),
            libc::SYS_rt_sigreturn => {
                let mask = self.guest().leave_handler(self.caller.registers)?.or(Err(BAD_FRAME))?;
                self.sys.restore_mask(mask);
                return Ok(None);
            }
            libc::SYS_sched_yield => {}
            _ => self.rounds = 0,
        }
        if !IDLE_CALLS.contains(&call.number) {
            self.sys.thread().short_sleeps = 0;
        }
        if call.number == libc::SYS_listen {
            self.guest().record_listening();
        }
        self.check_path(call)?;
        let outcome = match call.number {
            libc::SYS_execve | libc::SYS_execveat => match self.execute(call) {
                Ok(main) => return Err(End::Replaced(main)),
                Err(failure) => Err(failure),
            },
            _ => self.serve(call),
        };
        let (result, interrupted) = match outcome {
            Ok(result) => (result as i64, None),
            Err(Failure::Errno(errno)) => (-i64::from(errno), None),
            Err(Failure::Restart) => (-i64::from(libc::EINTR), Some(call.number)),
            Err(Failure::Escape(reason)) => {
                let reason = unsupported::with_name(call.number, &reason);
                if !self.caller.traced.tolerance.survives_escapes {
                    return Err(End::Escape(reason));
                }
                self.caller.traced.notify(Notice::Escape(unsupported::name(call.number), &reason));
                (-i64::from(libc::ENOSYS), None)
            }
        };
        if [libc::SYS_open, libc::SYS_openat, libc::SYS_creat].contains(&call.number)
            && matches!(-result as i32, libc::EIO | libc::ENOSPC)
        {
            self.caller.traced.notify(Notice::FailedOpen);
        }
        let mut guest = self.guest();
        guest.set_result(self.caller.registers, result);
        let place = guest.registers(self.caller.registers);
        for word in [call.number as u64, result as u64, place.rip, place.rsp] {
            self.caller.traced.add_to_digest(word);
        }
        Ok(interrupted)
    }

    /// Builds a frame for each signal that the thread does not block. The first decides about an interrupted call.
    fn deliver_pending(&mut self, interrupted: Option<i64>) -> Result<(), End> {
        let mut saved_mask = self.sys.take_saved_mask();
        let mut next = self.sys.next_delivery(&mut saved_mask);
        if let Some(number) = interrupted
            && !matches!(next, Some(Delivery::Handler(action, ..)) if action.flags & libc::SA_RESTART == 0)
        {
            self.guest().restart_call(self.caller.registers, number);
        }
        while let Some(delivery) = next {
            self.deliver(delivery, saved_mask.take())?;
            next = self.sys.next_delivery(&mut None);
        }
        Ok(())
    }

    fn deliver(&mut self, delivery: Delivery, saved_mask: Option<u64>) -> Result<(), End> {
        let (action, [signal, _, code, _, a, b, c, d, ..], mask) = match delivery {
            Delivery::Fatal(signal) => return Err(End::Process(ExitStatus::Signal(signal))),
            Delivery::Handler(action, info, mask) => (action, info, saved_mask.unwrap_or(mask)),
        };
        let handler = Handler::new(
            action.handler.size() as u64,
            action.restorer.size() as u64,
            action.flags & libc::SA_ONSTACK != 0,
        );
        let word = |low: i32, high: i32| u64::from(low as u32) | u64::from(high as u32) << 32;
        let mut info = mettle_ptrace::SignalInfo::new(signal, code, word(a, b));
        info.value = word(c, d);
        self.guest().enter_handler(self.caller.registers, handler, info, mask)?.or(Err(BAD_FRAME))
    }
}
