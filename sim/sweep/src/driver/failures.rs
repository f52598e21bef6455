//! Groups a sweep's failures into buckets of likely duplicates, with one example each.
//!
//! A bucket's key is the failed check, its message without run-specific details, the kinds of fault in the plan, and the
//! shape of the request that went wrong.
//! The example is the failure with the lowest seed, so it does not depend on parallelism. Only the example keeps its
//! report, so that many failures do not fill the disk.
//!
//! In a swarm nearly every plan has a different set of faults, so one bug fills many buckets. Only the first few of
//! those keep a report.

use std::collections::BTreeMap;

use std::path::Path;

use mettle_page::verdict::VerdictView;
use mettle_reports::commands::Commands;
use mettle_reports::verdict::{Bucket, Finding};
use mettle_reports::{checks, sweep, view};

use serde::{Deserialize, Serialize};

use crate::{Circumstances, Outcome, PlanSize, RunRecord, count};

/// Maximum number of buckets with the same check and message that keep a report.
const REPORTS_PER_MESSAGE: usize = 3;

/// Maximum number of reports per sweep.
const REPORTS_MAX: usize = 60;

/// The key of a bucket.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct BucketKey {
    /// The failed check and its normalized message.
    #[serde(flatten)]
    pub(super) bucket: Bucket,
    /// The kinds of fault in the plan.
    pub(super) faults: Vec<String>,
    /// The tags of the request that went wrong.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    request: Vec<String>,
    /// The directed tests that ran.
    #[serde(skip)]
    tests: Vec<String>,
}

impl BucketKey {
    /// Returns the bucket key of a run, if it failed.
    pub(super) fn of(ended: &RunRecord) -> Option<BucketKey> {
        let (_, finding) = ended.finding()?;
        let tests = match &ended.judged {
            Outcome::Verdict(verdict) => verdict.directed_tests.clone(),
            Outcome::Error(_) => Vec::new(),
        };
        let (bucket, faults) = match &ended.cause {
            Some(cause) => (cause.bucket.clone(), Vec::new()),
            None => (Bucket::of(&finding), ended.faults.clone()),
        };
        Some(BucketKey { bucket, faults, request: ended.request.clone(), tests })
    }

    /// Returns whether two buckets share their limit of reports. Another RPC may have a bug of its own.
    fn is_like(&self, other: &BucketKey) -> bool {
        let is_streamed = |kind: &BucketKey| kind.request.iter().any(|it| it == "RangeStream");
        self.bucket == other.bucket && is_streamed(self) == is_streamed(other)
    }
}

/// A run that did not pass.
#[derive(Clone, Debug, Serialize)]
pub(super) struct FailedRun {
    scenario: String,
    seed: u64,
    verdict: &'static str,
    checker: String,
    reason: String,
    /// The report directory. Only a bucket's example has one, and only within the report limits.
    report: Option<String>,
    repro: String,
    #[serde(skip)]
    faults: Vec<String>,
    #[serde(skip)]
    is_quoted: bool,
    /// The finding, the rule that it breaks, and the verdict. Only a bucket's example has them.
    #[serde(skip)]
    example: Option<Box<(Finding, Option<&'static str>, VerdictView)>>,
}

/// A bucket's key, failure count and example.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Group {
    #[serde(flatten)]
    pub(super) kind: BucketKey,
    count: u64,
    /// The failure with the lowest seed.
    first: FailedRun,
    /// The result of shrinking the example, with `--shrink`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) shrunk: Option<ShrinkOutcome>,
}

/// A run that has been shrunk.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Shrunk {
    /// Whether the search finished.
    pub complete: bool,
    /// What is left of the plan.
    pub left: PlanSize,
    /// The directory of the smallest plan and its report.
    pub report: String,
    /// The command that runs it.
    pub repro: String,
    /// The sizes after and before, as text.
    #[serde(default)]
    pub sizes: String,
    /// What the failure still needs.
    #[serde(flatten)]
    pub needs: Circumstances,
}

/// The result of shrinking a bucket's example.
#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
pub(super) enum ShrinkOutcome {
    /// The shrunk run.
    Run(Box<Shrunk>),
    /// The reason why shrinking failed.
    None(String),
}

/// The effect of adding a failure to its bucket.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Placement {
    /// Whether the failure became the bucket's example.
    pub(super) is_first: bool,
    /// A report directory that is no longer needed and should be deleted.
    pub(super) spare: Option<String>,
}

/// All failures of a sweep.
#[derive(Debug, Default)]
pub(super) struct Buckets {
    failures: Vec<FailedRun>,
    /// For each bucket, its number of failures, and the index of its example in `failures`.
    kinds: BTreeMap<BucketKey, (u64, usize)>,
    /// The buckets whose example may keep its report.
    reported: Vec<BucketKey>,
    /// The results of `--shrink` so far.
    small: BTreeMap<BucketKey, ShrinkOutcome>,
}

impl Buckets {
    /// Adds a run, if it failed.
    pub(super) fn add(&mut self, ended: &RunRecord) -> Placement {
        let (Some((verdict, finding)), Some(kind)) = (ended.finding(), BucketKey::of(ended)) else {
            return Placement::default();
        };
        let is_first = self.would_be_example(ended, &kind);
        let is_of_etcd = matches!(&ended.judged, Outcome::Verdict(verdict) if verdict.is_of_etcd());
        let rule =
            if is_of_etcd { checks::meaning } else { checks::general_meaning }(&finding.checker);
        let mut failure = FailedRun {
            example: is_first.then(|| Box::new((finding.clone(), rule, ended.view()))),
            scenario: ended.scenario.clone(),
            seed: ended.seed,
            verdict,
            report: ended.report.clone(),
            repro: ended.repro.clone(),
            checker: finding.checker,
            reason: finding.reason,
            faults: ended.faults.clone(),
            is_quoted: ended.cause.as_ref().is_some_and(|cause| cause.is_quoted),
        };
        let mut spare = failure.report.take_if(|_| !is_first || !self.has_slot(&kind));
        if failure.report.is_some() && !self.reported.contains(&kind) {
            self.reported.push(kind.clone());
        }
        let own = self.failures.len();
        self.failures.push(failure);
        let (runs, example) = self.kinds.entry(kind).or_insert((0, own));
        *runs += 1;
        if is_first && *example != own {
            spare = spare.or(self.failures[std::mem::replace(example, own)].report.take());
        }
        Placement { is_first, spare }
    }

    /// Returns whether a run failed, and [`Buckets::add`] would keep its report.
    pub(super) fn wants_report(&self, run: &RunRecord) -> bool {
        BucketKey::of(run)
            .is_some_and(|kind| self.would_be_example(run, &kind) && self.has_slot(&kind))
    }

    fn would_be_example(&self, run: &RunRecord, kind: &BucketKey) -> bool {
        let example = self.kinds.get(kind).map(|(_, index)| &self.failures[*index]);
        example.is_none_or(|first| (run.seed, &run.scenario) < (first.seed, &first.scenario))
    }

    /// Returns whether the limits allow the bucket a report.
    fn has_slot(&self, kind: &BucketKey) -> bool {
        let alike = self.reported.iter().filter(|other| kind.is_like(other)).count();
        self.reported.contains(kind)
            || (alike < REPORTS_PER_MESSAGE && self.reported.len() < REPORTS_MAX)
    }

    /// Returns a bucket that is yet to be shrunk, and the report of its example.
    pub(super) fn next_to_shrink(&self) -> Option<(BucketKey, String)> {
        with_examples(&self.groups())
            .find_map(|(_, it)| Some((it.kind.clone(), it.to_shrink()?.to_owned())))
    }

    /// Records the result of shrinking a bucket's example.
    pub(super) fn shrunk(&mut self, kind: BucketKey, small: ShrinkOutcome) {
        self.small.insert(kind, small);
    }

    pub(super) fn is_shrunk(&self, kind: &BucketKey) -> bool {
        self.small.contains_key(kind)
    }

    /// Returns all failures in the order in which they were added.
    pub(super) fn failures(&self) -> &[FailedRun] {
        &self.failures
    }

    /// Returns all buckets, largest first.
    pub(super) fn groups(&self) -> Vec<Group> {
        let group = |(kind, (count, first)): (&BucketKey, &(u64, usize))| Group {
            kind: kind.clone(),
            count: *count,
            first: self.failures[*first].clone(),
            shrunk: self.small.get(kind).cloned(),
        };
        let mut groups: Vec<Group> = self.kinds.iter().map(group).collect();
        groups.sort_by_key(|group| std::cmp::Reverse(group.count));
        groups
    }
}

/// Combines the buckets that probably have one cause.
pub(super) fn by_cause(buckets: &[Group]) -> Vec<sweep::Group> {
    sweep::groups(&buckets.iter().map(Group::failure).collect::<Vec<_>>())
}

/// Returns those groups, each with the bucket of its best example.
fn with_examples(buckets: &[Group]) -> impl Iterator<Item = (sweep::Group, &Group)> {
    by_cause(buckets).into_iter().map(|group| {
        let best = &group.messages[0];
        let is_best = |bucket: &&Group| {
            bucket.first.repro == best.repro && bucket.kind.bucket.clause == best.sentence
        };
        let example = buckets.iter().find(is_best).expect("a group consists of the buckets");
        (group, example)
    })
}

/// Returns the verdict of an example of each cause, with the commands of `tool`.
pub(super) fn views(buckets: &[Group], tool: &str) -> Vec<VerdictView> {
    with_examples(buckets).map(|(_, example)| example.view(tool)).collect()
}

/// Returns whether a run with this verdict can be shrunk. Unknown verdicts and harness errors cannot.
pub(super) fn can_shrink(verdict: &str) -> bool {
    ["broken", "no_convergence"].contains(&verdict)
}

/// Returns a notice if some groups have no report because of the limits. Harness errors are not counted.
pub(super) fn unreported(buckets: &[Group]) -> Option<String> {
    let lacks = |example: &sweep::Failure| example.report.is_none() && example.verdict != "error";
    let lacking = by_cause(buckets).iter().filter(|it| lacks(&it.messages[0])).count() as u64;
    (lacking > 0).then(|| {
        format!(
            "no report for {}: the limits are {REPORTS_PER_MESSAGE} reports per message and \
             {REPORTS_MAX} per sweep; the page has the command that writes each",
            count(lacking, "failure group")
        )
    })
}

impl Shrunk {
    /// Formats [`Shrunk::sizes`].
    pub fn sizes(left: &str, before: &str) -> String {
        if left == before {
            format!("not at all: it still has {left}")
        } else {
            format!("to {left}; from {before}")
        }
    }

    /// Returns the verdict of the smallest run, for the finding of `check`. `original` is the report that was shrunk.
    pub fn view(
        &self,
        check: Option<&str>,
        original: &Path,
        tool: &str,
    ) -> std::io::Result<VerdictView> {
        let report = Path::new(&self.report);
        let commands = Commands {
            again: self.repro.clone(),
            shrink: String::new(),
            ..Commands::of(tool, report)
        };
        let mut view = view::of_report(report, check, &commands)?;
        view.rows.retain(|(label, _)| *label != "run");
        view.rows.insert(0, ("shrunk", self.sizes.clone()));
        view.rows.extend((!self.complete).then(|| ("resume", Commands::of(tool, original).shrink)));
        Ok(view)
    }
}

impl Group {
    /// Returns the example's report, if it can be shrunk and has not been yet.
    fn to_shrink(&self) -> Option<&str> {
        let is_open = self.shrunk.is_none() && can_shrink(self.first.verdict);
        self.first.report.as_deref().filter(|_| is_open)
    }

    /// Converts the bucket for grouping by cause.
    pub(super) fn failure(&self) -> sweep::Failure {
        let FailedRun { verdict, seed, repro, report, example, .. } = &self.first;
        let (finding, rule, view) = &**example.as_ref().expect("a bucket keeps its example");
        let mut failure = sweep::Failure::new(verdict, &self.kind.bucket, *seed, finding, repro);
        failure.rule = rule.map(str::to_owned);
        failure.seen = view.cause.as_ref().map(|_| view.findings[0].reason.clone());
        (failure.count, failure.report) = (self.count, report.clone());
        failure.request.clone_from(&self.kind.request);
        failure.actions = [&self.first.faults[..], &self.kind.tests].concat();
        failure.is_quoted = self.first.is_quoted;
        if let Some(ShrinkOutcome::Run(it)) = &self.shrunk {
            (failure.request, failure.actions) =
                (it.needs.request.clone(), it.needs.actions.clone());
            failure.small = Some(sweep::Shrunk::new(
                it.left.faults as usize,
                it.left.operations as usize,
                it.complete,
                &it.report,
                &it.repro,
            ));
        }
        failure
    }

    /// Returns the verdict of the example: of its smallest run or its report, if that is on this machine.
    fn view(&self, tool: &str) -> VerdictView {
        let FailedRun { report, repro, example, .. } = &self.first;
        let stored = report.as_deref().map(Path::new).and_then(|report| {
            if let Some(ShrinkOutcome::Run(shrunk)) = &self.shrunk {
                return shrunk.view(None, report, tool).ok();
            }
            view::of_report(
                report,
                None,
                &Commands { again: repro.clone(), ..Commands::of(tool, report) },
            )
            .ok()
        });
        let mut view = stored
            .unwrap_or_else(|| example.as_ref().expect("a bucket keeps its example").2.clone());
        let point = example
            .iter()
            .flat_map(|it| &it.2.rows)
            .find(|(label, _)| *label == crate::record::CRASH_POINT);
        view.rows.splice(..0, point.filter(|row| !view.rows.contains(row)).cloned());
        if let Some(ShrinkOutcome::None(why)) = &self.shrunk {
            view.rows.insert(0, ("not shrunk", why.clone()));
        }
        view
    }
}

#[cfg(test)]
mod tests;
