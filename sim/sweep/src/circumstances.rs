//! Reads what identifies the cause of a failure from its report, beyond the check and the message.

use std::io::{BufRead as _, BufReader};
use std::path::Path;

use mettle_checker::context::Context;
use mettle_checker::history::{self, Limits};
use mettle_reports::verdict::{Finding, Verdict};
use serde::{Deserialize, Serialize};

use crate::Requests;

/// These only say how a run ends.
const ENDINGS: [&str; 2] = ["epilogue", "early_end"];

/// The request that went wrong, and the actions of the run. After a complete shrink, the failure needs them all.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Circumstances {
    /// The tags of the request's shape. Empty if no request of the traffic is to blame.
    pub request: Vec<String>,
    /// The kinds of fault that fired, and the directed tests that ran.
    pub actions: Vec<String>,
}

impl Circumstances {
    /// Describes a finding of the run in `report`. A history that is missing, or is not one of etcd's API, has no tags.
    pub fn of(report: &Path, verdict: &Verdict, finding: &Finding) -> Circumstances {
        let fired =
            verdict.faults.iter().filter(|it| it.fired > 0 && !ENDINGS.contains(&&*it.name));
        let mut actions: Vec<String> =
            fired.map(|it| &it.name).chain(&verdict.directed_tests).cloned().collect();
        actions.sort_unstable();
        Circumstances { request: request(report, finding).unwrap_or_default(), actions }
    }
}

fn request(report: &Path, finding: &Finding) -> Option<Vec<String>> {
    finding.records.first()?;
    let path = report.join("history.ndjson");
    let records = history::read_file(&path, Limits::default()).ok()?.records;
    let header = BufReader::new(std::fs::File::open(&path).ok()?).lines().next()?.ok()?;
    let context = Context::from_header(header.as_bytes()).ok()?.unwrap_or_default();
    let plan = mettle_scenarios::file::read_text(&report.join("plan.json")).ok()?;
    let traffic_ns = plan.parse::<serde_json::Value>().ok()?["duration_ns"].as_u64()?;
    let requests = Requests::new(&records, &context.sent);
    // The simulator's own requests after the traffic reveal any damage, whatever their shape.
    let subject = requests.evidence(finding).next().filter(|it| it.call_ns <= traffic_ns)?;
    Some(requests.shape(subject).into_iter().collect())
}
