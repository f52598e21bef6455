//! Failures that are one and the same as far as a sweep can tell, with one example each.
//!
//! A bucket is what was broken, the sentence without what differs from run to run, and the kinds of
//! faults in the plan. The example is the failure with the lowest seed: how many runs are made at a
//! time does not matter. Only the example has a report, so that a bad night does not fill the disk.
//!
//! In a swarm nearly every plan has other kinds of faults, so one bug fills many buckets. Only the
//! buckets that are found first keep a report.

use std::collections::btree_map::{BTreeMap, Entry};
use std::fmt::Write as _;
use std::path::Path;

use mettle_reports::verdict::{Bucket, Finding};
use serde::Serialize;

use super::super::report_folder::page_at;
use super::super::repro;
use super::super::shrink::Shrunk;
use super::ended::Ended;
use super::shrunk::can_shrink;
use super::tally::count;

/// So many buckets with the same guarantee and sentence keep a report.
const REPORTS_ALIKE: usize = 3;

/// So many buckets of a sweep keep a report.
const REPORTS_MAX: usize = 60;

/// What the failures of a bucket have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Kind {
    /// The guarantee and the sentence.
    #[serde(flatten)]
    pub(super) bucket: Bucket,
    /// The kinds of faults in the plan.
    pub(super) faults: Vec<String>,
}

impl Kind {
    /// Of a run and what was found in it.
    pub(super) fn of(ended: &Ended, finding: &Finding) -> Kind {
        Kind { bucket: finding.bucket(), faults: ended.faults.clone() }
    }
}

/// A run that did not pass.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Failure {
    scenario: String,
    seed: u64,
    verdict: &'static str,
    checker: String,
    reason: String,
    /// The folder of the second run's report: the example of a bucket has one, if there is room.
    report: Option<String>,
    repro: String,
}

/// Several failures of one kind.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Group {
    #[serde(flatten)]
    pub(super) kind: Kind,
    count: u64,
    /// The failure with the lowest seed.
    first: Failure,
    /// What is left of it after `--shrink`, or why there is nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) shrunk: Option<Small>,
}

/// What came of `--shrink`.
#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
pub(super) enum Small {
    /// The run that is left.
    Run(Box<Shrunk>),
    /// Why there is none.
    None(String),
}

/// What a failure is to its bucket.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Place {
    /// Whether it is the example from now on.
    pub(super) is_first: bool,
    /// The folder of a report that nobody needs any more.
    pub(super) spare: Option<String>,
}

/// All failures of a sweep.
#[derive(Debug, Default)]
pub(super) struct Buckets {
    failures: Vec<Failure>,
    /// How many there are of each kind, and the place of the example.
    kinds: BTreeMap<Kind, (u64, usize)>,
    /// The buckets whose example may keep its report.
    reported: Vec<Kind>,
    /// What came of `--shrink` so far.
    small: BTreeMap<Kind, Small>,
}

impl Buckets {
    /// Adds a run, if it failed.
    pub(super) fn add(&mut self, ended: &Ended) -> Place {
        let Some((verdict, finding)) = ended.finding() else { return Place::default() };
        let mut failure = Failure {
            scenario: ended.scenario.clone(),
            seed: ended.seed,
            verdict,
            report: ended.report.clone(),
            repro: ended.repro.clone(),
            checker: finding.checker.clone(),
            reason: finding.reason.clone(),
        };
        let kind = Kind::of(ended, &finding);
        let unwanted = failure.report.take_if(|_| !self.admit(&kind));
        let own = self.failures.len();
        let place = match self.kinds.entry(kind) {
            Entry::Vacant(entry) => {
                entry.insert((1, own));
                Place { is_first: true, spare: None }
            }
            Entry::Occupied(mut entry) => {
                let (count, first) = entry.get_mut();
                *count += 1;
                let example = &mut self.failures[*first];
                let is_first =
                    (failure.seed, &failure.scenario) < (example.seed, &example.scenario);
                let later = if is_first { example } else { &mut failure };
                let spare = later.report.take();
                if is_first {
                    *first = own;
                }
                Place { is_first, spare }
            }
        };
        self.failures.push(failure);
        Place { spare: unwanted.or(place.spare), ..place }
    }

    /// Gives a bucket room for a report, if room is left. Answers whether the bucket has room.
    fn admit(&mut self, kind: &Kind) -> bool {
        if self.reported.contains(kind) {
            return true;
        }
        let alike = self.reported.iter().filter(|other| other.bucket == kind.bucket).count();
        let has_room = alike < REPORTS_ALIKE && self.reported.len() < REPORTS_MAX;
        if has_room {
            self.reported.push(kind.clone());
        }
        has_room
    }

    /// Keeps what came of the search for the smallest run of a bucket.
    pub(super) fn shrunk(&mut self, kind: Kind, small: Small) {
        self.small.insert(kind, small);
    }

    /// Every failure, as they came.
    pub(super) fn failures(&self) -> &[Failure] {
        &self.failures
    }

    /// Every bucket, the one with most failures first.
    pub(super) fn groups(&self) -> Vec<Group> {
        let group = |(kind, (count, first)): (&Kind, &(u64, usize))| Group {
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

/// The line that tells of buckets without a report. A run that the harness could not make has none anyway.
pub(super) fn unreported(groups: &[Group]) -> Option<String> {
    let lacks = |group: &&Group| group.first.report.is_none() && group.first.verdict != "error";
    let lacking = groups.iter().filter(lacks).count() as u64;
    (lacking > 0).then(|| {
        format!(
            "no report for {} below: a sweep keeps {REPORTS_ALIKE} for one sentence and \
             {REPORTS_MAX} in all; the command after `reproduce` writes the report",
            count(lacking, "failure group")
        )
    })
}

impl Small {
    /// The line that tells of the smallest run of a bucket.
    pub(super) fn line(&self, kind: &Kind) -> String {
        match self {
            Small::Run(shrunk) => {
                format!("shrunk: {}: {}; {}", kind.bucket, shrunk.left, shrunk.repro)
            }
            Small::None(why) => {
                format!("not shrunk: {}: {}", kind.bucket, why.lines().next().unwrap_or_default())
            }
        }
    }
}

impl Group {
    /// The report to shrink and the checker to keep to, unless that was done or cannot be done.
    pub(super) fn to_shrink(&self) -> Option<(&str, &str)> {
        let Failure { verdict, report, checker, .. } = &self.first;
        let is_open = self.shrunk.is_none() && can_shrink(verdict);
        report.as_deref().filter(|_| is_open).map(|report| (report, checker.as_str()))
    }

    /// The entry of the bucket on the page of a sweep.
    pub(super) fn entry(&self) -> String {
        let Group { kind, count: all, first, shrunk } = self;
        let mut entry = format!("\n{}  {}  {}", first.verdict, count(*all, "run"), kind.bucket);
        let mut row = |name: &str, value: &str| {
            let _ = write!(entry, "\n  {name:<11}{value}");
        };
        if !kind.faults.is_empty() {
            row("faults", &kind.faults.join(", "));
        }
        row("first", &format!("{} seed {}", first.scenario, first.seed));
        row("reason", first.reason.lines().next().unwrap_or_default());
        if let Some(folder) = &first.report {
            row("report", &format!("{folder}/index.html"));
        }
        row("reproduce", &first.repro);
        match shrunk {
            Some(Small::Run(shrunk)) => {
                row("left", &shrunk.left.to_string());
                row("shrunk", &shrunk.repro);
                row("its page", &page_at(Path::new(&shrunk.report), &kind.bucket.checker));
                if let Some(folder) = first.report.as_ref().filter(|_| !shrunk.complete) {
                    row("smaller", &repro::shrink(Path::new(folder)));
                }
            }
            Some(Small::None(why)) => row("not shrunk", why),
            None => {}
        }
        entry
    }
}

#[cfg(test)]
mod tests;
