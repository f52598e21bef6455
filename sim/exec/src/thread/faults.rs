//! Holds a thread at a breakpoint, or freezes it.

use mettle_kernel::scheduler::{Deadline, Wait};
use mettle_ptrace::Stop;

use super::{IDLE_CALLS, Thread};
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
        if let Some(breakpoints) = &mut *traced.breakpoints.borrow_mut() {
            breakpoints.report(address);
        }
        self.stay_busy(BREAKPOINT_NS);
        let is_aimed = |it: &mut Request| it.is_new() && it.is_active();
        let aimed = traced.freezes.borrow_mut().extract_if(.., is_aimed).collect();
        self.freeze(aimed);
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
