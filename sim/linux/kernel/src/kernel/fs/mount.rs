//! The file systems of a host: its disk, and its temporary directories.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

use mettle_world::disk::{self, Caller, Completion, Due, FileId, IoMode, Volume};
use mettle_world::host::Host;

use super::{HostFiles, ProcessFiles};
use crate::kernel::process::ProcessId;
use crate::kernel::scheduler::{Deadline, Wait};
use crate::kernel::{Kernel, Outcome, Sys, now_ns};
use crate::outcome::Event;

/// Where each machine's simulated disk is mounted. It is also the first working directory.
pub const DATA_DIR: &str = disk::MOUNT_POINT;
/// The configuration of an isolated host. It is in memory, because some programs rewrite theirs.
pub const ETC_DIR: &str = "/etc";
/// The number of the disk among the mounts. The others are in memory.
pub(super) const DISK: usize = 0;
/// That of the changes to a writable root.
pub(super) const UPPER: usize = 63;
/// The capacity of every file system, unless a fault lowers it.
pub(super) const CAPACITY_BYTES: u64 = 1 << 40;

const TEMPORARY: [&str; 3] = ["/tmp", "/var/tmp", "/dev/shm"];

/// A file of any kind, on one of a host's file systems.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::kernel) struct Node {
    pub(super) mount: usize,
    pub(super) file: FileId,
}

/// Where a process finds the mounts.
pub(super) struct Layout {
    pub(super) points: Vec<String>,
    pub(super) readable: Vec<String>,
    /// For each mount, the names in its root that lead out of it.
    pub(super) exits: Vec<Vec<String>>,
}

pub(in crate::kernel) struct Mounts {
    isolated: Layout,
    /// This one depends on the real machine, because its processes share the test's environment.
    shared: Layout,
    /// The file systems in memory that are in use, each with its incarnation.
    memory: BTreeMap<(Host, usize), (Box<Volume>, u64)>,
    /// The bytes written to each disk since its unsynced writes were measured.
    pub(super) unmeasured: BTreeMap<Host, u64>,
}

impl Default for Mounts {
    fn default() -> Mounts {
        let (isolated, shared) = (Layout::isolated(&[]), Layout::new(&[], &[], &[]));
        Mounts { isolated, shared, memory: BTreeMap::new(), unmeasured: BTreeMap::new() }
    }
}

/// Returns `path` without `.`, `..` or repeated slashes. The root is the empty string.
fn normal(path: impl AsRef<Path>) -> String {
    let mut parts = Vec::new();
    for part in path.as_ref().components() {
        match part {
            Component::Normal(name) => parts.push(name.to_string_lossy()),
            Component::ParentDir => drop(parts.pop()),
            _ => {}
        }
    }
    parts.iter().flat_map(|part| ["/", part]).collect()
}

/// Returns the rest of `path` if it is `directory` or lies in it.
pub(super) fn within<'p>(path: &'p str, directory: &str) -> Option<&'p str> {
    let rest = path.strip_prefix(directory)?;
    if rest.is_empty() { Some(rest) } else { rest.strip_prefix('/') }
}

impl Mounts {
    pub(in crate::kernel) fn share_real_paths(&mut self, readable: &[PathBuf]) {
        // A project that is built in a temporary directory gets an escape for its own files, as any other does.
        let project = [std::env::current_dir(), std::env::current_exe()];
        let project: Vec<String> = project.iter().flatten().map(normal).collect();
        self.shared = Layout::new(readable, &[std::env::temp_dir()], &project);
        self.isolated = Layout::isolated(readable);
    }
}

impl Layout {
    fn isolated(readable: &[PathBuf]) -> Layout {
        Layout::new(readable, &["/run".into(), ETC_DIR.into()], &[])
    }

    /// The disk of a container has no mount point, because it is the upper file system of the root.
    pub(super) fn of_container(in_memory: &[String]) -> Layout {
        let mut points = vec![String::new(), "/dev/shm".to_owned()];
        points.extend_from_slice(in_memory);
        Layout { exits: vec![Vec::new(); points.len()], points, readable: Vec::new() }
    }

    fn new(readable: &[PathBuf], in_memory: &[PathBuf], project: &[String]) -> Layout {
        let readable: Vec<String> = readable.iter().map(normal).collect();
        let temporary = TEMPORARY.into_iter().map(PathBuf::from).chain(in_memory.iter().cloned());
        let mut points: Vec<String> = temporary.filter(|it| it.is_absolute()).map(normal).collect();
        points.retain(|point| !readable.iter().any(|it| within(point, it).is_some()));
        // The real machine's TMPDIR must not cover any part of the disk.
        points.retain(|point| !point.is_empty() && within(point, DATA_DIR).is_none());
        points.insert(DISK, DATA_DIR.to_owned());
        let exits = points.iter().enumerate().map(|(mount, point)| {
            let others =
                readable.iter().chain(&points).chain(project.iter().filter(|_| mount != DISK));
            others
                .filter_map(|it| Some(within(it, point)?.split_terminator('/').next()?.to_owned()))
                .collect()
        });
        Layout { exits: exits.collect(), points, readable }
    }
}

impl Kernel {
    /// Runs `work` on a file system of `process`.
    pub(super) fn volume_of<T>(
        &mut self,
        process: ProcessId,
        mount: usize,
        work: impl FnOnce(&mut Volume, Caller) -> T,
    ) -> T {
        let process = &self.processes[process];
        let host = process.socket_owner.host;
        let caller = |incarnation| Caller { now_ns: now_ns(), incarnation, mode: IoMode::Waiting };
        if mount == DISK {
            let member = host.member().expect("only a member resolves paths on a disk");
            return self
                .disk
                .with(member, |volume, _| work(volume, caller(process.disk_incarnation)));
        }
        let (volume, incarnation) = self.memory_volume(host, mount);
        work(volume, caller(*incarnation))
    }

    fn memory_volume(&mut self, host: Host, mount: usize) -> &mut (Box<Volume>, u64) {
        self.mounts.memory.entry((host, mount)).or_insert_with(|| {
            let mut volume = Box::new(Volume::in_memory(self.streams));
            let incarnation = volume.boot(now_ns());
            (volume, incarnation)
        })
    }

    /// Frees what an ended process still holds.
    pub(in crate::kernel) fn release_files(&mut self, process: ProcessId) {
        self.release_record_locks(process);
        for Node { mount, file } in std::mem::take(&mut self.processes[process].files).held() {
            self.volume_of(process, mount, |volume, caller| volume.release(caller, file));
        }
    }

    /// Frees what the processes of a host have shared, once all have ended.
    pub(in crate::kernel) fn release_host_files(&mut self, process: ProcessId) {
        self.machine_of(process).files = HostFiles::default();
        let host = self.processes[process].socket_owner.host;
        for (_, (volume, incarnation)) in
            self.mounts.memory.range_mut((host, 0)..(host, usize::MAX))
        {
            volume.kill(now_ns());
            *incarnation = volume.boot(now_ns());
        }
    }

    pub(super) fn clear_memory_volume(&mut self, host: Host, mount: usize) {
        self.mounts.memory.remove(&(host, mount));
    }

    pub(in crate::kernel) fn clear_temporary_files(&mut self, host: Host) {
        self.mounts.memory.retain(|(owner, _), _| *owner != host);
    }
}

impl Sys<'_> {
    pub(super) fn layout(&self) -> &Layout {
        if !self.is_isolated() {
            return &self.mounts.shared;
        }
        self.overlay().and_then(|overlay| overlay.layout.as_ref()).unwrap_or(&self.mounts.isolated)
    }

    /// Returns the state of a new child.
    pub(in crate::kernel) fn copy_files(&mut self) -> ProcessFiles {
        let files = self.process().files.clone();
        for Node { mount, file } in files.held() {
            self.volume(mount, |volume, _| volume.hold(file));
        }
        files
    }

    pub(super) fn volume<T>(
        &mut self,
        mount: usize,
        work: impl FnOnce(&mut Volume, Caller) -> T,
    ) -> T {
        let process = self.process_id();
        self.volume_of(process, mount, work)
    }

    /// Like [`Sys::volume`], for work that may set a timestamp or an owner.
    pub(super) fn issue<T>(
        &mut self,
        mount: usize,
        work: impl FnOnce(&mut Volume, Caller) -> T,
    ) -> T {
        let (wall_ns, creator) = (self.reading(true), self.credentials().effective());
        self.volume(mount, |volume, caller| {
            volume.set_wall_clock(wall_ns);
            volume.set_creator(creator);
            work(volume, caller)
        })
    }

    /// Reports `event` if an operation on the disk has succeeded, and waits until it completes.
    pub(super) fn complete<T>(
        &mut self,
        mount: usize,
        event: Option<Event>,
        Completion { result, due_ns }: Completion<T>,
    ) -> Outcome<T> {
        if let (DISK, Some(event), Ok(_)) = (mount, event, &result) {
            self.tell(event);
        }
        let (mut due, waker) = (Due::from(due_ns), self.thread_waker());
        loop {
            match self.volume(mount, |volume, caller| volume.wait(caller.now_ns, &mut due, &waker))
            {
                disk::Wait::Over => return Ok(result?),
                disk::Wait::Until(at_ns) => self.wait(Wait::Time, Deadline::At(at_ns)),
                disk::Wait::Stalled => self.wait(Wait::Time, Deadline::Never),
            };
        }
    }
}
