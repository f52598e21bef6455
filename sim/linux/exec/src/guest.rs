//! What the kernel needs from a traced process and its threads.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::rc::Rc;

use corosensei::Yielder;
use mettle_kernel::{
    Call, Contents, Event, Failure, Memory, Notice, Outcome, Provided, Sink, Sys, errno,
    unsupported,
};
use mettle_ptrace::{Guest, ThreadId, Tuning};
use mettle_world::disk::Access;
use twox_hash::XxHash3_128;

use crate::breakpoints::Breakpoints;
use crate::channel::Channel;
use crate::command::Tolerance;
use crate::coverage;
use crate::freeze::Request;
use crate::lines::Lines;
use crate::view::View;

/// An address space. The child of a `vfork` uses that of its parent.
pub(crate) struct Space(pub(crate) RefCell<Guest>);

impl Space {
    pub(crate) fn new(guest: Guest) -> Rc<Space> {
        Rc::new(Space(guest.into()))
    }
}

#[allow(clippy::struct_field_names, reason = "they are named after the methods of a command")]
pub(crate) struct Callbacks {
    pub(crate) on_line: Box<dyn FnMut(&str)>,
    pub(crate) on_event: Box<dyn FnMut(Event)>,
    pub(crate) on_notice: Box<dyn FnMut(Notice<'_>)>,
}

/// What the processes of a host share. No borrow lasts across a [`Pause`].
pub(crate) struct Traced {
    lines: RefCell<Lines>,
    /// Covers the switches, calls and output so far, so that the trace's hash shows a divergence with few events.
    pub(crate) digest: Cell<u64>,
    pub(crate) breakpoints: RefCell<Option<Breakpoints>>,
    /// The requests that have no thread yet.
    pub(crate) freezes: RefCell<Vec<Request>>,
    /// The requests of each frozen goroutine that has left its thread, by the goroutine's address.
    pub(crate) parked: RefCell<BTreeMap<u64, Vec<Request>>>,
    pub(crate) channel: Option<RefCell<Channel>>,
    pub(crate) view: View,
    pub(crate) tolerance: Tolerance,
    callbacks: RefCell<Callbacks>,
    _tuning: Tuning,
}

impl Traced {
    pub(crate) fn new(
        view: View,
        callbacks: Callbacks,
        channel: Option<Channel>,
        tolerance: Tolerance,
        tuning: Tuning,
    ) -> Traced {
        let (lines, digest, breakpoints, freezes, parked) = Default::default();
        let (channel, callbacks) = (channel.map(RefCell::new), callbacks.into());
        Traced {
            lines,
            digest,
            breakpoints,
            freezes,
            parked,
            channel,
            view,
            tolerance,
            callbacks,
            _tuning: tuning,
        }
    }

    pub(crate) fn notify(&self, notice: Notice<'_>) {
        (self.callbacks.borrow_mut().on_notice)(notice);
    }

    pub(crate) fn flush(&self) {
        self.lines.borrow_mut().flush(&mut self.callbacks.borrow_mut().on_line);
    }

    pub(crate) fn add_to_digest(&self, word: u64) {
        self.digest.set(mix(self.digest.get(), word));
    }
}

pub(crate) fn mix(hash: u64, word: u64) -> u64 {
    const ODD: u64 = 0x9e37_79b9_7f4a_7c15;
    (hash.rotate_left(29) ^ word).wrapping_mul(ODD)
}

impl Memory for Space {
    fn read(&self, address: usize, bytes: &mut [u8]) -> io::Result<()> {
        self.0
            .borrow()
            .read(address as u64, bytes)
            .map_err(|_| io::Error::from_raw_os_error(libc::EFAULT))
    }

    fn write(&self, address: usize, bytes: &[u8]) -> io::Result<()> {
        self.0
            .borrow()
            .write(address as u64, bytes)
            .map_err(|_| io::Error::from_raw_os_error(libc::EFAULT))
    }
}

/// Why a thread's coroutine returns to its process.
pub(crate) enum Pause {
    /// It keeps the CPU until the host's monotonic clock reads this (ns).
    BusyUntil(u64),
    /// It gives up the CPU.
    Waiting,
    /// It has created a thread or a process, and continues at once.
    Cloned(NewThread),
    /// It never continues, and the run ends for this reason.
    Failed(String),
}

pub(crate) struct NewThread {
    pub(crate) id: mettle_kernel::process::ThreadId,
    pub(crate) space: Rc<Space>,
    pub(crate) registers: ThreadId,
    /// The address that is cleared and woken when it ends, or 0.
    pub(crate) exit_word: mettle_kernel::Arg,
}

/// One thread, as the kernel sees it.
pub(crate) struct Caller<'a> {
    pub(crate) traced: &'a Traced,
    pub(crate) space: &'a Rc<Space>,
    pub(crate) registers: ThreadId,
    pub(crate) yielder: &'a Yielder<(), Pause>,
}

impl Caller<'_> {
    pub(crate) fn pause(&self, sys: &mut Sys, pause: Pause) {
        sys.unlocked(|| self.yielder.suspend(pause));
    }
}

pub(crate) fn as_escape(error: mettle_ptrace::Error) -> Failure {
    Failure::Escape(error.to_string())
}

fn words(call: Call) -> [u64; 6] {
    call.args.map(|arg| arg.size() as u64)
}

fn outcome(result: i64) -> Outcome {
    usize::try_from(result).or_else(|_| errno(-result as i32))
}

impl mettle_kernel::Guest for Caller<'_> {
    fn suspend(&self, sys: &mut Sys) {
        self.pause(sys, Pause::Waiting);
    }

    fn forward(&self, call: Call) -> Outcome {
        let call = mettle_ptrace::Call::new(call.number, words(call));
        let result = self.space.0.borrow_mut().serve(self.registers, call).map_err(as_escape)?;
        result.map_or_else(|| unsupported::reject(call.number), outcome)
    }

    fn map(&self, call: Call, file: &File, is_writable: bool) -> Outcome {
        let mut guest = self.space.0.borrow_mut();
        let address =
            outcome(guest.map_file(file.as_fd(), is_writable, words(call)).map_err(as_escape)?)?;
        coverage::on_map(&guest, file, words(call), address as u64, &self.traced.view)
            .map_err(as_escape)?;
        Ok(address)
    }

    fn print(&self, _: &Sys, sink: Sink, bytes: &[u8]) {
        self.traced.add_to_digest(XxHash3_128::oneshot(bytes) as u64);
        let Callbacks { on_line, on_notice, .. } = &mut *self.traced.callbacks.borrow_mut();
        self.traced.lines.borrow_mut().push(sink, bytes, |line| match sink {
            Sink::Log => on_line(line),
            Sink::Answers => on_notice(Notice::Answer(line)),
            Sink::Assertions => on_notice(Notice::Assertion(line)),
        });
    }

    fn report(&self, _: &Sys, event: Event) {
        (self.traced.callbacks.borrow_mut().on_event)(event);
    }

    fn notify(&self, notice: Notice<'_>) {
        self.traced.notify(notice);
    }

    fn provide(&self, path: &str) -> Outcome<Provided> {
        self.traced.view.provide(path)
    }

    fn access(&self, path: &str) -> Option<Access> {
        self.traced.view.access(path)
    }

    fn read(&self, path: &str) -> Outcome<Contents> {
        self.traced.view.read(path)
    }

    fn list(&self, path: &str) -> Outcome<Vec<String>> {
        self.traced.view.list(path)
    }
}
