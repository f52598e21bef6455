//! Describes the failures of a sweep, and groups them by [signature](super::signature).

use std::cmp::Reverse;

use mettle_checker::{anomaly, display};
use mettle_scenarios::checks;
use serde::{Deserialize, Serialize};

use super::signature::Signature;
use crate::verdict::{Bucket, Finding, QUOTING};

/// The maximum length of a title that quotes a message, in characters.
const TITLE_CHARS: usize = 160;

/// The failed runs with the same check and message, and one example.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Failure {
    /// The name of the verdict, or `error` if the harness failed.
    pub verdict: String,
    /// The check's id.
    pub checker: String,
    /// The message without the values that vary between runs.
    pub sentence: String,
    /// The number of runs.
    pub count: u64,
    /// The example's seed.
    pub first_seed: u64,
    /// The example's message.
    pub reason: String,
    /// The example's kind of violation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<String>,
    /// The message with which a node of the example exited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fatal_message: Option<String>,
    /// What a client saw, if the check is one of the members' internal state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seen: Option<String>,
    /// What the check verifies.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// The command that reproduces the example.
    pub repro: String,
    /// The example's report directory.
    pub report: Option<String>,
    /// The example after shrinking.
    pub small: Option<Shrunk>,
    /// The operation, options and wire forms of the request that went wrong; in the shrunk run, if there is one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub request: Vec<String>,
    /// The kinds of fault and the directed tests of that run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<String>,
    /// Whether the message quotes the system, so that only [`Failure::sentence`] tells causes apart.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_quoted: bool,
}

/// A failed run that `shrink` has reduced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shrunk {
    left: Size,
    /// Whether the search finished.
    pub complete: bool,
    /// The directory of its report.
    pub report: String,
    pub(super) repro: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Size {
    faults: usize,
    operations: usize,
}

/// The failures that probably have one cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// The check and the kind of violation, such as `epoch.durable: lost write`.
    pub title: String,
    /// What identifies the cause. The same bug has the same text in another sweep, if both or neither shrank it.
    #[serde(default)]
    pub signature: String,
    /// The number of runs.
    pub count: u64,
    /// One entry per message, starting with the best example. Never empty.
    pub messages: Vec<Failure>,
}

impl Shrunk {
    /// Describes a shrunk run. It is `complete` if every remaining fault and operation is necessary.
    pub fn new(
        faults: usize,
        operations: usize,
        complete: bool,
        report: &str,
        repro: &str,
    ) -> Self {
        Shrunk {
            left: Size { faults, operations },
            complete,
            report: report.into(),
            repro: repro.into(),
        }
    }

    /// Formats the size, such as `1 fault, 2 operations`.
    pub fn size_text(&self) -> String {
        let end = if self.complete { "" } else { ", may shrink further" };
        format!(
            "{}, {}{end}",
            display::count(self.left.faults, "fault"),
            display::count(self.left.operations, "operation")
        )
    }
}

impl Failure {
    /// Describes one failed run without a report.
    pub fn new(verdict: &str, bucket: &Bucket, seed: u64, finding: &Finding, repro: &str) -> Self {
        Failure {
            verdict: verdict.into(),
            checker: checks::id(&bucket.checker).into(),
            sentence: bucket.clause.clone(),
            count: 1,
            first_seed: seed,
            reason: finding.reason.clone(),
            anomaly: finding.anomaly.clone(),
            fatal_message: finding.fatal_message.clone(),
            repro: repro.into(),
            ..Failure::default()
        }
    }

    /// Rewrites the paths of the reports, to make them relative to a page.
    pub fn relink(&mut self, link: impl Fn(&str) -> String) {
        for path in self.report.iter_mut().chain(self.small.iter_mut().map(|it| &mut it.report)) {
            *path = link(path);
        }
    }

    /// Returns the kind of violation, unless only the message tells causes apart, as with two panics.
    pub(super) fn anomaly(&self) -> Option<&str> {
        let is_generic =
            self.is_quoted || self.verdict == "error" || QUOTING.contains(&&*self.checker);
        // The records of earlier releases have only the message.
        self.anomaly.as_deref().or_else(|| anomaly::split(&self.reason).0).filter(|_| !is_generic)
    }

    fn title(&self) -> String {
        let what = self.anomaly().or(self.reason.lines().next()).unwrap_or_default();
        format!("{}: {}", self.checker, display::fitted(what, TITLE_CHARS))
    }

    /// Returns whether the failure needs every action and option that it lists.
    pub(super) fn is_minimal(&self) -> bool {
        self.small.as_ref().is_some_and(|it| it.complete)
    }
}

impl Group {
    /// Describes the group in one line. That begins with its example's `headline`, unless only the message tells its cause.
    pub fn row(&self, headline: Option<String>) -> String {
        let example = &self.messages[0];
        let headline = headline.filter(|_| example.anomaly().is_some());
        headline.map_or_else(|| self.title.clone(), |it| it + &Signature::of(example).needs())
    }
}

/// Groups failures, the most frequent first and undecided runs last. An example is a shrunk run if possible, or else
/// a run with a report.
///
/// Completely shrunk failures share a group if their signatures are equal. Any other failure joins the first of those
/// groups whose needs its run meets.
pub fn groups(failures: &[Failure]) -> Vec<Group> {
    let mut failures = failures.to_vec();
    failures.sort_by_key(|it| {
        (!it.is_minimal(), it.small.is_none(), it.report.is_none(), it.first_seed)
    });
    let mut groups: Vec<(Signature, Group)> = Vec::new();
    for failure in failures {
        let own = Signature::of(&failure);
        let fitting = groups.iter_mut().filter(|(it, _)| *it == own || it.explains(&failure));
        let has_message =
            |group: &Group| group.messages.iter().any(|it| it.sentence == failure.sentence);
        let Some((_, group)) = fitting.min_by_key(|(_, group)| !has_message(group)) else {
            let title = format!("{}{}", failure.title(), own.needs());
            let (signature, count) = (own.to_string(), failure.count);
            groups.push((own, Group { title, signature, count, messages: vec![failure] }));
            continue;
        };
        group.count += failure.count;
        match group.messages.iter_mut().find(|it| it.sentence == failure.sentence) {
            Some(known) => known.count += failure.count,
            None => group.messages.push(failure),
        }
    }
    let mut groups: Vec<Group> = groups.into_iter().map(|(_, group)| group).collect();
    groups.sort_by_key(|it| (it.messages[0].verdict == "unknown", Reverse(it.count)));
    groups
}
