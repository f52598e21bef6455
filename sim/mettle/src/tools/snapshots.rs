//! Keeps snapshots of runs, and continues each job from the latest one that it shares.
//!
//! A snapshot is a child process that has stopped in its run. It is only a shortcut: if anything about it fails, the job
//! runs from the start.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Instant;

use mettle_checker::display::count;
use mettle_page::verdict::Row;
use mettle_sweep::child::Cost;
use mettle_sweep::interrupt;
use mettle_sweep::snapshot::{BYTES_MAX, Snapshot, lineage, total_bytes};

use super::runner::Runner;
use crate::branch;
use crate::job::{self, Aborted, ChildAnswer, Job, JobResult, MARKER, SnapshotAt, SnapshotRequest};
use crate::origin::hash;
use crate::schedule::known_before;

/// The number of snapshots that a command keeps.
const SNAPSHOTS_MAX: usize = 4;
/// The number of attempts at a snapshot that are remembered.
const ENTRIES_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Snapshots {
    /// The one that was used last comes last.
    entries: Mutex<Vec<Entry>>,
    /// Why the system cannot be copied.
    refusal: OnceLock<String>,
    /// The number of runs that have continued from a snapshot.
    copies: AtomicU64,
}

struct Entry {
    /// The hash of all that the run has depended on.
    run: String,
    moment: SnapshotAt,
    attempt: Arc<OnceLock<Attempt>>,
}

/// What has come of a run that was to become a snapshot.
#[derive(Clone)]
struct Attempt {
    /// The simulated time that it has reached (ns).
    at_ns: u64,
    result: Option<Result<Arc<Snapshot>, Aborted>>,
}

/// Sends a job, awaits its answer, and adds what that has cost to `total`.
fn ask(mut socket: &UnixStream, job: &Job, total: &mut Cost) -> Option<ChildAnswer> {
    let began = Instant::now();
    socket.write_all(&job.encode().ok()?).ok()?;
    let mut lines = BufReader::new(socket).split(b'\n').map_while(Result::ok);
    let marker = MARKER.trim_start().as_bytes();
    let answer: ChildAnswer =
        lines.find_map(|line| serde_json::from_slice(line.strip_prefix(marker)?).ok())?;
    total.add(Cost { wall_seconds: began.elapsed().as_secs_f64(), ..answer.cost });
    Some(answer)
}

impl Snapshots {
    fn entries(&self) -> MutexGuard<'_, Vec<Entry>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Says how many runs have not had to boot, or why the system cannot be copied.
    pub(super) fn row(&self) -> Option<Row> {
        let text = match (self.refusal.get(), self.copies.load(Ordering::Relaxed)) {
            (Some(why), _) => {
                format!("each run had to boot, because the system cannot be copied: {why}")
            }
            (None, 0) => return None,
            (None, copies) => {
                format!("{} continued from a snapshot", count(copies as usize, "run"))
            }
        };
        Some(("snapshots", text))
    }

    /// Returns `None` if the job must run from the start.
    pub(super) fn run(&self, runner: &Runner, job: &Job, total: &mut Cost) -> Option<JobResult> {
        if self.refusal.get().is_some() || interrupt::is_set() {
            return None;
        }
        let snapshot = match self.latest(runner, job, total)? {
            Ok(snapshot) => snapshot,
            Err(aborted) => return Some(JobResult::Aborted(aborted)),
        };
        match ask(&snapshot.copy().ok()?, job, total)?.result {
            JobResult::NoSnapshot(why) => {
                self.refusal.get_or_init(|| why);
                None
            }
            result => {
                self.copies.fetch_add(1, Ordering::Relaxed);
                Some(result)
            }
        }
    }

    /// Returns the latest snapshot that a job shares, or how the job ends before that.
    fn latest(
        &self,
        runner: &Runner,
        job: &Job,
        total: &mut Cost,
    ) -> Option<Result<Arc<Snapshot>, Aborted>> {
        let fork_ns = job.fork.map(|fork| fork.at_ns);
        if fork_ns == Some(0) {
            return None;
        }
        let common = Job { fork: None, output: job::Output::default(), ..job.clone() };
        let (mut base, mut origin_ns) = (None, 0);
        if branch::has_boot(&job.plan, &runner.test.system) {
            let boot = Job { plan: branch::boot_part(&job.plan), end_ns: None, ..common.clone() };
            let attempt = self.attempt(runner, boot, SnapshotAt::EndOfBoot, None, total)?;
            origin_ns = attempt.at_ns;
            base = attempt.result.filter(|_| fork_ns.is_none_or(|fork_ns| origin_ns < fork_ns));
        }
        let shared_ns = fork_ns.or(job.shared_until_ns.map(|ns| origin_ns + ns));
        let Some(shared_ns) = shared_ns.filter(|_| !matches!(base, Some(Err(_)))) else {
            return base;
        };
        let before = |at_ns: u64| Job {
            // A moment within the boot has no time in the plan.
            plan: at_ns
                .checked_sub(origin_ns)
                .filter(|ns| *ns > 0)
                .map_or_else(|| job.plan.clone(), |ns| known_before(&job.plan, ns)),
            ..common.clone()
        };
        let base = self.latest_before(shared_ns, before).or(base.and_then(Result::ok));
        let moment = SnapshotAt::Before(shared_ns);
        let attempt = self.attempt(runner, before(shared_ns), moment, base.clone(), total)?;
        attempt.result.or(base.map(Ok))
    }

    /// Returns the latest snapshot up to `at_ns` whose run is the one that `before` returns for its time.
    fn latest_before(&self, at_ns: u64, before: impl Fn(u64) -> Job) -> Option<Arc<Snapshot>> {
        let shared = |entry: &Entry| {
            let (SnapshotAt::Before(own_ns), snapshot) = (entry.moment, entry.snapshot()?) else {
                return None;
            };
            (own_ns <= at_ns && identity(&mut before(own_ns))? == entry.run)
                .then_some((own_ns, snapshot))
        };
        self.entries().iter().filter_map(shared).max_by_key(|it| it.0).map(|it| it.1)
    }

    /// Runs a job from `base` until a moment, unless that has been done. Other threads wait for the same attempt.
    fn attempt(
        &self,
        runner: &Runner,
        mut job: Job,
        moment: SnapshotAt,
        base: Option<Arc<Snapshot>>,
        total: &mut Cost,
    ) -> Option<Attempt> {
        let run = identity(&mut job)?;
        let mut entries = self.entries();
        let known = entries.iter().position(|it| it.run == run && it.moment == moment);
        let entry = known.map_or_else(
            || Entry { run, moment, attempt: Arc::default() },
            |at| entries.remove(at),
        );
        let attempt = entry.attempt.clone();
        entries.push(entry);
        drop(entries);
        let attempt = attempt.get_or_init(|| {
            let base = base.as_ref().map(with_room);
            let bytes_max = BYTES_MAX.saturating_sub(total_bytes(&base));
            job.snapshot = Some(SnapshotRequest { moment, bytes_max });
            self.take(runner, &job, base, total).unwrap_or(Attempt { at_ns: 0, result: None })
        });
        self.evict();
        Some(attempt.clone())
    }

    fn take(
        &self,
        runner: &Runner,
        job: &Job,
        base: Option<Arc<Snapshot>>,
        total: &mut Cost,
    ) -> Option<Attempt> {
        let is_first = base.is_none();
        let snapshot =
            base.map_or_else(|| Snapshot::start(runner.command(job)), Snapshot::continuing);
        let mut snapshot = snapshot.ok()?;
        let ChildAnswer { result, at_ns, .. } = ask(&snapshot.channel, job, total)?;
        let result = match result {
            JobResult::Snapshot { bytes } => {
                snapshot.bytes = bytes;
                Some(Ok(Arc::new(snapshot)))
            }
            // Every job that shares the snapshot would have to be tried again in the same way.
            JobResult::Aborted(aborted)
                if aborted.stuck.is_some() || aborted.correction.is_some() =>
            {
                Some(Err(aborted))
            }
            JobResult::NoSnapshot(why) if is_first => {
                self.refusal.get_or_init(|| why);
                None
            }
            JobResult::NoSnapshot(_) | JobResult::Aborted(_) | JobResult::Judged(_) => None,
        };
        Some(Attempt { at_ns, result })
    }

    /// Forgets what was used longest ago, down to the limits. A snapshot lives on until its runs and its copies end.
    fn evict(&self) {
        let mut entries = self.entries();
        let is_within_limits = |entries: &[Entry]| {
            let kept: Vec<_> = entries.iter().filter_map(Entry::snapshot).collect();
            entries.len() <= ENTRIES_MAX
                && kept.len() <= SNAPSHOTS_MAX
                && total_bytes(&kept) <= BYTES_MAX
        };
        let excess =
            (0..entries.len()).find(|from| is_within_limits(&entries[*from..])).unwrap_or(0);
        let evicted: Vec<Entry> = entries.drain(..excess).collect();
        // Ending a snapshot takes a while.
        drop(entries);
        drop(evicted);
    }
}

impl Entry {
    fn snapshot(&self) -> Option<Arc<Snapshot>> {
        self.attempt.get()?.result.as_ref()?.as_ref().ok().cloned()
    }
}

/// Returns the latest of a snapshot and its ancestors that leaves half of the memory to others, or else the first.
///
/// A snapshot keeps its ancestors alive, so a long chain would leave no room for a later one.
fn with_room(snapshot: &Arc<Snapshot>) -> Arc<Snapshot> {
    let has_room = |it: &&Arc<Snapshot>| total_bytes([*it]) + it.bytes <= BYTES_MAX / 2;
    lineage(snapshot).find(has_room).or(lineage(snapshot).last()).unwrap_or(snapshot).clone()
}

/// Hashes a job, apart from its limit of real time, which differs among the trials of a search.
fn identity(job: &mut Job) -> Option<String> {
    let limit = job.rules.real_time_ns.take();
    let bytes = job.encode();
    job.rules.real_time_ns = limit;
    bytes.ok().as_deref().map(hash)
}
