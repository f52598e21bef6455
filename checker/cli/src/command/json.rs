//! `--json`: prints one line of JSON per history.

use mettle_page::verdict::VerdictView;
use std::collections::BTreeMap;

use mettle_check::import::Recording;
use mettle_checker::build::Build;
use mettle_checker::{Examination, Report, Skipped};
use serde::Serialize;
use serde_json::{Value, json};

use super::checked::Checked;

#[derive(Serialize)]
struct Line<'a> {
    file: &'a str,
    #[serde(flatten)]
    report: Report,
    /// The checks that had no case, which the report omits.
    not_tested: Vec<&'static str>,
    /// What was checked only in part.
    not_checked: &'a Skipped,
    /// How often each excuse was used.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    excuses: BTreeMap<&'static str, u64>,
    /// Entries of the file that were not checked.
    skipped: u64,
    /// The model of a Jepsen-style log.
    #[serde(skip_serializing_if = "Option::is_none")]
    model: Option<String>,
    /// The details of a model that needs no search.
    #[serde(skip_serializing_if = "Option::is_none")]
    workload: Option<Value>,
    build: Build,
}

#[derive(Serialize)]
struct ErrorLine<'a> {
    file: &'a str,
    verdict: &'static str,
    error: Bad<'a>,
    build: Build,
}

#[derive(Serialize)]
struct Bad<'a> {
    /// The file that caused the error, which may be inside a directory named on the command line.
    file: &'a str,
    line: Option<u64>,
    cause: &'a str,
    remedy: &'a str,
}

/// Returns the JSON line `{"file":…,"verdict":"legal",…}`. The verdict is `"error"` for an unreadable file.
pub(crate) fn line(judged: &Checked, view: Option<&VerdictView>) -> String {
    let file = &judged.file[..];
    let build = Build::current();
    let json = match &judged.outcome {
        Ok((recording, Examination { report, skipped, .. })) => {
            let model =
                if let Recording::Log(log) = recording { Some(log.model.name()) } else { None };
            let (mut report, not_tested) = (report.clone(), judged.not_tested());
            report.checks.retain(|check| !not_tested.contains(&check.name));
            serde_json::to_value(&Line {
                file,
                report,
                not_tested,
                skipped: recording.skipped(),
                not_checked: skipped,
                excuses: skipped.excuses().collect(),
                model,
                workload: judged.workload().map(workload),
                build,
            })
        }
        Err(error) => {
            let bad = Bad {
                file: &error.file,
                line: error.line,
                cause: &error.cause,
                remedy: &error.remedy,
            };
            serde_json::to_value(&ErrorLine { file, verdict: "error", error: bad, build })
        }
    };
    let own = json.expect("a report serializes to JSON");
    view.map_or_else(|| own.to_string(), |view| view.json(&own).to_string())
}

fn workload(verdict: &mettle_workloads::Verdict) -> Value {
    let tolerated = verdict.tolerated;
    json!({
        "cycle": verdict.cycle(),
        "stale_reads": tolerated.stale_reads,
        "lag_ns": tolerated.lag_ns,
        "lost_writes": tolerated.lost_writes,
        "lost_age_ns": tolerated.lost_age_ns,
        "redeliveries": tolerated.redeliveries,
        "not_checked": verdict.not_checked_lines().collect::<Vec<_>>(),
    })
}
