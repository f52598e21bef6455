//! One member's disk: its state, operation latencies, and sync completion.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Error, Result};
use std::ops::Range;
use std::sync::Arc;
use std::task::Waker;

use super::contents::FileContents;
use super::crash_point::Counter;
use super::data::Data;
use super::fault::{DiskEffect, Injected};
use super::file::FileClass;
use super::file::FileId;
use super::inode::{Access, Times};
use super::journal::Profile;
use super::loss_report::LossReport;
use super::mirror::Mirror;
use super::operation::{Caller, DiskConfig, IoMode, Operation, Wait};
use super::power::PowerLossEffect;
use super::sparse::Sparse;
use super::speed::{Due, Speedup};
use super::tree::{NameChange, Tree};
use crate::member::Member;
use crate::stream::{FaultId, Latency, Streams, TimeKeyedRng};
use crate::trace::{Keep, Trace};

/// An operation that takes this long without a fault is recorded as a stall (ns). This is half the time that a write
/// may wait after an election, and over five times the default disk latencies.
const STALL_NS: u64 = 500_000_000;

/// A sync in progress.
#[derive(Clone, Debug)]
pub(super) struct Barrier {
    pub(super) target: SyncTarget,
    pub(super) up_to: u64,
    pub(super) issued_ns: u64,
    pub(super) at_ns: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SyncTarget {
    File(FileId),
    Range(FileId, Range<u64>),
    Directory(FileId),
    Everything,
}

/// Who uses a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Flavor {
    /// Mettle's server, whose saved plans depend on every event and draw.
    Server,
    /// The simulated kernel.
    Linux,
    /// The simulated kernel, for temporary files. Only the cache exists.
    Memory,
}

/// A directory change that has not been synced yet.
#[derive(Clone, Debug)]
pub(super) struct UnsyncedName {
    pub(super) ordinal: u64,
    pub(super) issued_ns: u64,
    pub(super) change: NameChange,
}

/// One member's disk.
#[derive(Debug)]
pub struct Volume {
    pub(super) member: Member,
    pub(super) streams: Streams,
    pub(super) trace: Trace,
    config: DiskConfig,
    pub(super) flavor: Flavor,
    pub(super) profile: Profile,
    /// Returns the class of a path.
    pub(super) classify: fn(&str) -> FileClass,
    /// See [`DiskHandle::with_set_aside`](super::DiskHandle::with_set_aside).
    pub(super) set_aside: Option<&'static str>,
    pub(super) writeback: super::Writeback,
    pub(super) mirrors: BTreeMap<FileId, Arc<dyn Mirror>>,
    /// The time for timestamps, in nanoseconds since the Unix epoch.
    pub(super) wall_ns: i128,
    /// Whether the built-in server can read when a file was created.
    pub(super) tells_births: bool,
    /// The user and the group that own new files.
    pub(super) creator: [u32; 2],
    /// The owner of the root directory, unless that is root.
    pub(super) owner: Option<u32>,
    pub(super) last_loss: LossReport,
    pub(super) incarnation: u64,
    pub(super) running: bool,
    pub(super) locked: bool,
    pub(super) names: Tree,
    pub(super) durable_names: Tree,
    pub(super) unsynced_names: Vec<UnsyncedName>,
    pub(super) files: BTreeMap<FileId, FileContents>,
    /// Open handle count per file. An unlinked file exists until its last handle is closed.
    pub(super) opened: BTreeMap<FileId, u32>,
    pub(super) next_file: u32,
    next_directory: u32,
    /// Ordinal of the latest sync that has completed.
    pub(super) last_synced: u64,
    pub(super) last_ordinal: u64,
    /// Ordinal of the last operation that an ignored WAL sync reported as durable.
    pub(super) lied_up_to: u64,
    /// The last operation that each fault has falsely reported as synced.
    pub(super) lies: BTreeMap<FaultId, u64>,
    pub(super) barriers: Vec<Barrier>,
    latency: [TimeKeyedRng; 2],
    pub(super) faults: Vec<Injected>,
    pub(super) effects: BTreeMap<FaultId, DiskEffect>,
    pub(super) counters: BTreeMap<FaultId, Counter>,
    /// Faults whose corrupted sectors fail every read with EIO.
    pub(super) unreadable: BTreeSet<FaultId>,
    pub(super) power_losses: Vec<(FaultId, PowerLossEffect)>,
    pub(super) waiting: Vec<Waker>,
    /// Completion time and waker of each task that waits for a slowed operation.
    pub(super) sleeping: Vec<(u64, Waker)>,
    /// Every speedup so far, in order.
    pub(super) faster: Vec<Speedup>,
    pub(super) wakes: Vec<Waker>,
    /// How far device time is ahead of simulated time within the current storage job (ns).
    ahead_ns: u64,
    /// Steps since the last full invariant check.
    pub(super) steps: u64,
    /// Incremented whenever the durable bytes or directory tree may have changed.
    pub(super) changes: u64,
    /// Intervals of operations whose fault-free latency was at least [`STALL_NS`] (ns).
    stalls: Vec<Range<u64>>,
    /// The first ENOSPC of each disk-full period (ns).
    pub(super) full: Vec<u64>,
    /// The latest ENOSPC (ns), unless a WAL write has succeeded since.
    pub(super) last_full_ns: Option<u64>,
    /// WAL reads that bypassed the page cache.
    pub(super) reads_back: u64,
    /// Paths that this process opened for storage jobs, and whether each had non-durable bytes at that time.
    pub(super) opened_ahead: BTreeMap<String, bool>,
}

impl Volume {
    /// Creates an empty disk.
    pub fn new(member: Member, streams: Streams, config: DiskConfig, trace: Trace) -> Volume {
        let mut volume = Volume {
            member,
            streams,
            trace,
            config,
            flavor: Flavor::Server,
            profile: Profile::Posix,
            classify: FileClass::of,
            set_aside: None,
            writeback: super::Writeback::Sectors(super::SECTOR),
            mirrors: BTreeMap::new(),
            wall_ns: Times::default().created,
            tells_births: false,
            creator: [0; 2],
            owner: None,
            last_loss: LossReport::default(),
            incarnation: 0,
            running: false,
            locked: false,
            names: Tree::default(),
            durable_names: Tree::default(),
            unsynced_names: Vec::new(),
            files: BTreeMap::new(),
            opened: BTreeMap::new(),
            next_file: 1,
            next_directory: FileId::ROOT.0 + 1,
            last_synced: 0,
            last_ordinal: 0,
            lied_up_to: 0,
            lies: BTreeMap::new(),
            barriers: Vec::new(),
            latency: [0, 1].map(|mode| streams.dice("disk latency", u64::from(member), mode)),
            faults: Vec::new(),
            effects: BTreeMap::new(),
            counters: BTreeMap::new(),
            unreadable: BTreeSet::new(),
            power_losses: Vec::new(),
            waiting: Vec::new(),
            sleeping: Vec::new(),
            faster: Vec::new(),
            wakes: Vec::new(),
            ahead_ns: 0,
            steps: 0,
            changes: 0,
            stalls: Vec::new(),
            full: Vec::new(),
            last_full_ns: None,
            reads_back: 0,
            opened_ahead: BTreeMap::new(),
        };
        volume.add_root(0o755);
        volume
    }

    /// Makes a new disk one for the simulated kernel: its files are sparse, and its trace names paths.
    #[must_use]
    pub fn for_linux(mut self) -> Volume {
        self.flavor = Flavor::Linux;
        self.add_root(0o755);
        self
    }

    /// Creates a file system for temporary files. Its operations take no time, are not traced and are never durable.
    pub fn in_memory(streams: Streams) -> Volume {
        let [read, write, sync, cached] = [Latency::fixed(0); 4];
        let config = DiskConfig { read, write, sync, cached, mib_ns: 0, record_ns: 0 };
        let mut volume = Volume::new(Member::first(), streams, config, Trace::new(Keep::Nothing));
        volume.flavor = Flavor::Memory;
        volume.add_root(0o1777);
        volume
    }

    pub(super) fn add_root(&mut self, mode: u32) {
        let (mode, user) = self.owner.map_or((mode, 0), |user| (0o700, user));
        let access = Access { mode, user, group: user };
        self.add_file(FileId::ROOT, FileClass::State, access).label.push('.');
    }

    pub(super) fn next_id(&mut self, is_directory: bool) -> FileId {
        let next = if is_directory { &mut self.next_directory } else { &mut self.next_file };
        *next += 1;
        FileId(*next - 1)
    }

    /// Adds an empty file that has no name yet.
    pub(super) fn add_file(
        &mut self,
        file: FileId,
        class: FileClass,
        access: Access,
    ) -> &mut FileContents {
        let data = if self.flavor == Flavor::Server {
            Data::default()
        } else {
            Data::Sparse(Box::new(Sparse::new(access)))
        };
        let mut contents = FileContents::new(class, data);
        contents.inode.times = Times::all(self.wall_ns);
        self.files.entry(file).insert_entry(contents).into_mut()
    }

    /// Attaches a new process to the disk and returns its incarnation.
    pub fn boot(&mut self, now_ns: u64) -> u64 {
        self.settle(now_ns);
        self.incarnation += 1;
        self.running = true;
        self.opened_ahead.clear();
        self.locked = false;
        self.ahead_ns = 0;
        self.incarnation
    }

    /// Returns whether a running process is attached to the disk.
    pub fn is_running(&self) -> bool {
        self.running
    }

    /// Returns the incarnation of the latest process.
    pub fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// Returns the class of the files in `directory`.
    pub(super) fn class_within(&self, directory: &str) -> FileClass {
        (self.classify)(&format!("{directory}/"))
    }

    /// Returns whether `incarnation` is the running process.
    pub fn admits(&self, incarnation: u64) -> bool {
        self.check(incarnation).is_ok()
    }

    /// Returns whether a power loss at `now_ns` could lose file data or directory changes.
    pub fn has_unsynced(&mut self, now_ns: u64) -> bool {
        self.settle(now_ns);
        let bytes = |contents: &FileContents| {
            contents.unsynced.front().is_some_and(|first| first.issued_ns <= now_ns)
        };
        !self.unsynced_names.is_empty() || self.files.values().any(bytes)
    }

    /// Returns whether a power loss at `now_ns` could lose WAL bytes that an ignored sync reported as durable.
    pub fn has_lied(&mut self, now_ns: u64) -> bool {
        self.settle(now_ns);
        let is_owed = |contents: &FileContents| {
            let first = contents.unsynced.front();
            contents.class == FileClass::Wal
                && first.is_some_and(|op| op.ordinal <= self.lied_up_to)
        };
        self.files.values().any(is_owed)
    }

    /// Returns whether the disk has a sector corrupted by fault `id`, or a change that `id` falsely reported as synced.
    pub fn has_traces_of(&mut self, now_ns: u64, id: FaultId) -> bool {
        self.settle(now_ns);
        let contents = self.files.values().filter_map(|contents| contents.unsynced.front());
        let names = self.unsynced_names.iter().map(|op| op.ordinal);
        let oldest = contents.map(|op| op.ordinal).chain(names).min();
        let is_owed = oldest.zip(self.lies.get(&id)).is_some_and(|(oldest, lie)| oldest <= *lie);
        is_owed || self.is_damaged(id)
    }

    /// Takes the pending wakers. The caller must wake them after releasing the disk's mutex.
    pub(crate) fn take_wakes(&mut self) -> Vec<Waker> {
        std::mem::take(&mut self.wakes)
    }

    /// Polls an operation that completes at `due`.
    pub fn wait(&mut self, now_ns: u64, due: &mut Due, waker: &Waker) -> Wait {
        let due_ns = self.due(now_ns, due, waker);
        if now_ns < due_ns {
            return Wait::Until(due_ns);
        }
        if let Some(id) = self.stalled_by() {
            self.effects.entry(id).or_default().stalled += 1;
            self.waiting.push(waker.clone());
            return Wait::Stalled;
        }
        self.settle(now_ns);
        Wait::Over
    }

    /// Returns a non-zero version number that changes whenever the durable bytes or directory tree change.
    pub fn durable_version(&mut self, now_ns: u64) -> u64 {
        self.settle(now_ns);
        self.changes + 1
    }

    /// Begins a storage job. Latencies of synchronous operations accumulate from here.
    pub fn begin_job(&mut self) {
        self.ahead_ns = 0;
    }

    /// Ends a storage job and returns its accumulated latency (ns).
    pub fn end_job(&mut self) -> u64 {
        std::mem::take(&mut self.ahead_ns)
    }

    /// Applies every sync that has completed by `now_ns`.
    pub fn settle(&mut self, now_ns: u64) {
        if self.barriers.is_empty() || self.stalled_by().is_some() {
            return;
        }
        while let Some(over) = self.barriers.iter().position(|barrier| barrier.at_ns <= now_ns) {
            let barrier = self.barriers.remove(over);
            self.changes += 1;
            let up_to = barrier.up_to;
            self.last_synced = self.last_synced.max(up_to);
            if let SyncTarget::File(file) | SyncTarget::Directory(file) = barrier.target
                && let Some(contents) = self.files.get_mut(&file)
            {
                contents.sync(up_to);
            }
            match barrier.target {
                SyncTarget::File(_) => {}
                SyncTarget::Range(file, range) => {
                    if let Some(contents) = self.files.get_mut(&file) {
                        contents.sync_range(up_to, range);
                    }
                }
                SyncTarget::Directory(directory) => self.sync_names(directory, up_to),
                SyncTarget::Everything => {
                    self.commit_names(|ordinal| ordinal < up_to);
                    self.files.values_mut().for_each(|contents| contents.sync(up_to));
                }
            }
        }
    }

    /// Returns the space that all files take, in bytes.
    pub fn used_bytes(&self) -> u64 {
        let counts = |id| {
            if self.flavor == Flavor::Server { self.names.contains(id) } else { self.is_in_use(id) }
        };
        self.files
            .range(..FileId::ROOT)
            .filter(|(id, _)| counts(**id))
            .map(|(_, it)| it.cached.used_bytes())
            .sum()
    }

    /// Checks the caller, and applies the faults to an operation on `file`.
    pub(super) fn permit(
        &mut self,
        caller: Caller,
        file: FileId,
        operation: Operation,
    ) -> Result<()> {
        self.check(caller.incarnation)?;
        self.check_faults(self.files.get(&file).ok_or_else(eio)?.class, operation)
    }

    pub(super) fn check(&self, incarnation: u64) -> Result<()> {
        if self.running && self.incarnation == incarnation { Ok(()) } else { Err(eio()) }
    }

    pub(super) fn ordinal(&mut self) -> u64 {
        self.last_ordinal += 1;
        self.last_ordinal
    }

    /// Returns the time at which the device would start an operation of `caller` (ns).
    pub(super) fn device_ns(&self, caller: Caller) -> u64 {
        match caller.mode {
            IoMode::Waiting => caller.now_ns,
            IoMode::Metered => caller.now_ns + self.ahead_ns,
        }
    }

    /// Charges the current storage job the CPU time for reading `records` records.
    pub fn work(&mut self, records: u64) {
        self.ahead_ns += records * self.config.record_ns;
    }

    /// Draws and charges the latency of `operation`, and returns its completion time.
    pub(super) fn spend(&mut self, caller: Caller, operation: Operation, bytes: usize) -> u64 {
        if !matches!(operation, Operation::Read | Operation::Open) {
            self.count_operation(caller);
        }
        let mode = caller.mode;
        let latency = match (operation, mode) {
            (Operation::Sync, _) => self.config.sync,
            (_, IoMode::Metered) => self.config.cached,
            (Operation::Read | Operation::Open, IoMode::Waiting) => self.config.read,
            (Operation::Write { .. } | Operation::ChangeName, IoMode::Waiting) => self.config.write,
        };
        let drawn_ns =
            latency.draw(self.latency[usize::from(mode == IoMode::Metered)].at(caller.now_ns));
        let moved_ns = ((u128::from(self.config.mib_ns) * bytes as u128) >> 20) as u64;
        let now_ns = self.device_ns(caller);
        let taken_ns = self.slowed(now_ns, drawn_ns + moved_ns, operation);
        let due_ns = now_ns + taken_ns;
        if mode == IoMode::Metered {
            self.ahead_ns += taken_ns;
        }
        if drawn_ns >= STALL_NS {
            self.stalls.push(now_ns..now_ns + drawn_ns);
        }
        due_ns
    }

    /// Returns the intervals in which tail latency, not a fault, stalled the disk (ns).
    pub fn stalls(&self) -> &[Range<u64>] {
        &self.stalls
    }
}

/// Returns an EIO error.
pub(super) fn eio() -> Error {
    Error::from_raw_os_error(libc::EIO)
}
