//! What the search needs to know about a failing run.

use mettle_reports::timeline::FaultSpan;
use mettle_reports::verdict::{Bucket, Finding, Status, Verdict};
use serde::{Deserialize, Serialize};

/// One activation of a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultActivation {
    /// The fault's id in the plan.
    pub id: u32,
    /// The target members or link: `m1`, `m1 m2`, `m1 -> m2`.
    pub target: String,
    /// The sides of a partition: `m1 | m2 m3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sides: Option<String>,
    /// Start time (ns).
    pub start_ns: u64,
}

impl From<&FaultSpan> for FaultActivation {
    fn from(FaultSpan { id, target, sides, start_ns, .. }: &FaultSpan) -> FaultActivation {
        let (target, sides) = (target.clone(), sides.clone());
        FaultActivation { id: *id, target, sides, start_ns: *start_ns }
    }
}

/// The details of one run that reproduces the target failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Found {
    /// Simulated time at which the failure was detected (ns), if it has one.
    pub at_ns: Option<u64>,
    /// Simulated duration of the run (ns).
    pub end_ns: u64,
    /// Number of client operations.
    pub operations: u64,
    /// When each fault fired, and which members it affected.
    pub strikes: Vec<FaultActivation>,
}

impl Found {
    /// Returns the details if the run has a failure in `bucket`. Other failures are ignored.
    pub fn of(verdict: &Verdict, strikes: Vec<FaultActivation>, bucket: &Bucket) -> Option<Found> {
        let finding = finding(&verdict.findings, bucket)?;
        let operations = verdict.operations;
        Some(Found {
            at_ns: finding.at_ns,
            end_ns: (verdict.sim_seconds * 1e9) as u64,
            operations: operations.ok + operations.fail + operations.unknown,
            strikes,
        })
    }
}

/// Returns the first failure that belongs to `bucket`.
pub fn finding<'f>(findings: &'f [Finding], bucket: &Bucket) -> Option<&'f Finding> {
    findings.iter().find(|finding| is_failure(finding) && Bucket::of(finding) == *bucket)
}

/// Returns whether a finding can be shrunk. An unknown verdict cannot, because small runs are often inconclusive.
pub fn is_failure(finding: &Finding) -> bool {
    matches!(finding.verdict, Status::Broken | Status::NoConvergence)
}
