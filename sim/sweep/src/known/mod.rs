//! Known failures: violations that are counted, and do not fail their run. `docs/known-failures.md` has the format.
//!
//! | module | purpose |
//! |---|---|
//! | `file` | reads a list, and refuses a wide signature |
//! | `signature` | matches one finding |
//! | `fault_condition` | matches one fault of a signature |
//! | `exposure` | sums what the matches cost a sweep |
//! | `draft` | writes an entry for a report |

mod draft;
mod exposure;
mod fault_condition;
mod file;
mod signature;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use mettle_checker::history::{Op, Record};
use mettle_excuses::Release;
use mettle_reports::sweep::{Failure, KnownRuns};
use mettle_reports::timeline::FaultSpan;
use mettle_reports::verdict::{Finding, NOT_CHECKED, Status, Verdict};
use mettle_scenarios::{Plan, checks};

use crate::Requests;
pub use draft::draft;
pub use exposure::Exposure;

use file::Entry;
pub use file::{FILE, read};
pub use signature::{Extent, fatal_clause};

/// Precedes an entry's name in [`Verdict::seen`], for its number of findings.
const COUNTER: &str = "known ";

/// Precedes an entry's name in [`Verdict::seen`], for the hundredths of a matching run that this run allows a sweep.
const ALLOWANCE: &str = "allowance ";

/// Begins the note that lists the checks that a match has stopped.
const UNCHECKED: &str = "what follows a known failure: ";

/// A verdict quotes this many matches of each entry and check, and counts all.
const NOTES_MAX: usize = 10;

/// A list of known failures. The default is empty.
#[derive(Clone, Debug, Default)]
pub struct Known {
    entries: Vec<Entry>,
    text: String,
}

/// The system that a run tested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Server {
    /// Mettle's own server.
    Mettled,
    /// Executables with these releases. Members that never served have reported none.
    Etcd(Vec<Release>),
    /// A system whose release cannot be asked for.
    Other,
}

/// What a signature can ask about a run.
#[derive(Clone, Copy)]
pub struct Run<'a> {
    /// The system.
    pub server: &'a Server,
    /// The plan, for the parameters of its faults.
    pub plan: &'a Plan,
    /// The faults that fired.
    pub faults: &'a [FaultSpan],
    /// The id of each fault that had an effect, with the members that it affected.
    pub effects: &'a BTreeMap<u32, BTreeSet<u32>>,
    /// The history.
    pub requests: Requests<'a>,
}

/// A finding that an entry lists.
#[derive(Clone, Debug)]
pub struct Match {
    /// The finding.
    pub finding: Finding,
    /// What the bug has made wrong.
    pub extent: Extent,
    /// The create request of the watcher that the finding is about.
    watcher: Option<u64>,
    name: String,
    source: String,
}

impl Known {
    /// Returns the text that the list was read from.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the scenario that each entry for `mettled` names.
    pub fn open_scenarios(&self) -> impl Iterator<Item = &str> {
        let own = self.entries.iter().filter(|it| it.affects(&Server::Mettled));
        own.filter_map(|it| it.scenario.as_deref())
    }

    /// Returns the match of each entry that lists a violation, given the run's `earlier` matches.
    fn candidates(
        &self,
        run: Run<'_>,
        finding: &Finding,
        earlier: &[Match],
    ) -> impl Iterator<Item = (&Entry, Match)> {
        let applies =
            move |entry: &&Entry| finding.verdict != Status::Unknown && entry.affects(run.server);
        self.entries.iter().filter(applies).filter_map(move |entry| {
            let own = earlier.iter().filter(|found| found.name == entry.name);
            let first_ns = own.filter_map(|found| found.finding.at_ns).min();
            let mut signatures = entry.signatures.iter();
            let extent =
                signatures.find_map(|signature| signature.matches(run, finding, first_ns))?;
            let is_create = |record: &&Record| record.request.op() == Op::WatchCreate;
            let found = Match {
                finding: finding.clone(),
                extent,
                watcher: run.requests.evidence(finding).find(is_create).map(|create| create.id),
                name: entry.name.clone(),
                source: entry.source(),
            };
            Some((entry, found))
        })
    }

    /// Returns the match of the first entry that lists a violation, and has not reached its limit with the `earlier` ones.
    pub fn find(&self, run: Run<'_>, finding: &Finding, earlier: &[Match]) -> Option<Match> {
        let is_within_limit = |(entry, found): &(&Entry, Match)| {
            entry.max_per_run.is_none_or(|most| occurrences(found, earlier) <= most)
        };
        self.candidates(run, finding, earlier).find(is_within_limit).map(|(_, found)| found)
    }

    /// Moves the listed violations out of `findings`.
    pub fn take(&self, run: Run<'_>, findings: &mut Vec<Finding>, earlier: &[Match]) -> Vec<Match> {
        let mut all = earlier.to_vec();
        // The findings are not in time order, so one that `follows` may come before its cause.
        for _ in 0..2 {
            findings.retain(|it| self.find(run, it, &all).map(|found| all.push(found)).is_none());
        }
        all.split_off(earlier.len())
    }

    /// Adds to each violation that fails the run only because its entry has matched too often, that it does.
    pub fn explain_limits(&self, run: Run<'_>, findings: &mut [Finding], matches: &[Match]) {
        for finding in findings {
            let limit = self
                .candidates(run, finding, matches)
                .find_map(|(entry, _)| Some((&entry.name, entry.max_per_run?)));
            if let Some((name, most)) = limit {
                finding.reason = format!(
                    "{}\nThis looks like the known failure {name}, but exceeds its `max_per_run = {most}`.",
                    finding.reason
                );
            }
        }
    }

    /// Counts and notes the matches in a verdict, and derives its result from the findings that remain.
    ///
    /// `stopped` are the checks that a match kept from examining the rest of the run. If there are any, an inconclusive
    /// finding only says what else was not checked.
    pub fn settle(
        &self,
        server: &Server,
        matches: &[Match],
        stopped: &[&str],
        verdict: &mut Verdict,
    ) {
        // A count of 0 tells a sweep that the entry could have matched.
        for entry in self.entries.iter().filter(|entry| entry.affects(server)) {
            let name = &entry.name;
            let count = matches.iter().filter(|found| found.name == *name).count();
            verdict.seen.insert(format!("{COUNTER}{name}"), count as u64);
            if let Some(percent) = entry.max_percent_of_runs {
                let percent = if entry.is_aimed_at_by(&verdict.scenario) { 100 } else { percent };
                verdict.seen.insert(format!("{ALLOWANCE}{name}"), percent);
            }
        }
        if matches.is_empty() {
            return;
        }
        let note = |it: &Match| Finding {
            reason: format!("{}{}: {}", prefix(&it.name), it.source, it.finding.reason),
            ..it.finding.clone()
        };
        let mut quoted = BTreeMap::new();
        let is_quoted = |found: &&Match| {
            let count =
                quoted.entry((found.name.clone(), found.finding.checker.clone())).or_insert(0);
            *count += 1;
            *count <= NOTES_MAX
        };
        verdict.notes.splice(..0, matches.iter().filter(is_quoted).map(note));
        if !stopped.is_empty() {
            let is_doubt = |it: &mut Finding| it.verdict == Status::Unknown;
            let doubts = verdict.findings.extract_if(.., is_doubt).map(|it| it.checker);
            let mut names: Vec<String> =
                doubts.chain(stopped.iter().map(|it| (*it).to_owned())).collect();
            names.sort_unstable();
            names.dedup();
            let names: Vec<&str> = names.iter().map(|it| checks::id(it)).collect();
            // The terminal shows only the first gaps.
            verdict.notes.insert(
                0,
                Finding::new(
                    Status::Unknown,
                    NOT_CHECKED,
                    format!("{UNCHECKED}{}", names.join(", ")),
                ),
            );
        }
        verdict.findings.sort_by_key(|it| it.verdict);
        verdict.conclude();
    }
}

/// Returns how often the entry of `found` has matched, with `found`. Damage to the store is not a further occurrence.
fn occurrences(found: &Match, earlier: &[Match]) -> usize {
    if found.extent != Extent::Violation {
        return 0;
    }
    let mut watchers = BTreeSet::new();
    let own = earlier.iter().filter(|old| old.name == found.name && old.extent == found.extent);
    own.chain([found]).filter(|one| one.watcher.is_none_or(|id| watchers.insert(id))).count()
}

fn prefix(name: &str) -> String {
    format!("known failure {name} ")
}

/// Returns each entry that applied to a run, with its first finding if it matched.
pub fn counted(verdict: &Verdict) -> impl Iterator<Item = (&str, Option<&Finding>)> {
    let names = verdict.seen.keys().filter_map(|it| it.strip_prefix(COUNTER));
    names.map(|name| (name, verdict.notes.iter().find(|it| it.reason.starts_with(&prefix(name)))))
}

/// Adds a run, which `repro` repeats, to the counts of the entries that applied to it.
pub fn tally(sums: &mut KnownRuns, verdict: &Verdict, repro: &str) {
    let run = |it: &Finding| {
        Failure::new("known", &mettle_reports::verdict::Bucket::of(it), verdict.seed, it, repro)
    };
    counted(verdict).for_each(|(name, note)| sums.add(name, note.map(run)));
}
