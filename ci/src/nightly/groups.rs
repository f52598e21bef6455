//! Groups a sweep's failures by check and message, regardless of which faults were injected.

use mettle_checker::display::count;
use mettle_scenarios::checks;
use serde::{Deserialize, Serialize};

use super::OUTPUT_DIR;

/// Failures with the same check, message and kinds of faults, as `sweep --json` lists them.
#[derive(Deserialize)]
pub(super) struct Bucket {
    checker: String,
    clause: String,
    count: u64,
    first: Failure,
    /// A [`Shrunk`], or the reason why the failure was not shrunk.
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
    /// The finding's message without the values that vary between runs.
    pub(super) sentence: String,
    pub(super) count: u64,
    pub(super) first_seed: u64,
    pub(super) reason: String,
    /// The command that reproduces the example.
    pub(super) repro: String,
    /// The example's report, relative to the nightly page.
    pub(super) report: Option<String>,
    #[serde(default)]
    pub(super) small: Option<Shrunk>,
}

/// A group's example failure, after `shrink` has minimised it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Shrunk {
    pub(super) left: Left,
    /// Whether shrinking finished, so that every remaining fault and operation is necessary.
    pub(super) complete: bool,
    /// The shrunk run's report directory, relative to the nightly page.
    pub(super) report: String,
    pub(super) repro: String,
}

/// The size of a shrunk run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Left {
    faults: usize,
    operations: usize,
}

impl Shrunk {
    /// Formats the size of the shrunk run, such as `1 fault, 2 operations`.
    pub(super) fn size_text(&self) -> String {
        let end = if self.complete { "" } else { ", may shrink further" };
        format!(
            "{}, {}{end}",
            count(self.left.faults, "fault"),
            count(self.left.operations, "operation")
        )
    }
}

impl Group {
    /// Returns whether the verdict is `unknown`, which does not imply a bug in the server.
    pub(super) fn is_undecided(&self) -> bool {
        self.verdict == "unknown"
    }
}

/// Merges buckets into groups. Each group's example is a shrunk run if possible, or else a run with a report.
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
            .map(|it: Shrunk| Shrunk { report: link(&it.report), ..it });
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

/// Converts a path relative to the workspace root into a link from the nightly page.
fn link(path: &str) -> String {
    // The link stays inside `target`, so that it also works in a copy of that directory.
    let beside = || format!("../{}", path.strip_prefix("target/").unwrap_or(path));
    path.strip_prefix(OUTPUT_DIR).map_or_else(beside, |rest| rest[1..].to_owned())
}
