//! The verdict of one run, as stored in `verdict.json`.
//!
//! The same build and seed give a byte-identical file, so it contains no wall-clock times and no paths.

mod bucket;

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use mettle_checker::CHECKERS;
use mettle_checker::build::Build;
use mettle_checker::display::count;
use mettle_scenarios::checks;
use serde::{Deserialize, Serialize};

pub use bucket::Bucket;
pub(crate) use bucket::{QUOTING, masked};
pub use mettle_page::verdict::{Finding, Status, TimelineEvent};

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

/// The name prefix of the checks that run during a simulation. The rest of such a name describes the check.
pub(crate) const OBSERVED: &str = "observe.";

/// Returns whether `checker` names a run-time check, which sees the members' internal state.
pub(crate) fn is_observed(checker: &str) -> bool {
    checker.starts_with(OBSERVED)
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
    /// The events that led to the primary finding, in time order. A pass has its faults and leaders, if they are few.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub course: Vec<TimelineEvent>,
    /// The same for the first finding of each other check, by its long name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub other_courses: BTreeMap<String, Vec<TimelineEvent>>,
    /// What the checks establish if they pass.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub claims: Vec<Claim>,
    /// The name of each node with which the run began, from `m1` on. Absent in older reports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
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

/// What a pass establishes, such as that 813 operations are linearizable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    /// The number of cases.
    pub count: u64,
    /// What a case is, in the singular.
    pub noun: String,
    /// What each case is known to be.
    pub property: String,
}

impl Claim {
    /// Returns the claim, unless it has no case.
    pub fn of(count: u64, noun: &str, property: &str) -> Option<Claim> {
        (count > 0).then(|| Claim { count, noun: noun.to_owned(), property: property.to_owned() })
    }

    /// Formats claims as one sentence.
    pub fn sentence(claims: &[Claim]) -> String {
        let clause = |it: &Claim| {
            let verb = if it.count == 1 { "is" } else { "are" };
            format!("{} {verb} {}", count(it.count as usize, &it.noun), it.property)
        };
        claims.iter().map(clause).collect::<Vec<_>>().join("; ")
    }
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
    /// Reads the verdict of a report, of any release.
    pub fn read(report: &Path) -> io::Result<Verdict> {
        let text = mettle_scenarios::file::read_text(&report.join("verdict.json"))?;
        let mut verdict: Verdict = serde_json::from_str(&text)?;
        // Only the older reports lack the nodes, and their findings have no fields.
        if verdict.nodes.is_empty() {
            verdict.findings =
                verdict.findings.into_iter().map(Finding::with_stated_anomaly).collect();
        }
        Ok(verdict)
    }

    /// Derives the result from the findings, the first of which is the primary one.
    pub fn conclude(&mut self) {
        let first = self.findings.first();
        self.verdict = first.map_or(Status::Pass, |it| it.verdict);
        self.checker = first.map(|it| it.checker.clone());
        self.check = first.map(|it| checks::id(&it.checker).to_owned());
        self.reason = first.map(|it| it.reason.clone());
    }

    /// Sets the events that led to the first finding of each check, or those of a pass.
    pub fn tell(&mut self, course: impl Fn(Option<&Finding>) -> Vec<TimelineEvent>) {
        self.course = course(self.findings.first());
        self.other_courses.clear();
        for finding in self.findings.iter().filter(|it| Some(&it.checker) != self.checker.as_ref())
        {
            self.other_courses
                .entry(finding.checker.clone())
                .or_insert_with(|| course(Some(finding)));
        }
    }

    /// Returns the finding that a reader should see first, and that `shrink` and `why` follow: what a client saw, even
    /// if a violation inside the members came before it.
    pub fn lead(&self) -> Option<&Finding> {
        let first = self.findings.first()?;
        let is_seen =
            |it: &&Finding| it.verdict == Status::Broken && CHECKERS.contains(&&*it.checker);
        let seen = self.findings.iter().find(is_seen);
        Some(seen.filter(|_| is_observed(&first.checker)).unwrap_or(first))
    }

    /// Returns the first finding of a check, or the [lead](Verdict::lead).
    pub fn finding(&self, check: Option<&str>) -> Option<&Finding> {
        check.map_or_else(
            || self.lead(),
            |check| self.findings.iter().find(|it| it.checker == check),
        )
    }

    /// Returns whether the system serves etcd's API, so that etcd's words describe it.
    pub fn is_of_etcd(&self) -> bool {
        self.checked_operations().is_some()
    }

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
