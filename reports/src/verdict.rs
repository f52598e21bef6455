//! The verdict of one run, as stored in `verdict.json`.
//!
//! The same build and seed give a byte-identical file, so it contains no wall-clock times and no paths. Those are in
//! [`RunSummary`](crate::summary::RunSummary).

mod bucket;

use std::collections::BTreeMap;

use mettle_checker::build::Build;
use serde::{Deserialize, Serialize};

pub use bucket::Bucket;
pub(crate) use bucket::{QUOTING, quoted_exit};

/// The version of the `verdict.json` format.
pub const VERSION: u32 = 1;

/// The `checker` of a [note](Verdict::notes) that says what the run did not check.
pub const NOT_CHECKED: &str = "not_checked";
/// The label of the note that the disks differed from those of today's Linux.
pub const DISK: &str = "disk";

/// Begins the [`NOT_CHECKED`] note with the history checker's skip counts, which almost every run has. Its `records`
/// are the successful operations that were not checked at all.
pub const HISTORY_SKIPS: &str = "in the history: ";

/// The counter in [`Verdict::seen`] behind [`Verdict::checked_operations`].
pub const CHECKED_OPERATIONS: &str = "checked operations";

/// The counter in [`Verdict::seen`] behind [`Verdict::availability_requests`].
pub const AVAILABILITY_REQUESTS: &str = "requests checked for availability";

/// The counter in [`Verdict::seen`] of the times that another member became leader.
pub const LEADER_CHANGES: &str = "leader changes";

/// The [feature](Verdict::features) of a cluster with one member.
pub(crate) const SINGLE_MEMBER: &str = "single_member";

/// The overall result of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// Every check passed, and the run did enough work for that to be meaningful.
    Pass,
    /// A check found a violation.
    Broken,
    /// The cluster did not recover in time after all faults were healed.
    NoConvergence,
    /// Inconclusive: the run did too little work, or the checker exhausted its search budget.
    Unknown,
}

impl Status {
    /// Returns the name used in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Status::Pass => "pass",
            Status::Broken => "broken",
            Status::NoConvergence => "no_convergence",
            Status::Unknown => "unknown",
        }
    }

    /// Returns the simulator's exit code for this result.
    pub fn exit_code(self) -> u8 {
        match self {
            Status::Pass => 0,
            Status::Broken => 1,
            Status::NoConvergence => 2,
            Status::Unknown => 3,
        }
    }
}

/// The result of a run, with its findings and statistics.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Verdict {
    /// Always [`VERSION`].
    pub version: u32,
    /// The scenario's directory and name, such as `faults/leader-partition`.
    pub scenario: String,
    /// The run's seed.
    pub seed: u64,
    /// The enabled planted bugs, such as `R2`, or `C1@m2` for a bug enabled on one member.
    pub plants: Vec<String>,
    /// The overall result.
    pub verdict: Status,
    /// The long name of the check that reported the primary finding. `None` for a pass.
    pub checker: Option<String>,
    /// The short id of the check in `checker`, such as `raft.vote_durable`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// The message of the primary finding. `None` for a pass.
    pub reason: Option<String>,
    /// All findings. The first is the primary finding, which determines the result.
    pub findings: Vec<Finding>,
    /// The events that led to the primary finding, in time order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub course: Vec<TimelineEvent>,
    /// Length of the run in simulated seconds.
    pub sim_seconds: f64,
    /// Client operations by outcome.
    pub operations: Operations,
    /// Other workload counters, under the names that a scenario's `[floor.traffic]` table uses.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub traffic: BTreeMap<String, u64>,
    /// The counters of each fault in the plan.
    pub faults: Vec<FaultCount>,
    /// How often each probe (an instrumented rare code path) was reached.
    pub probes: BTreeMap<String, u64>,
    /// The number of cases that each check examined, by the check's long name.
    #[serde(default)]
    pub examined: BTreeMap<String, u64>,
    /// Coverage counters: kinds of operations, rejections, rare watch responses, and the effects of faults on the
    /// network and the disks. `excuse NAME` counts the uses of an excuse, and `known NAME` the violations that a known
    /// failure explains. `planted BUG` is 1 if the code of a planted bug was reached.
    #[serde(default)]
    pub seen: BTreeMap<String, u64>,
    /// How often a member became leader.
    pub leaders: u64,
    /// A hash of all simulation events, as 32 hex digits.
    pub trace_hash: String,
    /// A hash of the plan without its recorded workload, as 32 hex digits.
    pub plan_hash: String,
    /// The system under test: `mettle` for the simulated server. Absent in reports from older versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub system: Option<String>,
    /// The simulator build that performed the run. Absent in reports from older versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<Build>,
    /// Findings that do not affect the result, because they are known failures, or because the system under test does
    /// not promise what they check.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<Finding>,
    /// The names of the directed tests (short scripts that follow the random workload) that ran.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub directed_tests: Vec<String>,
    /// The permille of the run exempt from the availability checks, averaged over members. Absent in older reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exempt_permille: Option<u32>,
}

/// One event in the timeline that leads to a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimelineEvent {
    /// Time of the event (ns).
    pub at_ns: u64,
    /// A one-line description of the event.
    pub words: String,
    /// The id of the history record, if the event is a client operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record: Option<u64>,
}

/// A violation or an inconclusive result, reported by one check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Finding {
    /// The result that this finding implies for the run.
    pub verdict: Status,
    /// The long name of the check that reported it.
    pub checker: String,
    /// The message that describes the finding.
    pub reason: String,
    /// The simulated time of the finding (ns), if it has one.
    pub at_ns: Option<u64>,
    /// The ids of the history records that are its evidence.
    pub records: Vec<u64>,
}

/// Client operations by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operations {
    /// Operations that succeeded.
    pub ok: u64,
    /// Operations that failed and definitely had no effect.
    pub fail: u64,
    /// Operations that may or may not have taken effect, such as those that timed out.
    pub unknown: u64,
}

impl Operations {
    /// Returns the number of operations with any outcome.
    pub fn sent(self) -> u64 {
        self.ok + self.fail + self.unknown
    }
}

/// How often a fault was scheduled, fired and had an effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultCount {
    /// The kind of fault, such as `partition`.
    pub name: String,
    /// How often the fault was scheduled.
    pub armed: u64,
    /// How often the fault fired.
    pub fired: u64,
    /// How often the fault had an observable effect.
    pub effect: u64,
    /// How often the fault was skipped because it had no target or would have left no quorum with intact data. A
    /// randomly drawn fault that is impossible in this cluster counts here too, but not in `armed`.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub skipped: u64,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn is_zero(count: &u64) -> bool {
    *count == 0
}

impl Verdict {
    /// Returns a description of each part of the run that was not checked.
    pub fn not_checked(&self) -> impl Iterator<Item = &str> {
        self.notes.iter().filter(|note| note.checker == NOT_CHECKED).map(|note| &*note.reason)
    }

    /// Returns how many of the successful operations were checked for linearizability, if the report says.
    pub fn checked_operations(&self) -> Option<u64> {
        self.seen.get(CHECKED_OPERATIONS).copied()
    }

    /// Returns how the disks differed from those of today's Linux, if they did.
    pub fn unusual_disk(&self) -> Option<&str> {
        self.notes.iter().find(|note| note.checker == DISK).map(|note| &*note.reason)
    }

    /// Returns how many requests of the workload had to be served in time, if the run is one of etcd's API.
    pub fn availability_requests(&self) -> Option<u64> {
        self.seen.get(AVAILABILITY_REQUESTS).copied()
    }

    /// Returns the notes other than those of [`Verdict::not_checked`].
    pub(crate) fn other_notes(&self) -> impl Iterator<Item = &Finding> {
        self.notes.iter().filter(|note| note.checker != NOT_CHECKED)
    }

    /// Returns how often each excuse was used.
    pub(crate) fn excuses(&self) -> BTreeMap<&str, u64> {
        mettle_excuses::counted(&self.seen).collect()
    }

    /// Lists the known failures and the excuses with their counts, if there were any.
    pub(crate) fn excused(&self) -> Option<String> {
        let known =
            self.seen.iter().filter(|(_, count)| **count > 0).filter_map(|(name, count)| {
                Some(format!("known failure {} ×{count}", name.strip_prefix("known ")?))
            });
        let all: Vec<String> = known.chain(mettle_excuses::listed(self.excuses())).collect();
        (!all.is_empty()).then(|| all.join(", "))
    }

    /// Returns the features that the run used, such as `auth`.
    pub(crate) fn features(&self) -> impl Iterator<Item = &str> {
        let seen = self.seen.iter().filter(|(_, count)| **count > 0);
        let directed = (!self.directed_tests.is_empty()).then_some("directed_tests");
        seen.filter_map(|(name, _)| name.strip_prefix("feature ")).chain(directed)
    }

    /// Annotates a reproduction command with the build that it needs, if the build is known.
    pub fn with_build(&self, command: &str) -> String {
        self.build.as_ref().map_or_else(|| command.to_owned(), |build| build.annotate(command))
    }

    /// Returns the verdict as pretty-printed JSON with a trailing newline.
    pub fn print(&self) -> String {
        let mut text =
            serde_json::to_string_pretty(self).expect("a verdict serializes: its keys are strings");
        text.push('\n');
        text
    }
}
