//! Collects the stacks of threads. A thread can walk only its own stack, so each is woken for that alone.

use std::backtrace::Backtrace;
use std::sync::Mutex;

use mettle_kernel::process::{Thread, ThreadId};
use mettle_kernel::{Sys, unsupported};
use mettle_world::host::Host;

use super::scheduler::hand_over;
use super::threads::has_started;
use super::{HARNESS, end, enter, locked, now_ns, traced};
use crate::outcome::Escape;
use crate::raw;
use crate::stack::ThreadStack;

/// The stacks so far, while the harness collects them.
static STACKS: Mutex<Option<Vec<ThreadStack>>> = Mutex::new(None);

/// Returns the stack of each thread on `host` that has begun to run. Only the harness calls this.
pub(crate) fn stacks(sys: &mut Sys, host: Host) -> Vec<ThreadStack> {
    assert_eq!(sys.me, HARNESS, "only the harness's tasks may ask for stacks");
    let process = sys.running_on(host);
    if let Some(id) = process.filter(|id| traced::contains(*id)) {
        return sys.unlocked(|| traced::stacks(id));
    }
    let threads =
        sys.threads.iter().filter(|(id, it)| Some(it.process) == process && has_started(**id));
    let ids: Vec<_> = threads.map(|(id, _)| *id).collect();
    *locked(&STACKS) = Some(Vec::new());
    for id in ids {
        hand_over(sys, id);
    }
    locked(&STACKS).take().unwrap_or_default()
}

pub(super) fn describe(thread: &Thread, backtrace: Backtrace) -> ThreadStack {
    ThreadStack {
        name: thread.name.clone(),
        call: unsupported::name(thread.call),
        since_ns: thread.call_ns,
        is_blocked: !thread.can_run(now_ns()),
        backtrace: backtrace.into(),
    }
}

/// If the thread was woken only for its stack, supplies that and waits again.
pub(super) fn supply_stacks(sys: &mut Sys) {
    while locked(&STACKS).is_some() {
        let stack = describe(sys.thread(), Backtrace::force_capture());
        locked(&STACKS).get_or_insert_default().push(stack);
        hand_over(sys, HARNESS);
    }
}

/// Ends the run with the stack of a thread that spins.
pub(super) fn sampled(thread: ThreadId) -> ! {
    raw::forwarding(|| {
        // The harness may have been interrupted while it held the kernel's lock.
        let host = (thread != HARNESS).then(|| enter(thread).host());
        end(Err(Escape {
            reason: String::new(),
            host,
            backtrace: Some(Backtrace::force_capture()),
        }))
    })
}
