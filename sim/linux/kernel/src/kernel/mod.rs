//! The simulated kernel: its state, and the handle through which a thread uses it.
//!
//! | module | purpose |
//! |---|---|
//! | `guest` | what a backend provides |
//! | `scheduler`, `wakeup`, `empty_polls` | waits, and the choice of the next thread |
//! | `process`, `family`, `pidfd` | threads and processes, and the parents, children and groups of a host |
//! | `futex`, `semaphore`, `shared_memory`, `segment` | locks, and the memory that processes share |
//! | `signal`, `signalfd`, `alarm` | signals, and the descriptors and timers for them |
//! | `dispatch`, `unsupported` | route each system call, and reject the others |
//! | `attributes`, `credentials`, `capabilities` | limits, names, priorities, affinities and users |
//! | `machine`, `time` | what a process can learn about its machine: ids, entropy and clocks |
//! | `descriptor`, `control`, `io`, `poll`, `epoll` | descriptors, the calls that work on all of them, and readiness |
//! | `predict` | the results of calls that a thread has yet to make |
//! | `fs`, `aio` | the file system, and asynchronous I/O on it |
//! | `net` | sockets |
//! | `pipe`, `eventfd`, `timerfd` | the other objects that a thread can wait for |

mod aio;
mod alarm;
mod attributes;
mod capabilities;
mod control;
mod credentials;
pub mod descriptor;
mod dispatch;
mod empty_polls;
mod epoll;
mod eventfd;
mod family;
mod fs;
mod futex;
pub(crate) mod guest;
pub mod holds;
mod io;
mod machine;
mod net;
mod pidfd;
mod pipe;
mod poll;
pub(crate) mod predict;
pub mod process;
pub mod scheduler;
mod segment;
mod semaphore;
mod shared_memory;
mod sigio;
pub mod signal;
mod signalfd;
mod time;
mod timerfd;
pub mod unsupported;
mod wakeup;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use mettle_world::clock::Clocks;
use mettle_world::disk::DiskHandle;
use mettle_world::host::Host;
use mettle_world::net::NetHandle;
use mettle_world::stream::{Streams, TimeKeyedRng};
use mettle_world::trace::Trace;

use crate::outcome::{Event, Totals};
use descriptor::{Descriptor, Object, ObjectId};
pub use fs::{DATA_DIR, ETC_DIR, Executable, InitialFile, Prepared, Root};
use guest::Guest;
pub use machine::CPUS;
pub use net::resolve;
use process::{Process, ProcessId, Thread, ThreadId};

thread_local! {
    /// The time of the kernel that this thread has locked (ns).
    static NOW_NS: Cell<u64> = const { Cell::new(0) };
}

/// The kernel of all hosts in a world.
pub struct Kernel {
    pub streams: Streams,
    pub net: NetHandle,
    pub disk: DiskHandle,
    pub clocks: Clocks,
    pub trace: Trace,
    pub totals: Totals,
    pub holds: holds::Holds,
    pub processes: Vec<Process>,
    /// The threads that have not ended.
    pub threads: BTreeMap<ThreadId, Thread>,
    /// Runs work that makes real system calls, when a disk calls back from a thread that may be simulated.
    pub on_real_machine: fn(&mut dyn FnMut()),
    /// What is added to every wall clock, for a run that starts on another date (ns).
    pub date_offset_ns: i64,
    /// Whether a signal was ever sent, or masked for a call. Until then, no call looks for one.
    uses_signals: bool,
    mounts: fs::Mounts,
    /// The read-only files in memory that isolated processes have mapped or executed, with their real copies.
    mapped_copies: Vec<(bytes::Bytes, Arc<std::fs::File>)>,
    /// Schedules the processes that are not isolated.
    schedule: TimeKeyedRng,
    /// A buffer for drawing a thread.
    runnable: Vec<ThreadId>,
    wakeups: wakeup::Queue,
    machines: BTreeMap<Host, machine::Machine>,
    /// The latest number of an address space, or of memory that several may share.
    last_memory: u64,
    /// Those of all processes that are not isolated. A number is not used twice, so a stale one in a static is detected.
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
    /// The objects of `signalfd`.
    signal_readers: BTreeSet<ObjectId>,
    /// The pipes, by the id of their first end.
    pipes: BTreeMap<ObjectId, pipe::Pipe>,
    ports: net::Ports,
    segmenter: net::Segmenter,
}

/// Returns the simulated time (ns).
fn now_ns() -> u64 {
    NOW_NS.get()
}

impl Kernel {
    /// Reads the time from the clocks. A backend that advances it while it holds the lock must call this.
    pub fn read_time(&self) {
        NOW_NS.set(self.clocks.now_ns());
    }

    /// Lets all processes read these real paths, and gives those that are not isolated the real `$TMPDIR`'s path.
    pub fn share_real_paths(&mut self, readable: &[PathBuf]) {
        self.mounts.share_real_paths(readable);
    }
}

/// A kernel behind its lock.
pub struct KernelLock(Mutex<Kernel>);

impl KernelLock {
    /// Creates a kernel without processes. The disks must be [for Linux](DiskHandle::for_linux).
    pub fn new(
        streams: Streams,
        net: NetHandle,
        disk: DiskHandle,
        clocks: Clocks,
        trace: Trace,
    ) -> KernelLock {
        net.with(|net, _| net.behave_as_linux());
        let mut kernel = Kernel {
            streams,
            net,
            disk,
            clocks,
            trace,
            totals: Totals::default(),
            holds: holds::Holds::default(),
            processes: Vec::new(),
            threads: BTreeMap::new(),
            on_real_machine: |work| work(),
            date_offset_ns: 0,
            uses_signals: false,
            mounts: fs::Mounts::default(),
            mapped_copies: Vec::new(),
            schedule: streams.dice("schedule", 0, 0),
            runnable: Vec::new(),
            wakeups: wakeup::Queue::default(),
            machines: BTreeMap::new(),
            last_memory: 0,
            descriptors: BTreeMap::new(),
            objects: BTreeMap::new(),
            last_descriptor: descriptor::FIRST - 1,
            last_object: 0,
            alarms: BTreeSet::new(),
            timers: BTreeSet::new(),
            signal_readers: BTreeSet::new(),
            pipes: BTreeMap::new(),
            ports: net::Ports::default(),
            segmenter: net::Segmenter::new(streams),
            reuses_descriptors: false,
        };
        kernel.add_standard_streams();
        KernelLock(Mutex::new(kernel))
    }

    pub fn lock(&self) -> MutexGuard<'_, Kernel> {
        let kernel = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kernel.read_time();
        kernel
    }

    /// Locks the kernel for thread `me`.
    pub fn enter<'a>(&'a self, me: ThreadId, guest: &'a dyn Guest) -> Sys<'a> {
        let kernel = self.lock();
        let process = kernel.threads[&me].process;
        Sys { lock: self, kernel: Some(kernel), guest, me, process, is_free: false }
    }
}

/// Why a system call has no result.
pub enum Failure {
    Errno(i32),
    /// A signal has interrupted the call. It is repeated if the handler has SA_RESTART, and otherwise gives EINTR.
    Restart,
    /// The call cannot be simulated. The text says why.
    Escape(String),
}

pub type Outcome<T = usize> = Result<T, Failure>;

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

pub fn errno<T>(errno: i32) -> Outcome<T> {
    Err(Failure::Errno(errno))
}

pub fn escape<T>(reason: impl Into<String>) -> Outcome<T> {
    Err(Failure::Escape(reason.into()))
}

/// The kernel, as held by the one thread that runs. The thread releases the lock while it waits.
pub struct Sys<'a> {
    lock: &'a KernelLock,
    kernel: Option<MutexGuard<'a, Kernel>>,
    guest: &'a dyn Guest,
    pub me: ThreadId,
    process: ProcessId,
    /// Whether the latest call should preempt nothing.
    pub is_free: bool,
}

impl Sys<'_> {
    /// Releases the lock during `work`.
    pub fn unlocked<T>(&mut self, work: impl FnOnce() -> T) -> T {
        self.kernel = None;
        let result = work();
        self.kernel = Some(self.lock.lock());
        result
    }

    pub fn thread(&mut self) -> &mut Thread {
        let me = self.me;
        self.threads.get_mut(&me).expect("a running thread has not ended")
    }

    pub fn process_id(&self) -> ProcessId {
        self.process
    }

    pub fn process(&self) -> &Process {
        &self.processes[self.process_id()]
    }

    pub fn process_mut(&mut self) -> &mut Process {
        let id = self.process_id();
        &mut self.processes[id]
    }

    pub fn host(&self) -> Host {
        self.process().socket_owner.host
    }

    fn machine(&mut self) -> &mut machine::Machine {
        let process = self.process;
        self.machine_of(process)
    }

    fn is_isolated(&self) -> bool {
        self.process().isolation.is_some()
    }

    fn tell(&mut self, event: Event) {
        self.guest.report(self, event);
    }
}

impl Deref for Sys<'_> {
    type Target = Kernel;

    fn deref(&self) -> &Kernel {
        self.kernel.as_ref().expect("a running thread holds the lock")
    }
}

impl DerefMut for Sys<'_> {
    fn deref_mut(&mut self) -> &mut Kernel {
        self.kernel.as_mut().expect("a running thread holds the lock")
    }
}
