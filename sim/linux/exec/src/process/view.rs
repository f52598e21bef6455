//! Shows the processes of a host to a debugger, and tells it when they run and end. None of this changes the run.

use std::collections::BTreeMap;
use std::io;
use std::sync::OnceLock;

use mettle_kernel::process::ProcessId;
use mettle_kernel::{ExitStatus, unsupported};
use mettle_ptrace::{Debugger, Snapshot, ThreadId, Traps};
use mettle_world::host::Host;

use super::{Process, Running};

/// A process has only one run, so one watcher sees all its hosts.
static WATCHER: OnceLock<&dyn Watcher> = OnceLock::new();

/// Follows all traced processes. It is called on their thread, while the kernel is unlocked.
pub trait Watcher: Sync {
    /// Is called before a thread of `host` continues.
    fn before_run(&self, host: &Process);

    /// Is called while one of its processes is still intact.
    fn before_end(&self, host: &Process, process: ProcessId, ending: Ending);
}

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// By itself, or by a signal.
    Exit(ExitStatus),
    /// It runs another program.
    Replaced,
    /// With its host, or with the run.
    Killed,
}

/// Sets the watcher. Only the first call has an effect, and it allocates nothing.
pub fn watch(watcher: &'static dyn Watcher) {
    WATCHER.get_or_init(|| watcher);
}

pub(super) fn watcher() -> Option<&'static dyn Watcher> {
    WATCHER.get().copied()
}

/// What the simulated kernel knows about a thread.
#[derive(Clone, Debug)]
pub struct ThreadView {
    /// Its key in a [`Snapshot`].
    pub id: ThreadId,
    /// The id that the program sees.
    pub tid: usize,
    pub name: String,
    /// The system call in which it is blocked, and since when (ns).
    pub blocked_in: Option<(&'static str, u64)>,
    /// Whether it was the last of its host to run.
    pub is_latest: bool,
}

/// What the simulated kernel knows about a process.
#[derive(Clone, Debug)]
pub struct ProcessView {
    pub id: ProcessId,
    /// The id that the programs of its host see.
    pub pid: usize,
    pub name: String,
    pub command_line: String,
    /// Whether its host ends with it.
    pub is_first: bool,
    pub cpu_ns: u64,
    pub threads: Vec<ThreadView>,
}

impl Process {
    pub fn host(&self) -> Host {
        self.owner.host
    }

    /// Returns the simulated time (ns).
    pub fn now_ns(&self) -> u64 {
        self.kernel.lock().clocks.now_ns()
    }

    /// Returns the host's processes, oldest first.
    pub fn views(&self) -> Vec<ProcessView> {
        let kernel = self.kernel.lock();
        let now_ns = kernel.clocks.now_ns();
        let mut views = BTreeMap::new();
        for (id, running) in &self.threads {
            let Some(thread) = kernel.threads.get(id) else { continue };
            let process = &kernel.processes[running.process];
            let view = views.entry(running.process).or_insert_with(|| ProcessView {
                id: running.process,
                pid: process.pid(),
                name: process.name().to_owned(),
                command_line: process.command_line(),
                is_first: running.process == self.id,
                cpu_ns: 0,
                threads: Vec::new(),
            });
            view.cpu_ns += thread.cpu_ns;
            view.threads.push(ThreadView {
                id: running.registers,
                tid: thread.tid,
                name: thread.name.clone(),
                blocked_in: (!thread.can_run(now_ns))
                    .then(|| (unsupported::name(thread.call), thread.call_ns)),
                is_latest: *id == self.latest,
            });
        }
        views.into_values().collect()
    }

    /// Returns the registers and the memory of one of the host's processes.
    pub fn snapshot(&self, process: ProcessId) -> io::Result<Snapshot> {
        self.thread_of(process)?.space.0.borrow().snapshot().map_err(io::Error::other)
    }

    /// Makes one of the host's processes stop for a debugger.
    pub fn attach(
        &self,
        process: ProcessId,
        debugger: Box<dyn Debugger>,
        traps: Traps,
    ) -> io::Result<()> {
        let mut guest = self.thread_of(process)?.space.0.borrow_mut();
        guest.attach(debugger, traps).map_err(io::Error::other)
    }

    fn thread_of(&self, process: ProcessId) -> io::Result<&Running> {
        let thread = self.threads.values().find(|thread| thread.process == process);
        thread.ok_or_else(|| io::Error::other("the process has ended"))
    }

    pub(super) fn announce_end(&self, process: ProcessId, ending: Ending) {
        if let Some(watcher) = watcher() {
            watcher.before_end(self, process, ending);
        }
    }

    /// Announces the end of the first process, and of those that end with it.
    pub(super) fn announce_all_ends(&self, ending: Ending) {
        let Some(watcher) = watcher() else { return };
        let processes: std::collections::BTreeSet<_> =
            self.threads.values().map(|thread| thread.process).collect();
        for process in processes {
            watcher.before_end(
                self,
                process,
                if process == self.id { ending } else { Ending::Killed },
            );
        }
    }
}
