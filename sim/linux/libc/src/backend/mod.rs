//! The in-process backend of the simulated kernel. A program has one world, so its state is in statics.
//!
//! | module | purpose |
//! |---|---|
//! | `dispatch` | passes each system call to the kernel, and serves the kernel in return |
//! | `scheduler`, `threads` | real threads that take turns, and the time |
//! | `panic`, `inspect` | panics and crashes, and the stacks of threads |
//! | `signal`, `shared_statics` | signal handlers, and their limits while processes share statics |
//! | `wakeups` | detects work that crosses nodes through memory |
//! | `traced` | processes with their own memory |
//! | `busy` | tells the supervisor which thread runs |
//! | `output` | the log and the observer |

pub(crate) mod busy;
mod dispatch;
pub(crate) mod inspect;
pub(crate) mod output;
pub(crate) mod panic;
pub(crate) mod scheduler;
mod shared_statics;
pub(crate) mod signal;
pub(crate) mod threads;
#[cfg_attr(not(target_arch = "x86_64"), path = "traced/unsupported.rs")]
pub(crate) mod traced;
pub(crate) mod wakeups;

use std::backtrace::Backtrace;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, mpsc};

use mettle_kernel::process::{FIRST_ID, ProcessId, ThreadId};
use mettle_kernel::{Kernel, KernelLock, Sys};
use mettle_world::clock::{Clocks, Now};
use mettle_world::disk::DiskHandle;
use mettle_world::host::Host;
use mettle_world::net::NetHandle;

use crate::config::Config;
use crate::outcome::Escape;
use crate::raw::{self, Baton, Handlers, PanicHandlers};
pub(crate) use scheduler::now_ns;

/// The thread that runs the harness's tasks.
const HARNESS: ThreadId = 0;

static KERNEL: OnceLock<Arc<KernelLock>> = OnceLock::new();
/// Receives the result of the run. The first one counts.
static END: OnceLock<mpsc::Sender<Message>> = OnceLock::new();

/// The supervisor waits for it while the process is a snapshot.
pub(crate) static SUPERVISOR_BATON: Baton = Baton::new();

/// What the run tells its supervisor.
pub(crate) enum Message {
    Ended(Result<(), Escape>),
    /// Wait for [`SUPERVISOR_BATON`], and then begin to count the time again.
    #[cfg_attr(not(target_arch = "x86_64"), allow(dead_code, reason = "no simulation is copied"))]
    Park,
}

/// The real paths that every process may read.
static READABLE: OnceLock<Vec<PathBuf>> = OnceLock::new();
/// The computations before which a thread of a command sleeps.
pub(crate) static DELAYS: Mutex<Vec<[u64; 2]>> = Mutex::new(Vec::new());
pub(crate) static FILE_POLICY: OnceLock<&dyn mettle_kernel::FilePolicy> = OnceLock::new();
pub(crate) static LOOPS: Mutex<Option<Vec<[u64; 2]>>> = Mutex::new(None);

pub(crate) const HANDLERS: Handlers = Handlers {
    call: dispatch::call,
    create: |thread, start| threads::create(&mut enter(thread), start),
    join: |thread, handle| threads::join(&mut enter(thread), handle),
    resolve: mettle_kernel::resolve,
    started: |thread| threads::start(&mut enter(thread)),
    id_of: |handle| threads::with_handle(handle).map(|id| FIRST_ID + id),
    panics: PanicHandlers { may_unwind: panic::may_unwind, panicked: panic::panicked },
    crashed: panic::crashed,
    sampled: inspect::sampled,
};

/// Creates the kernel, and returns the receiver of the run's result. Returns `None` if the process already has one.
pub(crate) fn create(config: Config) -> Option<mpsc::Receiver<Message>> {
    let Config { streams, net, disk, trace, readable } = config;
    let (end, ended) = mpsc::channel();
    END.set(end).ok()?;
    let now = Now::new(now_ns);
    let net = NetHandle::new(streams, net, now.clone(), trace.clone());
    let disk = DiskHandle::new(streams, disk, now.clone(), trace.clone()).for_linux();
    KERNEL
        .set(KernelLock::new(streams, net, disk, Clocks::new(now, trace.clone()), trace).into())
        .ok()?;
    let mut kernel = lock();
    kernel.share_real_paths(READABLE.get_or_init(|| readable));
    kernel.on_real_machine = |work| raw::forwarding(work);
    threads::add_harness(&mut kernel);
    Some(ended)
}

pub(crate) fn lock() -> MutexGuard<'static, Kernel> {
    KERNEL.get().expect("a world exists").lock()
}

pub(crate) fn enter(thread: ThreadId) -> Sys<'static> {
    KERNEL.get().expect("a world exists").enter(thread, &dispatch::InProcess)
}

/// Locks one of the backend's statics. The guard must be dropped before the thread waits or ends.
pub(crate) fn locked<T>(state: &Mutex<T>) -> MutexGuard<'_, T> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Ends the run. The calling thread keeps the right to run, so no other simulated thread runs again.
pub(crate) fn end(result: Result<(), Escape>) -> ! {
    raw::forwarding(|| tell_supervisor(Message::Ended(result)));
    raw::die()
}

fn tell_supervisor(message: Message) {
    // The receiver is gone only if the run has already ended.
    let _ = END.get().expect("a world exists").send(message);
}

fn end_with_escape(sys: &mut Sys, reason: String) -> ! {
    panic::finish_fatal_panic(sys);
    let host = Some(sys.host());
    sys.unlocked(|| end(Err(Escape { reason, host, backtrace: Some(Backtrace::force_capture()) })))
}

/// Fails if ending the process on `host`, or the whole run, would hide something that the verdict depends on.
pub(crate) fn check_before_end(host: Option<Host>) -> Result<(), Escape> {
    let kernel = lock();
    shared_statics::check_lost_signals(&kernel, host)?;
    panic::check_blocked_hooks(&kernel, host)
}

/// Fails if one of these processes is able to run, on `host` if that is given.
fn escape_if_any(
    kernel: &Kernel,
    processes: impl Iterator<Item = ProcessId>,
    host: Option<Host>,
    reason: &str,
) -> Result<(), Escape> {
    let active =
        processes.map(|id| &kernel.processes[id]).filter(|it| it.is_running && !it.is_paused);
    match active.map(|it| it.socket_owner.host).find(|it| host.is_none_or(|host| host == *it)) {
        None => Ok(()),
        host => Err(Escape { host, ..Escape::new(reason) }),
    }
}
