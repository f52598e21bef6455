//! Detects a thread that hands work to another node, through a pool or a channel in shared memory.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use mettle_kernel::process::ThreadId;
use mettle_kernel::scheduler::Wait;
use mettle_kernel::{Call, Outcome, Sys};

use super::{locked, output};

pub(crate) static ARE_ALLOWED: AtomicBool = AtomicBool::new(false);
/// For each thread of a node that waits on a futex, the address and the value that it has seen there.
static WAITERS: Mutex<BTreeMap<ThreadId, (usize, i32)>> = Mutex::new(BTreeMap::new());

pub(super) fn forget(thread: ThreadId) {
    locked(&WAITERS).remove(&thread);
}

/// Serves `futex`, and logs a warning for the first call that could wake a thread of another node.
pub(super) fn futex(sys: &mut Sys, call: Call) -> Outcome {
    let [address, operation, value, ..] = call.args;
    if sys.host().member().is_none()
        || ARE_ALLOWED.load(Ordering::Relaxed)
        || sys.totals.has_shared_wakeup
    {
        return sys.serve(call);
    }
    if let libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET = operation.int() & libc::FUTEX_CMD_MASK {
        locked(&WAITERS).insert(sys.me, (address.size(), value.int()));
        let outcome = sys.serve(call);
        forget(sys.me);
        return outcome;
    }
    for (id, (_, seen)) in locked(&WAITERS).iter().filter(|(_, (at, _))| *at == address.size()) {
        let thread = &sys.threads[id];
        if thread.process == sys.process_id() || !matches!(thread.wait, Wait::Futex(..)) {
            continue;
        }
        // Even tokio initializes its statics under a lock. A release clears a word that has a bit for its waiters.
        if !(address.read::<i32>()? == 0 && *seen > 1) {
            let warning = format!(
                "WARN: this node wakes the thread {:?} of {}, because they share a thread pool or a channel\n",
                thread.name, sys.processes[thread.process].socket_owner.host
            );
            output::log(sys.host(), warning);
            sys.totals.has_shared_wakeup = true;
            break;
        }
    }
    sys.serve(call)
}
