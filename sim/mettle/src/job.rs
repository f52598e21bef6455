//! The protocol between a test and the child process that performs one run.

use mettle_reports::excerpt::Excerpt;
use mettle_sweep::RunReach;
use mettle_sweep::child::Cost;
use mettle_world::member::Member;
use mettle_world::trace::Window;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Write as _};
use std::ops::Range;
use std::os::fd::AsFd as _;
use std::path::PathBuf;
use std::time::Duration;

use mettle_debugger::{CoverageRequest, Request};
use mettle_plans::shrink::FaultActivation;
use mettle_reports::excerpt::Shapes;
use mettle_reports::program::Program;
use mettle_reports::verdict::{Finding, Verdict};
use mettle_scenarios::Plan;
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::system::Meanings;
use mettle_world::stream::Fork;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::crash::Crash;
use crate::executables::Executables;
use crate::executables::file_policy::{Correction, Pinned};
use crate::rules::Rules;

/// The argument that makes a test a child.
pub(crate) const CHILD: &str = "child";

/// Precedes the result on the child's standard output, which libtest writes to as well.
pub(crate) const MARKER: &str = "\nmettle-result ";

/// The width of an [`Observation`], which has room for the longest path.
const OBSERVATION_BYTES: usize = 8192;

/// What the child reads from its standard input: first the run, and the [`Output`] only once that has ended. So the
/// heap is the same during the run, whatever is wanted of it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    /// Where in the test's source the system was defined.
    pub(crate) site: String,
    pub(crate) plan: Plan,
    /// The child may stop at an earlier `try_run`, whose options may differ from this one's.
    pub(crate) rules: Rules,
    pub(crate) fork: Option<Fork>,
    /// The time after the start of the traffic at which the run is cut short, because its result is known by then (ns).
    pub(crate) end_ns: Option<u64>,
    /// Where the run stops for good, so that other jobs can continue from there.
    pub(crate) snapshot: Option<SnapshotRequest>,
    /// Whether other jobs begin as this one does, so that a snapshot is worth taking.
    #[serde(skip)]
    pub(crate) shares_start: bool,
    /// Until when they also have the same faults, from the start of the traffic (ns).
    #[serde(skip)]
    pub(crate) shared_until_ns: Option<u64>,
    /// Is present if [`Judged::reach`] is wanted.
    pub(crate) coverage: Option<CoverageRequest>,
    /// Whether the trace keeps even the thread switches, to compare two runs.
    pub(crate) keeps_all_events: bool,
    /// The computations at which earlier attempts at this run got stuck.
    pub(crate) delays: Vec<[u64; 2]>,
    /// The counting loops that they have met.
    pub(crate) loops: Vec<[u64; 2]>,
    /// What they have shown about the words of the commands.
    pub(crate) meanings: Meanings,
    /// The words whose files a program rewrites often, and without which the system does not start.
    pub(crate) needed: BTreeSet<String>,
    pub(crate) pinned: Pinned,
    #[serde(skip)]
    pub(crate) observation: Observation,
    #[serde(skip)]
    pub(crate) output: Output,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotRequest {
    pub(crate) moment: SnapshotAt,
    /// The memory that the snapshot may use.
    pub(crate) bytes_max: u64,
}

/// When a snapshot is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum SnapshotAt {
    EndOfBoot,
    /// Just before the simulated time reaches this value (ns).
    Before(u64),
}

/// What must be known before the run, in order to look at it. It is sent with a fixed width, so that it moves no
/// allocation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Observation {
    /// The index of the crash whose disk is wanted.
    pub(crate) exported_crash: Option<usize>,
    /// Whether each node's latest crash is kept, for a core file.
    pub(crate) keeps_crashes: bool,
    /// When the run stops, or waits for gdb (ns).
    pub(crate) stop_ns: Option<u64>,
    /// The process that is wanted at that time.
    pub(crate) request: Option<Request>,
    /// The only node that is described then.
    pub(crate) node: Option<Member>,
    /// A shell command that runs on that node instead.
    pub(crate) exec: Option<String>,
}

impl Observation {
    pub(crate) fn is_for_gdb(&self) -> bool {
        self.request.as_ref().is_some_and(Request::is_for_gdb)
    }
}

/// What is wanted of a run, besides its verdict.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Output {
    /// The directory to write a report to, and the program that it names.
    pub(crate) report: Option<(PathBuf, Program)>,
    /// The directory that gets the log of a run without a verdict, if no report is wanted.
    pub(crate) error_report: Option<PathBuf>,
    /// A time whose surrounding events are wanted (ns).
    pub(crate) around_ns: Option<u64>,
    /// The events to list.
    pub(crate) window: Option<Window>,
    /// Whether the stacks of a hang or a panic are wanted even without a report.
    pub(crate) has_stacks: bool,
    /// The directory to write the disk to, and the crash that the run must have repeated for that.
    pub(crate) export: Option<(PathBuf, Crash)>,
    /// The directory that gets each node's disk, when the run stops.
    pub(crate) export_all: Option<PathBuf>,
    /// The kinds of line that a passing run has printed.
    pub(crate) usual_lines: Shapes,
    /// Whether [`Judged::shapes`] is wanted.
    pub(crate) has_shapes: bool,
    /// Whether [`Judged::executables`] is wanted even without the stacks.
    pub(crate) has_executables: bool,
    /// A note for the verdict, from other runs.
    pub(crate) note: Option<Finding>,
}

impl Job {
    /// Returns the child's input. Each part has its length in front.
    pub(crate) fn encode(&self) -> io::Result<Vec<u8>> {
        let (run, output) = (serde_json::to_vec(self)?, serde_json::to_vec(&self.output)?);
        let mut observation = serde_json::to_vec(&self.observation)?;
        if observation.len() > OBSERVATION_BYTES {
            return Err(io::Error::other("a path or a command is too long"));
        }
        observation.resize(OBSERVATION_BYTES, b' ');
        Ok([&run.len().to_le_bytes()[..], &run, &observation, &output.len().to_le_bytes(), &output]
            .concat())
    }

    /// Reads all but the [`Output`].
    pub(crate) fn read(input: &mut impl Read) -> Result<Job, String> {
        let job = read_part(input)?;
        let mut bytes = [0; OBSERVATION_BYTES];
        let observation =
            input.read_exact(&mut bytes).and_then(|()| Ok(serde_json::from_slice(&bytes)?));
        let observation = observation.map_err(|error| format!("cannot read the job: {error}"))?;
        Ok(Job { observation, ..job })
    }
}

fn read_number(input: &mut impl Read) -> io::Result<usize> {
    let mut bytes = [0; size_of::<usize>()];
    input.read_exact(&mut bytes).map(|()| usize::from_le_bytes(bytes))
}

/// Reads one part of a job. Its allocations do not depend on how the pipe splits the bytes.
pub(crate) fn read_part<T: DeserializeOwned>(input: &mut impl Read) -> Result<T, String> {
    let mut read = || -> io::Result<T> {
        let mut bytes = vec![0; read_number(input)?];
        input.read_exact(&mut bytes)?;
        Ok(serde_json::from_slice(&bytes)?)
    };
    read().map_err(|error| format!("cannot read the job: {error}"))
}

/// The line that a child prints after [`MARKER`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ChildAnswer {
    pub(crate) result: JobResult,
    /// The simulated time that the run has reached (ns).
    pub(crate) at_ns: u64,
    /// What the child and its traced processes have used. Only the child can tell that of a copy.
    pub(crate) cost: Cost,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum JobResult {
    Judged(Box<Judged>),
    Aborted(Aborted),
    /// The child is now a snapshot, which uses this much memory.
    Snapshot {
        bytes: u64,
    },
    /// Why the run cannot be copied.
    NoSnapshot(String),
}

/// Prints the child's answer. Returns whether that has worked.
pub(crate) fn answer(result: JobResult) -> bool {
    #[cfg(target_arch = "x86_64")]
    let (cpu, peak_kib) = mettle_libc::usage();
    // Only a copy needs them.
    #[cfg(not(target_arch = "x86_64"))]
    let (cpu, peak_kib) = (Duration::ZERO, 0_u64);
    let cost = Cost {
        cpu_seconds: cpu.as_secs_f64(),
        peak_mb: peak_kib as f64 / 1024.0,
        ..Cost::default()
    };
    let answer = ChildAnswer { result, at_ns: mettle_libc::now_ns(), cost };
    let line =
        format!("{MARKER}{}\n", serde_json::to_string(&answer).expect("an answer serializes"));
    // A killed thread may hold the lock of the standard output.
    let output = io::stdout().as_fd().try_clone_to_owned().map(File::from);
    output.and_then(|mut output| output.write_all(line.as_bytes())).is_ok()
}

/// Returns the child's input, without the buffer of the standard library.
pub(crate) fn input() -> Result<File, String> {
    io::stdin().as_fd().try_clone_to_owned().map(File::from).map_err(|error| error.to_string())
}

/// Why a run has no verdict.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Aborted {
    pub(crate) reason: String,
    pub(crate) stuck: Option<Stuck>,
    pub(crate) correction: Option<Correction>,
}

/// A computation that would not end. Another attempt at the run can avoid it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Stuck {
    /// A thread's number, and its count of stops.
    Computing([u64; 2]),
    /// An address in a loop that counts its turns, and the code there.
    Counting([u64; 2]),
}

/// The call of one of a plan's operations.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PlannedCall {
    /// Its id in the history.
    pub(crate) id: u64,
    pub(crate) client: u16,
    /// From the call until the client went on (ns).
    pub(crate) time: Range<u64>,
}

/// The result of a run that has a verdict.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Judged {
    pub(crate) verdict: Verdict,
    pub(crate) strikes: Vec<FaultActivation>,
    /// The holds that a failed run has drawn, as entries for its plan.
    pub(crate) holds: Vec<PlannedFault>,
    /// The calls of a failed run, in their order.
    pub(crate) calls: Vec<PlannedCall>,
    pub(crate) crashes: Vec<Crash>,
    /// The events just before and just after [`Output::around_ns`].
    pub(crate) events: [Vec<String>; 2],
    /// Is present only if it or the stacks were wanted, because hashing takes time.
    pub(crate) executables: Option<Executables>,
    /// The output that may explain the first finding, and the abridged stacks of a hang or a panic if they were wanted.
    pub(crate) excerpt: Excerpt,
    /// The events that [`Output::window`] selects.
    pub(crate) listing: Vec<String>,
    /// The kinds of line that the nodes have printed, if those were wanted.
    pub(crate) shapes: Shapes,
    /// What it has reached in the system's code, if that was wanted.
    pub(crate) reach: Option<RunReach>,
    /// The description of a run that has stopped at [`Observation::stop_ns`].
    pub(crate) still: Option<String>,
    /// The real time that the run has taken. The parent sets it.
    #[serde(skip)]
    pub(crate) real_time: Duration,
    /// The end of the setup, from which the plan's times count (ns).
    pub(crate) origin_ns: u64,
    /// Whether the first finding is that the system has not got past its start.
    pub(crate) has_failed_to_start: bool,
}
