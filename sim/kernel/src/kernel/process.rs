//! The start and the end of simulated threads and processes.

use std::collections::BTreeMap;
use std::ffi::c_long;

use mettle_world::host::{self, Host};
use mettle_world::stream::{Stream, TimeKeyedRng};
use mettle_world::trace::Kind;

use super::attributes::{ProcessAttributes, ThreadAttributes};
use super::descriptor::Descriptor;
use super::fs::ProcessFiles;
use super::scheduler::{Deadline, Wait};
use super::signal::{ProcessSignals, ThreadSignals};
use super::wakeup::{IdleTask, Wakeup};
use super::{Kernel, Sys, now_ns};

pub type ThreadId = usize;
pub type ProcessId = usize;

/// Maximum number of threads at a time, over all processes.
pub(super) const THREADS_MAX: usize = 4096;
/// The first process id and thread id. Real ones are lower, and glibc passes those to some calls.
pub const FIRST_ID: usize = 1 << 22;

/// What a process with its own address space has to itself. The others share statics, and so all of these.
pub(super) struct Isolation {
    pub(super) descriptors: BTreeMap<i32, Descriptor>,
    pub(super) schedule: TimeKeyedRng,
    pub(super) task: IdleTask,
}

/// The descriptors that a process will probably use next.
#[derive(Clone, Copy, Default)]
pub(super) struct Recent {
    /// The number and descriptor of its latest epoll wait.
    pub(super) poll: Option<(c_long, i32)>,
    /// Those of its latest events.
    pub(super) ready: [Option<i32>; 3],
}

impl Recent {
    pub(super) fn note_event(&mut self, fd: i32) {
        if !self.ready.contains(&Some(fd)) {
            self.ready.rotate_right(1);
            self.ready[0] = Some(fd);
        }
    }
}

/// One incarnation of the program on a host.
pub struct Process {
    pub socket_owner: host::Process,
    /// Its incarnation on the host's disk. A client has no disk.
    pub(super) disk_incarnation: u64,
    pub is_running: bool,
    pub is_paused: bool,
    /// The number of its syncs that are under way.
    pub(super) syncing: u32,
    pub started_ns: u64,
    pub signals: ProcessSignals,
    pub(super) attributes: ProcessAttributes,
    pub(super) files: ProcessFiles,
    /// Lower descriptors were opened before it started.
    pub first_descriptor: i32,
    /// The descriptors that it uses in place of shared ones, and for numbers that it chose; -1 for one that it has closed.
    pub aliases: BTreeMap<i32, i32>,
    /// The CPU time of its threads that have ended (ns).
    pub(super) ended_cpu_ns: u64,
    /// Is equal for processes that share their memory, and so their futexes and their scheduler.
    pub(super) group: usize,
    pub(super) isolation: Option<Box<Isolation>>,
    pub(super) recent: Recent,
    main_thread: ThreadId,
    threads_started: u64,
}

pub struct Thread {
    pub process: ProcessId,
    /// That of its process.
    pub(super) group: usize,
    pub wait: Wait,
    pub(super) deadline: Deadline,
    /// The deadline in simulated time (ns).
    pub(super) due_ns: u64,
    /// Its short sleeps in a row, if its process is isolated. The backend resets it when the thread does other work.
    pub short_sleeps: u32,
    pub(super) entropy: Stream,
    /// The calls that took no time, since its last other system call.
    pub(super) free_calls: u32,
    pub(super) cpu_ns: u64,
    pub name: String,
    /// Its latest system call, and when it made that (ns).
    pub call: c_long,
    pub call_ns: u64,
    pub signals: ThreadSignals,
    pub(super) attributes: ThreadAttributes,
    /// The id that the real kernel has given to glibc, or 0.
    pub real_id: usize,
}

impl Thread {
    pub fn can_run(&self, now_ns: u64) -> bool {
        self.wait == Wait::Nothing || self.due_ns <= now_ns
    }
}

impl Kernel {
    /// Adds a process that shares the memory of the simulator. Its host is booted.
    pub fn add_process(&mut self, socket_owner: host::Process, disk_incarnation: u64) -> ProcessId {
        let (host, is_running, is_paused) = (socket_owner.host, true, false);
        let power_offs = self.net.with(|net, _| net.power_offs(host));
        if self.power_offs.insert(host, power_offs) != Some(power_offs) {
            self.clear_time_wait(host);
            self.clear_temporary_files(host);
        }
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
            group: 0,
            isolation: None,
            recent: Recent::default(),
            main_thread: self.totals.threads as ThreadId,
            threads_started: 0,
        };
        self.processes.push(process);
        self.processes.len() - 1
    }

    /// Adds a process with its own address space, if `host` is booted. It replaces one of an earlier incarnation.
    pub fn add_isolated_process(&mut self, host: Host) -> Option<ProcessId> {
        let owner = self.net.with(|net, _| net.process_on(host))?;
        if self.running_on(host).is_some_and(|old| self.processes[old].socket_owner == owner) {
            return None;
        }
        self.end_process(host);
        let on_disk = host.member().map(|it| self.disk.with(it, |volume, _| volume.incarnation()));
        let id = self.add_process(owner, on_disk.unwrap_or(0));
        self.processes[id].group = 1 + id;
        self.processes[id].isolation = Some(Box::new(Isolation {
            descriptors: self.standard_streams(),
            schedule: self.streams.dice("schedule", host.number(), 0),
            task: IdleTask::default(),
        }));
        self.processes[id].signals.reset(libc::SIGPIPE);
        if on_disk.is_none() {
            self.processes[id].files = ProcessFiles::in_root();
        }
        self.clocks.wake_on_change(host, self.waker(id, Wakeup::ClockChanged));
        Some(id)
    }

    pub fn add_thread(&mut self, process: ProcessId) -> ThreadId {
        let id = self.totals.threads as ThreadId;
        self.totals.threads += 1;
        let Process { socket_owner, group, threads_started, .. } = &mut self.processes[process];
        *threads_started += 1;
        let ordinal = socket_owner.incarnation << 32 | *threads_started;
        let thread = Thread {
            process,
            group: *group,
            wait: Wait::Nothing,
            deadline: Deadline::Never,
            due_ns: u64::MAX,
            short_sleeps: 0,
            entropy: self.streams.at(now_ns()).open("entropy", socket_owner.host.number(), ordinal),
            free_calls: 0,
            cpu_ns: 0,
            name: String::new(),
            call: libc::SYS_clone,
            call_ns: now_ns(),
            signals: ThreadSignals::default(),
            attributes: ThreadAttributes::default(),
            real_id: 0,
        };
        self.threads.insert(id, thread);
        id
    }

    pub fn running_on(&self, host: Host) -> Option<ProcessId> {
        self.processes.iter().rposition(|it| it.is_running && it.socket_owner.host == host)
    }

    pub fn set_paused(&mut self, host: Host, is_paused: bool) {
        if let Some(process) = self.running_on(host) {
            self.processes[process].is_paused = is_paused;
        }
    }

    /// Kills the process on `host`, whose kernel then closes its sockets.
    pub fn kill(&mut self, host: Host) {
        // Only a reset can lose the tail of a stream.
        let resets = self.net.config().tail_lost_ppm > 0;
        self.stop(host, resets);
    }

    pub fn record_exit(&self, host: Host) {
        self.trace.record(now_ns(), host.member(), Kind::Process, format_args!("exit {host}"));
    }

    /// Ends the process on `host` after it has exited.
    pub fn exit(&mut self, host: Host) {
        self.stop(host, false);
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
    pub fn end_process(&mut self, host: Host) {
        let Some(process) = self.running_on(host) else { return };
        self.processes[process].is_running = false;
        self.threads.retain(|_, thread| thread.process != process);
        self.close_all(process);
        self.release_files(process);
    }
}

impl Sys<'_> {
    /// Adds a thread to `process` that inherits from the caller, unless there are too many.
    pub fn clone_thread(&mut self, process: ProcessId) -> Option<ThreadId> {
        let id = (self.threads.len() < THREADS_MAX).then(|| self.add_thread(process))?;
        let creator = self.thread();
        let inherited = (creator.name.clone(), creator.signals.mask, creator.attributes);
        let thread = self.threads.get_mut(&id)?;
        (thread.name, thread.signals.mask, thread.attributes) = inherited;
        Some(id)
    }

    pub(super) fn pid(&self) -> usize {
        FIRST_ID + self.process().main_thread
    }

    pub fn is_last_thread(&self) -> bool {
        !self.threads.iter().any(|(id, it)| *id != self.me && it.process == self.process_id())
    }

    /// Removes the calling thread.
    pub fn end_thread(&mut self) {
        let me = self.me;
        self.process_mut().ended_cpu_ns += self.thread().cpu_ns;
        self.threads.remove(&me);
        self.wake_all(Wait::Join(me));
    }
}
