//! The simulated kernel: its state, and the handle through which a thread uses it.
//!
//! | module | purpose |
//! |---|---|
//! | `scheduler` | decides which thread runs next, and advances time |
//! | `process`, `futex` | the start and end of threads and processes, and their locks |
//! | `panic`, `inspect` | panics and crashes, and the stacks of threads |
//! | `signal`, `shared_statics` | signals, and their limits while processes share statics |
//! | `dispatch`, `unsupported` | route each system call, and reject the others |
//! | `attributes` | limits, names, priorities and affinities |
//! | `machine`, `time` | what a process can learn about its machine: ids, entropy and clocks |
//! | `descriptor`, `io`, `poll`, `epoll` | descriptors, the calls that work on all of them, and readiness |
//! | `fs` | the file system |
//! | `net` | sockets |
//! | `pipe`, `eventfd`, `timerfd` | the other objects that a thread can wait for |

mod attributes;
mod descriptor;
mod dispatch;
mod epoll;
mod eventfd;
mod fs;
mod futex;
mod inspect;
mod io;
mod machine;
mod net;
mod panic;
mod pipe;
mod poll;
mod process;
mod scheduler;
mod shared_statics;
mod signal;
mod time;
mod timerfd;
mod unsupported;

use std::backtrace::Backtrace;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError, mpsc};

use mettle_world::clock::{Clocks, Now};
use mettle_world::disk::{DiskHandle, Profile};
use mettle_world::host::Host;
use mettle_world::net::NetHandle;
use mettle_world::stream::{Streams, TimeKeyedRng};
use mettle_world::trace::Trace;

use crate::config::Config;
use crate::outcome::{Escape, Event, Exit, LogLine, Totals};
use crate::raw::{self, Handlers};
use crate::stack::ThreadStack;
use descriptor::{Descriptor, Object, ObjectId};
pub use fs::DATA_DIR;
pub use machine::CPUS;
pub(crate) use panic::on_panic;
pub(crate) use process::exit_statuses;
use process::{Process, ProcessId, Thread, ThreadId};
pub(crate) use scheduler::wake_harness;

/// The thread that runs the harness's tasks.
const HARNESS: ThreadId = 0;

static KERNEL: OnceLock<Mutex<Kernel>> = OnceLock::new();
/// The simulated time (ns).
static NOW_NS: AtomicU64 = AtomicU64::new(0);
/// Receives the result of the run. The first one counts.
static END: OnceLock<mpsc::Sender<Result<(), Escape>>> = OnceLock::new();

pub(crate) const HANDLERS: Handlers = Handlers {
    call: dispatch::call,
    create: |thread, start| Sys::enter(thread).create_thread(start),
    join: |thread, handle| Sys::enter(thread).join(handle),
    resolve: net::resolve,
    started: |thread| Sys::enter(thread).start_thread(),
    id_of: |handle| lock().thread_with(handle).map(|id| process::FIRST_ID + id),
    may_unwind: panic::may_unwind,
    panicked: panic::panicked,
    crashed: panic::crashed,
    sampled: inspect::sampled,
};

/// Is told of each event and exit at once. It runs inside the kernel, and so must not call the world.
pub(crate) type Observer = Box<dyn FnMut(Host, Result<Event, Exit>) + Send>;

pub(crate) struct Kernel {
    pub(crate) streams: Streams,
    pub(crate) net: NetHandle,
    pub(crate) disk: DiskHandle,
    pub(crate) clocks: Clocks,
    pub(crate) trace: Trace,
    pub(crate) observer: Option<Observer>,
    pub(crate) log: Vec<LogLine>,
    pub(crate) totals: Totals,
    log_bytes: usize,
    pub(crate) unwinds_panics: bool,
    pub(crate) caught_panics: u64,
    /// Whether a signal was ever sent, or masked for a call. Until then, no call looks for one.
    uses_signals: bool,
    shared: shared_statics::SharedStatics,
    /// The stacks so far, while the harness collects them.
    stacks: Option<Vec<ThreadStack>>,
    mounts: fs::Mounts,
    pub(crate) profile: Profile,
    schedule: TimeKeyedRng,
    processes: Vec<Process>,
    /// The threads that have not ended.
    threads: BTreeMap<ThreadId, Thread>,
    /// The process that the harness's next thread belongs to.
    starting: Option<ProcessId>,
    /// The real ids of ended threads that the real kernel may not have removed yet.
    ending: Vec<usize>,
    /// The descriptors of all processes. A number is not used twice, so a stale one in a static is detected.
    descriptors: BTreeMap<i32, Descriptor>,
    objects: BTreeMap<ObjectId, Object>,
    last_descriptor: i32,
    /// Whether numbers are reused after all, because `select` needs them to be low.
    reuses_descriptors: bool,
    last_object: ObjectId,
    /// Objects whose readiness may change at a time (ns), in that order.
    alarms: BTreeSet<(u64, ObjectId)>,
    /// The objects whose alarms depend on a host's clock.
    timers: BTreeSet<ObjectId>,
    ports: net::Ports,
    segmenter: net::Segmenter,
}

/// Returns the simulated time (ns).
pub(crate) fn now_ns() -> u64 {
    NOW_NS.load(Ordering::Relaxed)
}

/// Creates the kernel, and returns the receiver of the run's result. Returns `None` if the process already has one.
pub(crate) fn create(config: Config) -> Option<mpsc::Receiver<Result<(), Escape>>> {
    let Config { streams, net, disk, trace, readable } = config;
    let (end, ended) = mpsc::channel();
    END.set(end).ok()?;
    let now = Now::new(now_ns);
    let mut kernel = Kernel {
        streams,
        net: NetHandle::new(streams, net, now.clone(), trace.clone()),
        disk: DiskHandle::new(streams, disk, now.clone(), trace.clone()).for_linux(),
        clocks: Clocks::new(now, trace.clone()),
        trace,
        observer: None,
        log: Vec::new(),
        totals: Totals::default(),
        log_bytes: 0,
        unwinds_panics: false,
        caught_panics: 0,
        uses_signals: false,
        shared: shared_statics::SharedStatics::default(),
        stacks: None,
        mounts: fs::Mounts::new(&readable),
        profile: Profile::default(),
        schedule: streams.dice("schedule", 0, 0),
        processes: Vec::new(),
        threads: BTreeMap::new(),
        starting: None,
        ending: Vec::new(),
        descriptors: BTreeMap::new(),
        objects: BTreeMap::new(),
        last_descriptor: descriptor::FIRST - 1,
        last_object: 0,
        alarms: BTreeSet::new(),
        timers: BTreeSet::new(),
        ports: net::Ports::default(),
        segmenter: net::Segmenter::new(streams),
        reuses_descriptors: false,
    };
    kernel.net.with(|net, _| net.behave_as_linux());
    kernel.add_harness();
    kernel.add_standard_streams();
    KERNEL.set(Mutex::new(kernel)).ok()?;
    Some(ended)
}

pub(crate) fn lock() -> MutexGuard<'static, Kernel> {
    KERNEL.get().expect("a world exists").lock().unwrap_or_else(PoisonError::into_inner)
}

/// Ends the run. The calling thread keeps the right to run, so no other simulated thread runs again.
pub(crate) fn end(result: Result<(), Escape>) -> ! {
    raw::forwarding(|| {
        // The receiver is gone only if the run has already ended.
        let _ = END.get().expect("a world exists").send(result);
    });
    raw::die()
}

/// Why a system call has no result.
enum Failure {
    Errno(i32),
    /// A signal has interrupted the call. It is repeated if the handler has SA_RESTART, and otherwise gives EINTR.
    Restart,
    /// The call cannot be simulated. The text says why.
    Escape(String),
}

type Outcome<T = usize> = Result<T, Failure>;

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Failure {
        Failure::Errno(error.raw_os_error().unwrap_or_else(|| errno_of(error.kind())))
    }
}

fn errno_of(kind: std::io::ErrorKind) -> i32 {
    use std::io::ErrorKind;
    match kind {
        ErrorKind::NotFound => libc::ENOENT,
        ErrorKind::DirectoryNotEmpty => libc::ENOTEMPTY,
        ErrorKind::AddrInUse => libc::EADDRINUSE,
        ErrorKind::NotConnected => libc::ENOTCONN,
        ErrorKind::ConnectionReset => libc::ECONNRESET,
        ErrorKind::ConnectionAborted => libc::ECONNABORTED,
        ErrorKind::BrokenPipe => libc::EPIPE,
        ErrorKind::TimedOut => libc::ETIMEDOUT,
        ErrorKind::StorageFull => libc::ENOSPC,
        _ => libc::EIO,
    }
}

fn errno<T>(errno: i32) -> Outcome<T> {
    Err(Failure::Errno(errno))
}

fn escape<T>(reason: impl Into<String>) -> Outcome<T> {
    Err(Failure::Escape(reason.into()))
}

/// The kernel, as held by the one thread that runs. The thread releases the lock while it waits.
pub(crate) struct Sys {
    kernel: Option<MutexGuard<'static, Kernel>>,
    me: ThreadId,
    /// Whether the current call takes no time and preempts nothing.
    is_free: bool,
}

impl Sys {
    pub(crate) fn enter(me: ThreadId) -> Sys {
        Sys { kernel: Some(lock()), me, is_free: false }
    }

    fn thread(&mut self) -> &mut Thread {
        let me = self.me;
        self.threads.get_mut(&me).expect("a running thread has not ended")
    }

    fn process_id(&self) -> ProcessId {
        self.threads[&self.me].process
    }

    fn process(&self) -> &Process {
        &self.processes[self.process_id()]
    }

    fn process_mut(&mut self) -> &mut Process {
        let id = self.process_id();
        &mut self.processes[id]
    }

    fn end_with_escape(&mut self, reason: String) -> ! {
        self.finish_fatal_panic();
        let host = Some(self.host());
        self.kernel = None;
        end(Err(Escape { reason, host, backtrace: Some(Backtrace::force_capture()) }))
    }

    pub(crate) fn host(&self) -> Host {
        self.process().socket_owner.host
    }

    fn tell(&mut self, event: Event) {
        let host = self.host();
        if let Some(observer) = &mut self.observer {
            observer(host, Ok(event));
        }
    }
}

impl Deref for Sys {
    type Target = Kernel;

    fn deref(&self) -> &Kernel {
        self.kernel.as_ref().expect("a running thread holds the lock")
    }
}

impl DerefMut for Sys {
    fn deref_mut(&mut self) -> &mut Kernel {
        self.kernel.as_mut().expect("a running thread holds the lock")
    }
}
