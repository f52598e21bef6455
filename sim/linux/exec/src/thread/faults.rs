//! Holds a thread at a breakpoint, or freezes it.

use mettle_kernel::scheduler::{Deadline, Wait};
use mettle_ptrace::Stop;

use super::{IDLE_CALLS, Thread};
use crate::breakpoints::Prologue;
use crate::freeze::Request;
use crate::guest::mix;

/// How long a thread keeps the CPU at a breakpoint (ns).
const BREAKPOINT_NS: u64 = 10_000;
/// How many return addresses identify a place.
const FRAMES: usize = 6;
/// A frame pointer that is further from the last is probably other data.
const FRAME_BYTES_MAX: u64 = 1 << 16;

impl Thread<'_> {
    pub(super) fn stay_at_breakpoint(&mut self, address: u64) {
        let traced = self.caller.traced;
        traced.add_to_digest(address);
        let prologue = traced.breakpoints.borrow().as_ref().and_then(|it| it.prologue(address));
        let goroutine = prologue.and_then(|it| Some((self.goroutine(it)?, it)));
        let parked = goroutine.and_then(|(it, _)| traced.parked.borrow_mut().remove(&it));
        let requests = parked.unwrap_or_else(|| self.report_hit(address));
        match goroutine {
            Some((goroutine, prologue)) => self.freeze_goroutine(goroutine, prologue, requests),
            None => self.freeze(requests),
        }
    }

    /// Returns the requests to freeze that the hit has caused.
    fn report_hit(&mut self, address: u64) -> Vec<Request> {
        let traced = self.caller.traced;
        if let Some(breakpoints) = &mut *traced.breakpoints.borrow_mut() {
            breakpoints.report(address);
        }
        self.stay_busy(BREAKPOINT_NS);
        let is_aimed = |it: &mut Request| it.is_new() && it.is_active();
        traced.freezes.borrow_mut().extract_if(.., is_aimed).collect()
    }

    /// Returns the address of the goroutine that this thread runs.
    fn goroutine(&self, prologue: Prologue) -> Option<u64> {
        let guest = self.guest();
        let (registers, mut word) = (guest.registers(self.caller.registers), [0; 8]);
        if prologue.has_register {
            return Some(registers.r14);
        }
        guest.read(registers.fs_base.wrapping_sub(8), &mut word).ok()?;
        Some(u64::from_le_bytes(word))
    }

    /// Go stops all goroutines for a garbage collection, and signals each thread that runs one. So at a signal the
    /// goroutine returns to the start of its function, yields there, and is frozen again when it is next scheduled.
    fn freeze_goroutine(&mut self, goroutine: u64, prologue: Prologue, mut requests: Vec<Request>) {
        for request in &mut requests {
            request.grant(self.sys.thread_waker());
        }
        while requests.iter().any(Request::is_active) {
            if self.sys.wait_or_interrupt(Wait::Time, Deadline::Never).is_err() {
                self.guest().rewind(
                    self.caller.registers,
                    prologue.code_bytes,
                    prologue.stack_bytes,
                );
                self.caller.traced.parked.borrow_mut().insert(goroutine, requests);
                return;
            }
        }
    }

    /// Returns whether a request to freeze is waiting for a thread.
    pub(super) fn may_freeze(&self) -> bool {
        !self.caller.traced.freezes.borrow().is_empty()
    }

    /// Draws whether the thread freezes before `stop` is served.
    pub(super) fn draw_freeze(&mut self, stop: Stop) {
        let is_work = match stop {
            Stop::Call(call) => !IDLE_CALLS.contains(&call.number),
            // Schedulers read only the monotonic clock.
            Stop::ClockBudget => self.guest().is_reading_wall_clock(self.caller.registers),
            _ => false,
        };
        let (place, now_ns) = (self.place(), self.sys.clocks.now_ns());
        let process = self.sys.process_id();
        let is_decided = |it: &mut Request| {
            !it.is_active()
                || self.sys.schedule(process).below(it.visit(now_ns, place, is_work)) == 0
        };
        let decided = self.caller.traced.freezes.borrow_mut().extract_if(.., is_decided).collect();
        self.freeze(decided);
    }

    /// Hashes the innermost callers. Without frame pointers, the stack's depth stands in for them.
    fn place(&self) -> u64 {
        let guest = self.guest();
        let registers = guest.registers(self.caller.registers);
        let (mut frame, mut callers) = (registers.rbp, None);
        for _ in 0..FRAMES {
            let mut words = [[0; 8]; 2];
            let is_readable = guest.read(frame, words.as_flattened_mut()).is_ok();
            let [outer, caller] = words.map(u64::from_le_bytes);
            if !is_readable || !(1..FRAME_BYTES_MAX).contains(&outer.wrapping_sub(frame)) {
                break;
            }
            (frame, callers) = (outer, Some(mix(callers.unwrap_or(0), caller)));
        }
        mix(registers.rip, callers.unwrap_or(registers.rsp))
    }

    fn freeze(&mut self, mut requests: Vec<Request>) {
        for request in &mut requests {
            request.grant(self.sys.thread_waker());
        }
        while requests.iter().any(Request::is_active) {
            self.sys.wait(Wait::Time, Deadline::Never);
        }
    }
}
