//! The start and the end of simulated threads and processes.

use mettle_world::host::{self, ClientNumber, Host};
use mettle_world::stream::Stream;
use mettle_world::trace::Kind;

use super::scheduler::{Deadline, Wait};
use super::{HARNESS, Kernel, Sys, now_ns, wake_harness};
use crate::outcome::Exit;
use crate::raw::{self, Baton, Start};

pub(super) type ThreadId = usize;
pub(super) type ProcessId = usize;

/// Maximum number of threads at a time, over all processes.
const THREADS_MAX: usize = 4096;

/// One incarnation of the program on a host.
pub(super) struct Process {
    pub(super) socket_owner: host::Process,
    /// Its incarnation on the host's disk. A client has no disk.
    pub(super) disk_incarnation: u64,
    pub(super) is_running: bool,
    pub(super) is_paused: bool,
    /// The number of its syncs that are under way.
    pub(super) syncing: u32,
    threads_started: u64,
}

pub(super) struct Thread {
    pub(super) process: ProcessId,
    pub(super) wait: Wait,
    pub(super) deadline: Deadline,
    /// The deadline in simulated time (ns).
    pub(super) due_ns: u64,
    pub(super) baton: &'static Baton,
    pub(super) entropy: Stream,
    /// Clock reads since its last other system call.
    pub(super) clock_reads: u32,
    handle: libc::pthread_t,
}

impl Thread {
    pub(super) fn can_run(&self, now_ns: u64) -> bool {
        self.wait == Wait::Nothing || self.due_ns <= now_ns
    }
}

impl Kernel {
    pub(super) fn add_harness(&mut self) {
        let host = Host::Client(ClientNumber::OPERATOR);
        let process = self.add_process(host::Process { host, incarnation: 0 }, 0);
        assert_eq!(self.add_thread(process), HARNESS);
    }

    fn add_process(&mut self, socket_owner: host::Process, disk_incarnation: u64) -> ProcessId {
        let (is_running, is_paused) = (true, false);
        let process = Process {
            socket_owner,
            disk_incarnation,
            is_running,
            is_paused,
            syncing: 0,
            threads_started: 0,
        };
        self.processes.push(process);
        self.processes.len() - 1
    }

    fn add_thread(&mut self, process: ProcessId) -> ThreadId {
        let id = self.totals.threads as ThreadId;
        self.totals.threads += 1;
        let Process { socket_owner, threads_started, .. } = &mut self.processes[process];
        *threads_started += 1;
        let ordinal = socket_owner.incarnation << 32 | *threads_started;
        let thread = Thread {
            process,
            wait: Wait::Nothing,
            deadline: Deadline::Never,
            due_ns: u64::MAX,
            baton: Box::leak(Box::default()),
            entropy: self.streams.at(now_ns()).open("entropy", socket_owner.host.number(), ordinal),
            clock_reads: 0,
            handle: 0,
        };
        self.threads.insert(id, thread);
        id
    }

    /// Powers on `host` and creates a process on it. The harness's next thread becomes its main thread.
    pub(crate) fn boot(&mut self, host: Host) {
        assert!(self.running_on(host).is_none(), "{host} already runs a process");
        let disk_incarnation = host.member().map_or(0, |member| self.disk.boot(member));
        self.starting = Some(self.add_process(self.net.boot(host), disk_incarnation));
    }

    pub(crate) fn running_on(&self, host: Host) -> Option<ProcessId> {
        self.processes.iter().rposition(|it| it.is_running && it.socket_owner.host == host)
    }

    pub(crate) fn set_paused(&mut self, host: Host, is_paused: bool) {
        if let Some(process) = self.running_on(host) {
            self.processes[process].is_paused = is_paused;
        }
    }

    /// Kills the process on `host`, whose kernel then resets its connections.
    pub(crate) fn kill(&mut self, host: Host) {
        if self.running_on(host).is_some() {
            host.member().into_iter().for_each(|member| self.disk.kill(member));
            self.net.kill(host);
            self.end_process(host);
        }
    }

    /// Ends the threads and descriptors of the process on `host`. The caller has cut it off from network and disk.
    pub(crate) fn end_process(&mut self, host: Host) {
        let Some(process) = self.running_on(host) else { return };
        self.processes[process].is_running = false;
        for (_, thread) in self.threads.extract_if(.., |_, thread| thread.process == process) {
            thread.baton.kill();
        }
        self.close_all(process);
        self.mirrors.retain(|(owner, _), _| *owner != process);
    }
}

impl Sys {
    pub(super) fn create_thread(&mut self, start: &mut Start<'_>) -> Result<(), i32> {
        if self.threads.len() >= THREADS_MAX {
            return Err(libc::EAGAIN);
        }
        let process = self.starting.take().unwrap_or(self.process_id());
        let id = self.add_thread(process);
        let mut thread = self.threads.remove(&id).expect("the thread was just added");
        thread.handle = start(id, thread.baton)?;
        self.threads.insert(id, thread);
        Ok(())
    }

    pub(super) fn join(&mut self, handle: libc::pthread_t) {
        while let Some((id, _)) = self.threads.iter().find(|(_, thread)| thread.handle == handle) {
            self.wait(Wait::Join(*id), Deadline::Never);
        }
    }

    /// Ends the calling thread. libc has already run its destructors.
    pub(super) fn exit_thread(&mut self) -> ! {
        let me = self.me;
        self.threads.remove(&me);
        self.wake_all(Wait::Join(me));
        self.leave()
    }

    pub(super) fn exit(&mut self, code: i32) -> ! {
        self.has_exited = true;
        self.exit_process(Exit::Ended(format!("exited with code {code}")))
    }

    /// Waits for a signal, which never comes.
    pub(super) fn pause(&mut self) -> ! {
        // Rust's `process::exit` lets only the first caller through to libc, and pauses all later ones.
        while !self.has_exited {
            self.wait(Wait::Time, Deadline::Never);
        }
        self.exit_process(Exit::Ended("exited".to_owned()))
    }

    /// Ends the calling thread's process.
    pub(crate) fn exit_process(&mut self, exit: Exit) -> ! {
        let host = self.host();
        self.trace.record(now_ns(), host.member(), Kind::Process, format_args!("exit {host}"));
        if let Some(observer) = &mut self.observer {
            observer(host, Err(exit));
        }
        self.kill(host);
        wake_harness();
        self.leave()
    }

    fn leave(&mut self) -> ! {
        self.ending.push(raw::real_thread_id());
        let next = self.choose();
        let baton = self.switch_to(next);
        self.kernel = None;
        baton.pass();
        raw::die()
    }
}
