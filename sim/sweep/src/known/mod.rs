//! Known failures: violations that are counted, and do not fail their run. `docs/known-failures.md` has the format.
//!
//! | module | purpose |
//! |---|---|
//! | `file` | reads a list, and refuses a wide signature |
//! | `signature` | matches one finding |
//! | `draft` | writes an entry for a report |

mod draft;
mod file;
mod signature;
#[cfg(test)]
mod tests;

use mettle_excuses::Release;
use mettle_reports::sweep::{Failure, KnownRuns};
use mettle_reports::timeline::FaultSpan;
use mettle_reports::verdict::{Finding, NOT_CHECKED, Status, Verdict};
use mettle_scenarios::{Plan, checks};

use crate::Requests;
pub use draft::draft;
use file::Entry;
pub use file::{FILE, read};

/// Precedes an entry's name in [`Verdict::seen`], for its number of findings.
const COUNTER: &str = "known ";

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
#[derive(Clone, Copy, Debug)]
pub struct Run<'a> {
    /// The system.
    pub server: &'a Server,
    /// The plan, for the parameters of its faults.
    pub plan: &'a Plan,
    /// The faults that fired.
    pub faults: &'a [FaultSpan],
    /// The history.
    pub requests: Requests<'a>,
}

/// A finding that an entry lists.
#[derive(Clone, Debug)]
pub struct Match {
    /// The finding.
    pub finding: Finding,
    /// Whether it follows from earlier damage to the store.
    pub is_consequence: bool,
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

    /// Returns the first entry that lists a violation, given the run's `earlier` matches.
    pub fn find(&self, run: Run<'_>, finding: &Finding, earlier: &[Match]) -> Option<Match> {
        if finding.verdict == Status::Unknown {
            return None;
        }
        self.entries.iter().filter(|it| it.affects(run.server)).find_map(|entry| {
            let own = earlier.iter().filter(|it| it.name == entry.name);
            let first_ns = own.filter_map(|it| it.finding.at_ns).min();
            let signature =
                entry.signatures.iter().find(|it| it.matches(run, finding, first_ns))?;
            Some(Match {
                finding: finding.clone(),
                is_consequence: signature.is_consequence(),
                name: entry.name.clone(),
                source: entry.source(),
            })
        })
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
        for Entry { name, .. } in self.entries.iter().filter(|it| it.affects(server)) {
            let count = matches.iter().filter(|it| it.name == *name).count();
            verdict.seen.insert(format!("{COUNTER}{name}"), count as u64);
        }
        if matches.is_empty() {
            return;
        }
        let note = |it: &Match| Finding {
            reason: format!("{}{}: {}", prefix(&it.name), it.source, it.finding.reason),
            ..it.finding.clone()
        };
        verdict.notes.splice(..0, matches.iter().map(note));
        if !stopped.is_empty() {
            let is_doubt = |it: &mut Finding| it.verdict == Status::Unknown;
            let doubts = verdict.findings.extract_if(.., is_doubt).map(|it| it.checker);
            let mut names: Vec<String> =
                doubts.chain(stopped.iter().map(|it| (*it).to_owned())).collect();
            names.sort_unstable();
            names.dedup();
            let names: Vec<&str> = names.iter().map(|it| checks::id(it)).collect();
            verdict.notes.push(Finding {
                verdict: Status::Unknown,
                checker: NOT_CHECKED.to_owned(),
                reason: format!("what follows a known failure: {}", names.join(", ")),
                at_ns: None,
                records: Vec::new(),
            });
        }
        verdict.findings.sort_by_key(|it| it.verdict);
        let first = verdict.findings.first();
        verdict.verdict = first.map_or(Status::Pass, |it| it.verdict);
        verdict.checker = first.map(|it| it.checker.clone());
        verdict.check = first.map(|it| checks::id(&it.checker).to_owned());
        verdict.reason = first.map(|it| it.reason.clone());
        verdict.course.clear();
    }
}

fn prefix(name: &str) -> String {
    format!("known failure {name} ")
}

/// Returns each entry that applied to a run, with its first finding if it matched.
pub(crate) fn counted(verdict: &Verdict) -> impl Iterator<Item = (&str, Option<&Finding>)> {
    let names = verdict.seen.keys().filter_map(|it| it.strip_prefix(COUNTER));
    names.map(|name| (name, verdict.notes.iter().find(|it| it.reason.starts_with(&prefix(name)))))
}

/// Adds a run, which `repro` repeats, to the counts of the entries that applied to it.
pub fn tally(sums: &mut KnownRuns, verdict: &Verdict, repro: &str) {
    let run = |it: &Finding| Failure::new("known", &it.bucket(), verdict.seed, &it.reason, repro);
    counted(verdict).for_each(|(name, note)| sums.add(name, note.map(run)));
}
