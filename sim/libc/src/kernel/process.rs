//! The start and the end of simulated threads and processes.

use std::collections::BTreeMap;
use std::ffi::c_long;
use std::sync::{Mutex, MutexGuard, PoisonError};

use mettle_world::host::{self, ClientNumber, Host};
use mettle_world::stream::Stream;
use mettle_world::trace::Kind;

use super::attributes::{ProcessAttributes, ThreadAttributes};
use super::fs::ProcessFiles;
use super::panic::Panic;
use super::scheduler::{Deadline, Wait};
use super::signal::{ProcessSignals, ThreadSignals};
use super::{HARNESS, Kernel, Sys, now_ns, wake_harness};
use crate::outcome::{Escape, Exit, ExitStatus};
use crate::raw::{self, Baton, Start};

pub(super) type ThreadId = usize;
pub(super) type ProcessId = usize;

/// Maximum number of threads at a time, over all processes.
pub(super) const THREADS_MAX: usize = 4096;
/// The first process id and thread id. Real ones are lower, and glibc passes those to some calls.
pub(super) const FIRST_ID: usize = 1 << 22;
/// The part of glibc's thread descriptor that contains the thread's id, in bytes.
const DESCRIPTOR_BYTES: usize = 1024;

/// Returns how each host's latest process ended. It has its own lock, because the observer reads it.
pub(crate) fn exit_statuses() -> MutexGuard<'static, BTreeMap<Host, ExitStatus>> {
    static STATUSES: Mutex<BTreeMap<Host, ExitStatus>> = Mutex::new(BTreeMap::new());
    STATUSES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// One incarnation of the program on a host.
pub(super) struct Process {
    pub(super) socket_owner: host::Process,
    /// Its incarnation on the host's disk. A client has no disk.
    pub(super) disk_incarnation: u64,
    pub(super) is_running: bool,
    pub(super) is_paused: bool,
    /// The number of its syncs that are under way.
    pub(super) syncing: u32,
    pub(super) started_ns: u64,
    pub(super) signals: ProcessSignals,
    pub(super) attributes: ProcessAttributes,
    pub(super) files: ProcessFiles,
    /// Lower descriptors were opened before it started.
    pub(super) first_descriptor: i32,
    /// The descriptors that it uses in place of shared ones, and for numbers that it chose; -1 for one that it has closed.
    pub(super) aliases: BTreeMap<i32, i32>,
    /// The CPU time of its threads that have ended (ns).
    pub(super) ended_cpu_ns: u64,
    main_thread: ThreadId,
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
    /// The calls that took no time, since its last other system call.
    pub(super) free_calls: u32,
    pub(super) cpu_ns: u64,
    pub(super) name: String,
    /// Its latest system call, and when it made that (ns).
    pub(super) call: c_long,
    pub(super) call_ns: u64,
    pub(super) has_started: bool,
    pub(super) signals: ThreadSignals,
    pub(super) attributes: ThreadAttributes,
    pub(super) panic: Option<Panic>,
    pub(super) real_id: usize,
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
            started_ns: now_ns(),
            signals: ProcessSignals::default(),
            attributes: ProcessAttributes::default(),
            files: ProcessFiles::default(),
            first_descriptor: self.last_descriptor + 1,
            aliases: BTreeMap::new(),
            ended_cpu_ns: 0,
            main_thread: self.totals.threads as ThreadId,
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
            free_calls: 0,
            cpu_ns: 0,
            name: String::new(),
            call: libc::SYS_clone,
            call_ns: now_ns(),
            has_started: false,
            signals: ThreadSignals::default(),
            attributes: ThreadAttributes::default(),
            panic: None,
            real_id: 0,
            handle: 0,
        };
        self.threads.insert(id, thread);
        id
    }

    /// Powers on `host` and creates a process on it. The harness's next thread becomes its main thread.
    pub(crate) fn boot(&mut self, host: Host) {
        assert!(self.running_on(host).is_none(), "{host} already runs a process");
        exit_statuses().remove(&host);
        let disk_incarnation = host.member().map_or(0, |member| self.disk.boot(member));
        self.starting = Some(self.add_process(self.net.boot(host), disk_incarnation));
    }

    pub(crate) fn running_on(&self, host: Host) -> Option<ProcessId> {
        self.processes.iter().rposition(|it| it.is_running && it.socket_owner.host == host)
    }

    pub(super) fn thread_with(&self, handle: libc::pthread_t) -> Option<ThreadId> {
        self.threads.iter().find(|(_, thread)| thread.handle == handle).map(|(id, _)| *id)
    }

    pub(crate) fn set_paused(&mut self, host: Host, is_paused: bool) {
        if let Some(process) = self.running_on(host) {
            self.processes[process].is_paused = is_paused;
        }
    }

    /// Fails if ending the process on `host`, or the whole run, would hide something that the verdict depends on.
    pub(crate) fn check_before_end(&self, host: Option<Host>) -> Result<(), Escape> {
        self.check_lost_signals(host)?;
        self.check_blocked_hooks(host)
    }

    /// Fails if one of these processes is able to run, on `host` if that is given.
    pub(super) fn escape_if_any(
        &self,
        processes: impl Iterator<Item = ProcessId>,
        host: Option<Host>,
        reason: &str,
    ) -> Result<(), Escape> {
        let active =
            processes.map(|id| &self.processes[id]).filter(|it| it.is_running && !it.is_paused);
        match active.map(|it| it.socket_owner.host).find(|it| host.is_none_or(|host| host == *it)) {
            None => Ok(()),
            host => Err(Escape { host, ..Escape::new(reason) }),
        }
    }

    /// Kills the process on `host`, whose kernel then closes its sockets.
    pub(crate) fn kill(&mut self, host: Host) {
        // Only a reset can lose the tail of a stream.
        let resets = self.net.config().tail_lost_ppm > 0;
        self.stop(host, resets);
    }

    fn stop(&mut self, host: Host, resets: bool) {
        if self.running_on(host).is_some() {
            self.settle();
            host.member().into_iter().for_each(|member| self.disk.kill(member));
            if resets {
                self.net.kill(host);
                self.end_process(host);
            } else {
                self.end_process(host);
                self.net.kill(host);
            }
        }
    }

    /// Ends the threads and descriptors of the process on `host`. The caller has cut it off from its disk.
    pub(crate) fn end_process(&mut self, host: Host) {
        let Some(process) = self.running_on(host) else { return };
        self.processes[process].is_running = false;
        for (_, thread) in self.threads.extract_if(.., |_, thread| thread.process == process) {
            thread.baton.kill();
        }
        self.close_all(process);
        self.release_files(process);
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
        (thread.handle, thread.real_id) = start(id, thread.baton)?;
        let creator = self.thread();
        thread.name.clone_from(&creator.name);
        (thread.signals.mask, thread.attributes) = (creator.signals.mask, creator.attributes);
        self.threads.insert(id, thread);
        Ok(())
    }

    pub(super) fn start_thread(&mut self) {
        raw::set_running();
        self.thread().has_started = true;
        self.resume();
    }

    pub(super) fn pid(&self) -> usize {
        FIRST_ID + self.process().main_thread
    }

    pub(super) fn join(&mut self, handle: libc::pthread_t) {
        // libc rejects a thread that joins itself.
        while let Some(id) = self.thread_with(handle).filter(|id| *id != self.me) {
            self.begin_call(libc::SYS_futex);
            if self.wait_or_interrupt(Wait::Join(id), Deadline::Never).is_err() {
                self.deliver_signals();
            }
        }
    }

    /// Ends the calling thread. libc has already run its destructors.
    pub(super) fn exit_thread(&mut self, code: i32) -> ! {
        self.finish_panic();
        let (me, process) = (self.me, self.process_id());
        if !self.threads.iter().any(|(id, it)| *id != me && it.process == process) {
            self.exit(code);
        }
        let Thread { cpu_ns, handle, .. } = *self.thread();
        self.processes[process].ended_cpu_ns += cpu_ns;
        self.threads.remove(&me);
        self.wake_all(Wait::Join(me));
        // `pthread_timedjoin_np` waits for the real kernel to clear the id.
        for thread in self.threads.values_mut() {
            if matches!(thread.wait, Wait::Futex(at, _) if at.wrapping_sub(handle as usize) < DESCRIPTOR_BYTES)
            {
                thread.wait = Wait::Nothing;
            }
        }
        self.leave()
    }

    pub(super) fn exit(&mut self, code: i32) -> ! {
        let code = code & 0xff;
        self.exit_process(format!("exited with code {code}"), ExitStatus::Code(code))
    }

    /// Ends the calling thread's process at its own request.
    pub(crate) fn exit_process(&mut self, reason: String, status: ExitStatus) -> ! {
        self.finish_panic();
        self.check_stale_signal();
        self.remove_process(Exit::Ended(reason), status)
    }

    /// Ends the calling thread's process, and reports that to the observer.
    pub(super) fn remove_process(&mut self, exit: Exit, status: ExitStatus) -> ! {
        if self.me == HARNESS {
            self.end_with_escape("the harness exited or aborted".to_owned());
        }
        let host = self.host();
        exit_statuses().insert(host, status);
        self.trace.record(now_ns(), host.member(), Kind::Process, format_args!("exit {host}"));
        if let Some(observer) = &mut self.observer {
            observer(host, Err(exit));
        }
        self.stop(host, false);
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
