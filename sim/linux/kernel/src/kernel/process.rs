//! The start and the end of simulated threads and processes.

use std::collections::BTreeMap;
use std::ffi::c_long;

use mettle_world::host::{self, Host};
use mettle_world::stream::Stream;
use mettle_world::trace::Kind;

use super::attributes::{ProcessAttributes, ThreadAttributes};
use super::credentials::Credentials;
use super::descriptor::{Descriptor, FreeNumbers, ObjectId};
use super::family::Family;
use super::fs::ProcessFiles;
use super::scheduler::{Deadline, Wait};
use super::shared_memory::Regions;
use super::signal::{MANAGER, ProcessSignals, ThreadSignals};
use super::wakeup::{IdleTask, Wakeup};
use super::{Kernel, Sys, now_ns};
use crate::raw::Arg;

pub type ThreadId = usize;
pub type ProcessId = usize;

/// Maximum number of threads at a time, over all processes.
pub(super) const THREADS_MAX: usize = 4096;
/// The first process id and thread id without isolation. Real ones are lower, and glibc passes those to some calls.
pub const FIRST_ID: usize = 1 << 22;

/// What a process with its own address space has to itself. The others share statics, and so all of these.
pub(super) struct Isolation {
    pub(super) descriptors: BTreeMap<i32, Descriptor>,
    pub(super) numbers: FreeNumbers,
    /// That of all processes on its host.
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

/// A process. Only an isolated one can have children.
pub struct Process {
    /// The first process of its host. The others end with it, as in a container.
    pub leader: ProcessId,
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
    /// Is equal for processes that share a scheduler: those of one host if they are isolated, or else all.
    pub(super) group: usize,
    /// Is equal for processes that share an address space.
    pub(super) space: u64,
    pub(super) regions: Regions,
    pub(super) aio: super::aio::Contexts,
    pub(super) family: Family,
    /// The timers that send it signals, by their id.
    pub(super) timers: BTreeMap<i32, ObjectId>,
    /// The end of its standard input at which the harness writes.
    pub(super) input: Option<ObjectId>,
    /// The path of its executable, and its arguments, each followed by a null.
    pub(super) program: (String, Vec<u8>),
    pub(super) isolation: Option<Box<Isolation>>,
    pub(super) recent: Recent,
    pub(crate) main_thread: ThreadId,
    pid: usize,
    /// The id before that of the first thread of its host: 0, or that of an `init`.
    base_id: usize,
    /// Counts those of its children too.
    threads_started: u64,
}

impl Process {
    /// Returns the id that the programs of its host see.
    pub fn pid(&self) -> usize {
        self.pid
    }

    /// Returns whether it is process 1 of a container.
    pub(super) fn is_init(&self) -> bool {
        self.pid == 1
    }

    /// Returns its arguments, separated by spaces.
    pub fn command_line(&self) -> String {
        String::from_utf8_lossy(&self.program.1).replace('\0', " ").trim_end().to_owned()
    }

    /// Returns the file name of its executable.
    pub fn name(&self) -> &str {
        self.program.0.rsplit('/').next().unwrap_or_default()
    }
}

pub struct Thread {
    pub process: ProcessId,
    /// The id that the program sees. With isolation, ids repeat after a restart of the host, as in a container.
    pub tid: usize,
    /// That of its process.
    pub(super) group: usize,
    pub wait: Wait,
    pub(super) deadline: Deadline,
    /// The deadline in simulated time (ns).
    pub(super) due_ns: u64,
    /// Its short sleeps in a row, if its process is isolated. The backend resets it when the thread does other work.
    pub short_sleeps: u32,
    /// Its calls in a row that found nothing to do, without waiting.
    pub(super) empty_polls: u32,
    /// The head of the list of robust mutexes that it holds, or null.
    pub robust_list: Arg,
    pub(super) entropy: Stream,
    /// The calls that took no time, since its last other system call.
    pub(super) free_calls: u32,
    pub cpu_ns: u64,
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
        self.notice_reboot(socket_owner.host);
        self.push_process(socket_owner, disk_incarnation)
    }

    /// Adds a process that is the leader of its host, and whose main thread is the next.
    pub(super) fn push_process(
        &mut self,
        socket_owner: host::Process,
        disk_incarnation: u64,
    ) -> ProcessId {
        let (main_thread, is_running, is_paused) = (self.totals.threads as ThreadId, true, false);
        let process = Process {
            leader: self.processes.len(),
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
            space: 0,
            regions: Regions::default(),
            aio: BTreeMap::new(),
            family: Family::first(FIRST_ID + main_thread),
            timers: BTreeMap::new(),
            input: None,
            program: Default::default(),
            isolation: None,
            recent: Recent::default(),
            main_thread,
            pid: FIRST_ID + main_thread,
            base_id: MANAGER as usize,
            threads_started: 0,
        };
        self.processes.push(process);
        self.processes.len() - 1
    }

    /// Adds a process of a user and a group with its own address space, and its main thread, if `host` is booted. It
    /// replaces those of an earlier incarnation. With `is_init`, it is process 1.
    pub fn add_isolated_process(
        &mut self,
        host: Host,
        ids: [u32; 2],
        is_init: bool,
    ) -> Option<(ProcessId, ThreadId)> {
        let owner = self.net.with(|net, _| net.process_on(host))?;
        if self.running_on(host).is_some_and(|old| self.processes[old].socket_owner == owner) {
            return None;
        }
        self.end_process(host);
        let on_disk = host.member().map(|it| self.disk.with(it, |volume, _| volume.incarnation()));
        let id = self.add_process(owner, on_disk.unwrap_or(0));
        (self.processes[id].group, self.processes[id].space) = (1 + id, self.next_memory());
        let schedule = self.streams.dice("schedule", host.number(), 0);
        self.machine_of(id).isolate(schedule);
        self.processes[id].isolation = Some(Box::new(Isolation {
            descriptors: self.standard_streams(),
            numbers: FreeNumbers::default(),
            task: IdleTask::default(),
        }));
        self.processes[id].signals.reset(libc::SIGPIPE);
        if on_disk.is_none() {
            self.processes[id].files = ProcessFiles::in_root();
        }
        self.clocks.wake_on_change(host, self.waker(id, Wakeup::ClockChanged));
        if is_init {
            self.processes[id].base_id = 0;
        }
        let main = self.add_thread(id);
        self.processes[id].family = Family::first(self.processes[id].pid);
        self.threads.get_mut(&main)?.attributes.credentials = Credentials::of(ids);
        Some((id, main))
    }

    pub fn add_thread(&mut self, process: ProcessId) -> ThreadId {
        let id = self.totals.threads as ThreadId;
        self.totals.threads += 1;
        let leader = self.processes[process].leader;
        let Process { socket_owner, group, base_id, threads_started, .. } =
            &mut self.processes[leader];
        *threads_started += 1;
        let ordinal = socket_owner.incarnation << 32 | *threads_started;
        let tid = if *group == 0 { FIRST_ID + id } else { *base_id + *threads_started as usize };
        let thread = Thread {
            process,
            tid,
            empty_polls: 0,
            robust_list: Arg::NULL,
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
        if self.processes[process].main_thread == id {
            self.processes[process].pid = tid;
        }
        id
    }

    /// Finds a thread of `process` by the id that the program sees.
    pub(super) fn thread_with_tid(&self, process: ProcessId, tid: i32) -> Option<ThreadId> {
        let is_it = |thread: &Thread| thread.process == process && thread.tid == tid as usize;
        self.threads.iter().find(|(_, thread)| is_it(thread)).map(|(id, _)| *id)
    }

    /// Returns the first process of `host`, if it runs.
    pub fn running_on(&self, host: Host) -> Option<ProcessId> {
        let latest = self.processes.iter().rfind(|it| it.socket_owner.host == host)?;
        self.processes[latest.leader].is_running.then_some(latest.leader)
    }

    /// Returns the running processes on the host of `process`, oldest first.
    pub(super) fn neighbours(&self, process: ProcessId) -> Vec<ProcessId> {
        let leader = self.processes[process].leader;
        let is_one =
            |id: &ProcessId| self.processes[*id].leader == leader && self.processes[*id].is_running;
        (leader..self.processes.len()).filter(is_one).collect()
    }

    pub fn set_paused(&mut self, host: Host, is_paused: bool) {
        for process in self.running_on(host).map(|it| self.neighbours(it)).unwrap_or_default() {
            self.processes[process].is_paused = is_paused;
        }
    }

    /// Kills the processes on `host`, whose kernel then closes their sockets.
    pub fn kill(&mut self, host: Host) {
        // Only a reset can lose the tail of a stream.
        let resets = self.net.config().tail_lost_ppm > 0;
        self.stop(host, resets);
    }

    pub fn record_exit(&self, host: Host) {
        self.trace.record(now_ns(), host.member(), Kind::Process, format_args!("exit {host}"));
    }

    /// Ends the processes on `host` after the first has exited.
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

    /// Ends the threads and descriptors of the processes on `host`. The caller has cut them off from their disk.
    pub fn end_process(&mut self, host: Host) {
        let Some(leader) = self.running_on(host) else { return };
        for process in self.neighbours(leader) {
            self.release_process(process);
        }
        self.release_host_files(leader);
    }

    /// Frees all that belongs to one process alone.
    pub(super) fn release_process(&mut self, process: ProcessId) {
        self.processes[process].is_running = false;
        self.threads.retain(|_, thread| thread.process != process);
        self.close_all(process);
        self.release_files(process);
        self.undo_semaphores(process);
        let Process { timers, input, regions, aio, .. } = &mut self.processes[process];
        *regions = Regions::default();
        aio.clear();
        for object in std::mem::take(timers).into_values().chain(input.take()) {
            self.release(object);
        }
    }
}

impl Sys<'_> {
    /// Adds a thread to `process` that inherits from the caller, unless there are too many.
    pub fn clone_thread(&mut self, process: ProcessId) -> Option<ThreadId> {
        let id = self.has_room_for_thread().then(|| self.add_thread(process))?;
        let creator = self.thread();
        let inherited = (creator.name.clone(), creator.signals.mask, creator.attributes);
        let thread = self.threads.get_mut(&id)?;
        (thread.name, thread.signals.mask, thread.attributes) = inherited;
        Some(id)
    }

    pub(super) fn has_room_for_thread(&self) -> bool {
        let user = self.credentials().real_user();
        let is_of_user = |thread: &&Thread| {
            thread.group == self.process().group
                && thread.attributes.credentials.real_user() == user
        };
        let limit = self.process().attributes.limits.get(&libc::RLIMIT_NPROC).filter(|_| user != 0);
        self.threads.len() < THREADS_MAX
            && limit.is_none_or(|[soft, _]| {
                (self.threads.values().filter(is_of_user).count() as u64) < *soft
            })
    }

    pub(super) fn pid(&self) -> usize {
        self.process().pid()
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
