//! Collects the stacks of threads. A thread can walk only its own stack, so each is woken for that alone.

use std::backtrace::Backtrace;

use mettle_world::host::Host;

use super::process::ThreadId;
use super::{HARNESS, Sys, end, now_ns, unsupported};
use crate::outcome::Escape;
use crate::raw;
use crate::stack::ThreadStack;

impl Sys {
    /// Returns the stack of each thread on `host` that has begun to run. Only the harness calls this.
    pub(crate) fn stacks(&mut self, host: Host) -> Vec<ThreadStack> {
        assert_eq!(self.me, HARNESS, "only the harness's tasks may ask for stacks");
        let process = self.running_on(host);
        let threads = self
            .threads
            .iter()
            .filter(|(id, it)| **id != HARNESS && Some(it.process) == process && it.has_started);
        let batons: Vec<_> = threads.map(|(_, thread)| thread.baton).collect();
        self.stacks = Some(Vec::new());
        for baton in batons {
            self.hand_over(baton);
        }
        self.stacks.take().unwrap_or_default()
    }

    /// If the thread was woken only for its stack, supplies that and waits again.
    pub(super) fn supply_stacks(&mut self) {
        while self.stacks.is_some() {
            let thread = self.thread();
            let stack = ThreadStack {
                name: thread.name.clone(),
                call: unsupported::name(thread.call),
                since_ns: thread.call_ns,
                is_blocked: !thread.can_run(now_ns()),
                backtrace: Backtrace::force_capture().into(),
            };
            self.stacks.get_or_insert_default().push(stack);
            self.hand_over(self.threads[&HARNESS].baton);
        }
    }
}

/// Ends the run with the stack of a thread that spins.
pub(super) fn sampled(thread: ThreadId) -> ! {
    raw::forwarding(|| {
        // The harness may have been interrupted while it held the kernel's lock.
        let host = (thread != HARNESS).then(|| Sys::enter(thread).host());
        end(Err(Escape {
            reason: String::new(),
            host,
            backtrace: Some(Backtrace::force_capture()),
        }))
    })
}
