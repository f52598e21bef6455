//! The processes of a host: how they begin, replace their program and end, and their groups and sessions.

use libc::{WCONTINUED, WEXITED, WNOHANG, WNOWAIT, WUNTRACED};

use super::credentials::Credentials;
use super::descriptor::{FreeNumbers, ObjectId};
use super::fs::Executable;
use super::process::{Isolation, Process, ProcessId, ThreadId};
use super::scheduler::{Deadline, Wait};
use super::shared_memory::Regions;
use super::signal::{MANAGER, Origin};
use super::{Kernel, Outcome, Sys, errno};
use crate::outcome::ExitStatus;
use crate::raw::{Arg, Call, zeroed};

/// Maximum number of running processes on a host. Each is a real one.
const PROCESSES_MAX: usize = 256;
/// The same with those that no parent has waited for. Process 1 may never wait for the orphans that it gets.
const ZOMBIES_MAX: usize = 16_384;
/// The flags that choose between the children of `fork` and of `clone`. All count as the former.
const KINDS: i32 = libc::__WALL | libc::__WNOTHREAD;

pub(super) struct Family {
    /// `None` for the first process of a host, and for an orphan that no process has adopted.
    pub(super) parent: Option<ProcessId>,
    /// With those that have ended, until it waits for them.
    children: Vec<ProcessId>,
    pub(super) group_id: usize,
    pub(super) session_id: usize,
    /// How it has ended, as `si_code` and `si_status`.
    ending: Option<[i32; 2]>,
    /// The signal that its parent gets when it ends, and that it gets when its parent does; 0 for none.
    exit_signal: i32,
    pub(super) orphan_signal: i32,
    has_executed: bool,
    /// Whether it adopts the orphans among its descendants.
    pub(super) is_subreaper: bool,
    /// The pidfds that were opened for it.
    pub(super) pidfds: Vec<ObjectId>,
}

impl Family {
    pub(super) fn first(pid: usize) -> Family {
        Family {
            parent: None,
            children: Vec::new(),
            group_id: pid,
            session_id: pid,
            ending: None,
            exit_signal: 0,
            orphan_signal: 0,
            has_executed: false,
            is_subreaper: false,
            pidfds: Vec::new(),
        }
    }
}

/// The processes that a call means.
#[derive(Clone, Copy)]
pub(super) enum Selection {
    One(usize),
    Group(usize),
    All,
}

impl Selection {
    /// Interprets the argument of `kill` or `wait4`.
    pub(super) fn of(pid: i32, caller: &Process) -> Selection {
        match pid {
            1.. => Selection::One(pid as usize),
            0 => Selection::Group(caller.family.group_id),
            -1 => Selection::All,
            _ => Selection::Group(pid.unsigned_abs() as usize),
        }
    }

    fn covers(self, process: &Process) -> bool {
        match self {
            Selection::One(pid) => process.pid() == pid,
            Selection::Group(id) => process.family.group_id == id,
            Selection::All => true,
        }
    }
}

impl Kernel {
    /// Adds a process without a parent to the host of the isolated process `leader`, as `docker exec` does.
    pub fn add_visitor(&mut self, leader: ProcessId, ids: [u32; 2]) -> (ProcessId, ThreadId) {
        let Process { socket_owner, disk_incarnation, group, .. } = self.processes[leader];
        let task = self.processes[leader].isolation.as_ref().expect("it is isolated").task.clone();
        let isolation = Isolation {
            descriptors: self.standard_streams(),
            task,
            numbers: FreeNumbers::default(),
        };
        let space = self.next_memory();
        let id = self.push_process(socket_owner, disk_incarnation);
        let process = &mut self.processes[id];
        (process.leader, process.group, process.space) = (leader, group, space);
        process.isolation = Some(Box::new(isolation));
        process.signals.reset(libc::SIGPIPE);
        let main = self.add_thread(id);
        self.processes[id].family = Family::first(self.processes[id].pid());
        self.threads.get_mut(&main).expect("it was just added").attributes.credentials =
            Credentials::of(ids);
        self.wake_task(leader);
        (id, main)
    }

    /// Ends a process other than the first of its host, and notifies its relatives.
    pub fn end_child(&mut self, id: ProcessId, status: ExitStatus) {
        // How a socket closes depends on what has arrived.
        self.settle();
        self.release_process(id);
        let [code, status] = match status {
            ExitStatus::Code(code) => [libc::CLD_EXITED, code],
            ExitStatus::Signal(signal) => [libc::CLD_KILLED, signal],
            ExitStatus::Returned | ExitStatus::Panicked => unreachable!("a child is traced"),
        };
        let pid = self.processes[id].pid() as i32;
        self.processes[id].family.ending = Some([code, status]);
        for pidfd in std::mem::take(&mut self.processes[id].family.pidfds) {
            self.refresh(pidfd);
        }
        let reaper = self.reaper_of(id);
        for child in std::mem::take(&mut self.processes[id].family.children) {
            let Process { family, is_running, .. } = &mut self.processes[child];
            (family.parent, family.exit_signal) = (reaper, libc::SIGCHLD);
            if let (signal @ 1.., true) = (family.orphan_signal, *is_running) {
                self.post_once(child, None, signal, Origin::sent(libc::SI_USER, pid, 0));
            }
            if let Some(reaper) = reaper {
                self.processes[reaper].family.children.push(child);
                self.notify_parent(child);
            }
        }
        self.notify_parent(id);
    }

    /// Returns the process that adopts the children of `id`.
    fn reaper_of(&self, id: ProcessId) -> Option<ProcessId> {
        let parent = |id: &ProcessId| self.processes[*id].family.parent;
        let mut ancestors = std::iter::successors(parent(&id), parent);
        let leader = Some(self.processes[id].leader).filter(|it| self.processes[*it].is_init());
        ancestors.find(|it| self.processes[*it].family.is_subreaper).or(leader)
    }

    /// Tells its parent that a process has ended, if it has.
    fn notify_parent(&mut self, id: ProcessId) {
        let pid = self.processes[id].pid() as i32;
        let Family { parent: Some(parent), exit_signal, ending: Some([code, status]), .. } =
            self.processes[id].family
        else {
            return;
        };
        if self.processes[parent].signals.discards_children() {
            self.processes[parent].family.children.retain(|child| *child != id);
        }
        self.wake_all(Wait::Child(parent));
        if exit_signal != 0 {
            self.post_once(parent, None, exit_signal, Origin { code, words: [pid, 0, status, 0] });
        }
    }

    /// Returns those processes on the host of `process` that run, or that a parent has yet to wait for.
    pub(super) fn select(&self, process: ProcessId, selection: Selection) -> Vec<ProcessId> {
        let mut all = self.neighbours(process);
        let children = all.iter().flat_map(|id| &self.processes[*id].family.children);
        let ended: Vec<_> =
            children.copied().filter(|id| !self.processes[*id].is_running).collect();
        all.extend(ended);
        all.retain(|id| selection.covers(&self.processes[*id]));
        all
    }

    /// Returns whether the first process of its host has started `id`, or has outlived the one that did.
    pub fn is_beside_leader(&self, id: ProcessId) -> bool {
        let process = &self.processes[id];
        process.family.parent.is_none_or(|parent| parent == process.leader)
    }

    pub(super) fn parent_pid(&self, id: ProcessId) -> usize {
        match &self.processes[id] {
            Process { family: Family { parent: Some(parent), .. }, .. } => {
                self.processes[*parent].pid()
            }
            // As in a container, the parent of the first process is hidden.
            process if process.leader == id || self.processes[process.leader].is_init() => 0,
            _ => MANAGER as usize,
        }
    }
}

impl Sys<'_> {
    /// Adds a copy of the calling process and thread. With `borrows_memory`, it is the child of a `vfork`.
    pub fn fork(
        &mut self,
        exit_signal: i32,
        borrows_memory: bool,
    ) -> Outcome<(ProcessId, ThreadId)> {
        let parent = self.process_id();
        if self.neighbours(parent).len() >= PROCESSES_MAX
            || self.select(parent, Selection::All).len() >= ZOMBIES_MAX
            || !self.has_room_for_thread()
        {
            return errno(libc::EAGAIN);
        }
        let &Process { leader, socket_owner, disk_incarnation, group, space, .. } = self.process();
        let space = if borrows_memory { space } else { self.next_memory() };
        let (descriptors, files) = (self.copy_descriptors(), self.copy_files());
        let id = self.push_process(socket_owner, disk_incarnation);
        let [own, child] = self.processes.get_disjoint_mut([parent, id]).expect("the child is new");
        let task = own.isolation.as_ref().expect("only an isolated process forks").task.clone();
        (child.leader, child.group, child.space, child.files) = (leader, group, space, files);
        (child.signals, child.attributes) = (own.signals.inherited(), own.attributes.clone());
        (child.regions, child.program) = (own.regions.clone(), own.program.clone());
        child.isolation =
            Some(Box::new(Isolation { descriptors, task, numbers: FreeNumbers::default() }));
        child.family = Family {
            parent: Some(parent),
            session_id: own.family.session_id,
            exit_signal,
            ..Family::first(own.family.group_id)
        };
        own.family.children.push(id);
        Ok((id, self.clone_thread(id).expect("there is room")))
    }

    /// Waits until the child of a `vfork` has left the caller's memory.
    pub fn await_own_memory(&mut self, child: ProcessId) {
        while self.processes[child].is_running
            && self.processes[child].space == self.process().space
        {
            self.wait(Wait::Child(self.process_id()), Deadline::Never);
        }
    }

    /// Records which program the process runs.
    pub fn name_program<'a>(&mut self, path: &str, args: impl Iterator<Item = &'a [u8]>) {
        let args = args.flat_map(|arg| arg.iter().copied().chain([0])).collect();
        self.process_mut().program = (path.to_owned(), args);
        self.thread().name = self.process().name().into();
    }

    /// Carries out a successful `exec`. The caller becomes the only thread, with the id of the process.
    pub fn replace_program(&mut self, executable: &Executable) {
        let (id, me, main) = (self.process_id(), self.me, self.process().main_thread);
        self.abandon_mutexes_of(id);
        let mut thread = self.threads.remove(&me).expect("a running thread has not ended");
        thread.tid = self.pid();
        thread.attributes.credentials.follow_exec();
        self.threads.retain(|_, it| it.process != id);
        self.threads.insert(main, thread);
        self.me = main;
        self.name_program(&executable.path, executable.args.iter().map(Vec::as_slice));
        self.close_for_exec();
        self.delete_timers();
        let space = self.next_memory();
        let process = self.process_mut();
        process.signals.forget_handlers();
        process.aio.clear();
        (process.space, process.regions, process.family.has_executed) =
            (space, Regions::default(), true);
        if let Some(parent) = process.family.parent {
            self.wake_all(Wait::Child(parent));
        }
    }

    /// Serves a call about the processes of the host, or returns `None` for any other.
    #[allow(
        clippy::many_single_char_names,
        reason = "the arguments mean something else in each call"
    )]
    pub(super) fn family_call(
        &mut self,
        Call { number, args: [a, b, c, d, e, _] }: Call,
    ) -> Option<Outcome> {
        Some(match number {
            libc::SYS_wait4 => self.wait4(a.int(), b, c.int(), d),
            libc::SYS_waitid => self.waitid([a.int(), b.int()], c, d.int(), e),
            libc::SYS_getppid => Ok(self.parent_pid(self.process_id())),
            #[cfg(target_arch = "x86_64")]
            libc::SYS_getpgrp => Ok(self.process().family.group_id),
            libc::SYS_getpgid => self.by_pid(a.int()).map(|id| self.processes[id].family.group_id),
            libc::SYS_getsid => self.by_pid(a.int()).map(|id| self.processes[id].family.session_id),
            libc::SYS_setpgid => self.setpgid(a.int(), b.int()),
            libc::SYS_setsid => self.setsid(),
            _ => return None,
        })
    }

    /// Finds a process of the host. 0 means the caller's.
    pub(super) fn by_pid(&self, pid: i32) -> Outcome<ProcessId> {
        let pid = if pid == 0 { self.pid() } else { pid as usize };
        let found = self.select(self.process_id(), Selection::One(pid)).pop();
        found.map_or_else(|| errno(libc::ESRCH), Ok)
    }

    fn setpgid(&mut self, pid: i32, group_id: i32) -> Outcome {
        let Ok(group_id) = usize::try_from(group_id) else { return errno(libc::EINVAL) };
        let (own, id) = (self.process_id(), self.by_pid(pid)?);
        let (target, session_id) = (&self.processes[id], self.process().family.session_id);
        let group_id = if group_id == 0 { target.pid() } else { group_id };
        let members = self.select(own, Selection::Group(group_id));
        let exists = members.iter().any(|it| self.processes[*it].family.session_id == session_id);
        match &target.family {
            it if id != own && it.parent != Some(own) => return errno(libc::ESRCH),
            it if it.session_id != session_id || it.session_id == target.pid() => {
                return errno(libc::EPERM);
            }
            it if id != own && it.has_executed => return errno(libc::EACCES),
            _ if group_id != target.pid() && !exists => return errno(libc::EPERM),
            _ => self.processes[id].family.group_id = group_id,
        }
        Ok(0)
    }

    fn setsid(&mut self) -> Outcome {
        let pid = self.pid();
        if !self.select(self.process_id(), Selection::Group(pid)).is_empty() {
            return errno(libc::EPERM);
        }
        let family = &mut self.process_mut().family;
        (family.group_id, family.session_id) = (pid, pid);
        Ok(pid)
    }

    /// Returns the id and the ending of a child that has ended, or `None` if the call may not wait for one.
    fn await_child(
        &mut self,
        selection: Selection,
        flags: i32,
        usage: Arg,
    ) -> Outcome<Option<(usize, [i32; 2])>> {
        loop {
            let children = self.process().family.children.iter();
            let mut chosen =
                children.filter(|id| selection.covers(&self.processes[**id])).peekable();
            if chosen.peek().is_none() {
                return errno(libc::ECHILD);
            }
            let ended = chosen.find_map(|id| Some((*id, self.processes[*id].family.ending?)));
            if let Some((id, ending)) = ended.filter(|_| flags & WEXITED != 0) {
                if flags & WNOWAIT == 0 {
                    self.process_mut().family.children.retain(|child| *child != id);
                }
                if usage != Arg::NULL {
                    usage.write(zeroed::<libc::rusage>())?;
                }
                return Ok(Some((self.processes[id].pid(), ending)));
            }
            if flags & WNOHANG != 0 {
                return Ok(None);
            }
            self.wait_or_restart(Wait::Child(self.process_id()), Deadline::Never)?;
        }
    }

    fn wait4(&mut self, pid: i32, status: Arg, flags: i32, usage: Arg) -> Outcome {
        if flags & !(WNOHANG | WUNTRACED | WCONTINUED | KINDS) != 0 {
            return errno(libc::EINVAL);
        }
        let selection = Selection::of(pid, self.process());
        let Some((pid, [code, value])) = self.await_child(selection, flags | WEXITED, usage)?
        else {
            return Ok(0);
        };
        if status != Arg::NULL {
            status.write(if code == libc::CLD_EXITED { value << 8 } else { value })?;
        }
        Ok(pid)
    }

    fn waitid(&mut self, [kind, id]: [i32; 2], info: Arg, flags: i32, usage: Arg) -> Outcome {
        const EVENTS: i32 = WEXITED | WUNTRACED | WCONTINUED;
        let selection = match (kind as libc::idtype_t, id) {
            _ if flags & EVENTS == 0 || flags & !(EVENTS | WNOHANG | WNOWAIT | KINDS) != 0 => {
                return errno(libc::EINVAL);
            }
            (libc::P_ALL, _) => Selection::All,
            (libc::P_PID, 1..) => Selection::One(id as usize),
            (libc::P_PGID, 0..) => Selection::of(-id, self.process()),
            (libc::P_PIDFD, 0..) => {
                let (process, blocks) = self.process_of_pidfd(id)?;
                let child = &self.processes[process];
                let is_own = child.family.parent == Some(self.process_id());
                if !blocks && flags & WNOHANG == 0 && is_own && child.is_running {
                    return errno(libc::EAGAIN);
                }
                Selection::One(child.pid())
            }
            _ => return errno(libc::EINVAL),
        };
        let ended = self.await_child(selection, flags, usage)?;
        if info != Arg::NULL {
            let describe = |(pid, [code, status]): (usize, [i32; 2])| {
                Origin { code, words: [pid as i32, 0, status, 0] }.info(libc::SIGCHLD)
            };
            info.write(ended.map(describe).unwrap_or_default())?;
        }
        Ok(0)
    }
}
