//! Merges the buckets of a sweep that have the same check and message, whatever their faults.

use mettle_checker::words::count;
use mettle_scenarios::checks;
use serde::{Deserialize, Serialize};

use super::FOLDER;

/// Failures with the same check, message and kinds of faults, as `sweep --json` lists them.
#[derive(Deserialize)]
pub(super) struct Bucket {
    checker: String,
    clause: String,
    count: u64,
    first: Failure,
    /// A [`Small`], or the reason why there is none.
    #[serde(default)]
    shrunk: serde_json::Value,
}

#[derive(Deserialize)]
struct Failure {
    seed: u64,
    verdict: String,
    reason: String,
    report: Option<String>,
    repro: String,
}

/// Failures with the same check and message, and one example.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Group {
    pub(super) verdict: String,
    pub(super) checker: String,
    /// The message without its numbers.
    pub(super) sentence: String,
    pub(super) count: u64,
    pub(super) first_seed: u64,
    pub(super) reason: String,
    /// The command that reproduces the example.
    pub(super) repro: String,
    /// The example's report, relative to the nightly page.
    pub(super) report: Option<String>,
    #[serde(default)]
    pub(super) small: Option<Small>,
}

/// The shrunk example of a group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Small {
    pub(super) left: Left,
    /// Whether each remaining fault and operation is known to be needed.
    pub(super) complete: bool,
    /// Its report, relative to the nightly page.
    pub(super) report: String,
    pub(super) repro: String,
}

/// The size of a shrunk run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Left {
    faults: usize,
    operations: usize,
}

impl Small {
    /// Its size, as in `1 fault, 2 operations`.
    pub(super) fn words(&self) -> String {
        let end = if self.complete { "" } else { ", and perhaps fewer" };
        format!(
            "{}, {}{end}",
            count(self.left.faults, "fault"),
            count(self.left.operations, "operation")
        )
    }
}

impl Group {
    /// Whether the verdict is unknown, which is no failure of the server.
    pub(super) fn is_undecided(&self) -> bool {
        self.verdict == "unknown"
    }
}

/// The groups of these buckets. The example of each is a shrunk one if possible, or else one with a report.
pub(super) fn of(mut buckets: Vec<Bucket>) -> Vec<Group> {
    buckets.sort_by_key(|it| (!it.shrunk.is_object(), it.first.report.is_none(), it.first.seed));
    let mut groups: Vec<Group> = Vec::new();
    for Bucket { checker, clause: sentence, count, first, shrunk } in buckets {
        let Failure { seed: first_seed, verdict, reason, report, repro } = first;
        let checker = checks::id(&checker).to_owned();
        let is_same = |it: &&mut Group| {
            (&it.verdict, &it.checker, &it.sentence) == (&verdict, &checker, &sentence)
        };
        if let Some(group) = groups.iter_mut().find(is_same) {
            group.count += count;
            continue;
        }
        let small = serde_json::from_value(shrunk)
            .ok()
            .map(|it: Small| Small { report: link(&it.report), ..it });
        let report = report.as_deref().map(link);
        groups.push(Group {
            verdict,
            checker,
            sentence,
            count,
            first_seed,
            reason,
            repro,
            report,
            small,
        });
    }
    groups
}

/// A path from the workspace root, as a link from the nightly page.
fn link(path: &str) -> String {
    path.strip_prefix(FOLDER).map_or_else(|| format!("../../{path}"), |rest| rest[1..].to_owned())
}
