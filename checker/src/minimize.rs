//! Minimizes the evidence for a linearizability violation that involves indeterminate writes.
//!
//! As in [`search::shrink`](mettle_search::shrink), the minimizer *forgets* responses: it drops an
//! operation that produced no revision, and makes a write indeterminate. A linearization of the full
//! history is also one of the reduced history. So if the reduced history is not linearizable, it
//! proves the violation.

use std::fmt::Write as _;

use crate::case::Case;
use crate::display;
use crate::history::{History, Outcome, Record, Request, is_local, makes_revision};
use crate::initial_store::initial_store;
use crate::lease::Ends;
use crate::linearizability::CheckedRange;
use crate::model::Store;
use crate::streams::Streams;
use crate::verdict::{LINEARIZABILITY, Verdict, Violation};
use mettle_search::shrink::fewest;

/// Total work limit, in records copied plus steps taken. Amounts to a fraction of a second.
const BUDGET: u64 = 400_000;
/// Step limit of one attempt, per record.
const STEPS_PER_RECORD: u64 = 8;
/// With more acknowledged writes than this, only reads are minimized. Hundreds of indeterminate
/// writes are expensive to search, and users take acknowledged writes as given anyway.
const MAX_WRITES: usize = 32;
/// If the minimized evidence has more operations than this, the original evidence is kept.
const MAX_EVIDENCE: usize = 24;

/// Minimizes the evidence of a violation within a fixed work limit. The history must not use leases.
/// Returns the verdict unchanged if no small set of operations proves the violation.
pub(crate) fn minimize(history: &History, verdict: Verdict) -> Verdict {
    match verdict {
        Verdict::Broken(found) => Verdict::Broken(fewer(history, found)),
        other => other,
    }
}

/// Returns the `minimized` violation with the description of `blamed`, or `None` if its evidence lacks that response.
pub(crate) fn reworded(minimized: &Violation, blamed: &Violation) -> Option<Violation> {
    let first = minimized.evidence.iter().position(|id| blamed.evidence.first() == Some(id))?;
    let starts = ["; no placement of the ", "; this holds "].map(|it| minimized.reason.rfind(it));
    let proof = &minimized.reason[starts.into_iter().flatten().max()?..];
    let mut evidence = minimized.evidence.clone();
    evidence[..=first].rotate_right(1);
    Some(Violation { reason: format!("{}{proof}", blamed.reason), evidence, ..*blamed })
}

fn fewer(history: &History, found: Violation) -> Violation {
    let (start, _) = initial_store(history);
    let mut minimizer = Minimizer { history, start, left: BUDGET, last: None, doubt: false };
    let answered = (0..history.records.len()).filter(|place| {
        let record = &history.records[*place];
        let answered = record.outcome != Outcome::Unknown;
        answered && record.request.op().is_operation() && !is_local(&record.request)
    });
    let (mut made, mut seen): (Vec<usize>, Vec<usize>) =
        answered.partition(|place| makes_revision(&history.records[*place]));
    if minimizer.contradict(&[&seen[..], &made[..]].concat()) != Some(true) {
        return found;
    }
    // Minimize reads first: dropping them never makes the search harder.
    let mut done = fewest(&mut seen, |few| minimizer.contradict(&[few, &made[..]].concat()));
    let all_writes = made.len() > MAX_WRITES;
    if !all_writes {
        done &= fewest(&mut made, |few| minimizer.contradict(&[few, &seen[..]].concat()));
    }
    done &= !minimizer.doubt;
    let told = if all_writes { seen.len() } else { seen.len() + made.len() };
    if told > MAX_EVIDENCE {
        return found;
    }
    minimizer.minimized(&Kept { seen, made }, found, done)
}

/// The operations whose responses are kept, as record indexes.
struct Kept {
    /// Operations that did not produce a revision.
    seen: Vec<usize>,
    /// Operations that produced a revision.
    made: Vec<usize>,
}

struct Minimizer<'a> {
    history: &'a History,
    /// The initial store.
    start: Store,
    left: u64,
    /// The last contradiction found.
    last: Option<Violation>,
    /// Whether a search was inconclusive since the last contradiction. If so, the result may not be
    /// minimal.
    doubt: bool,
}

impl Minimizer<'_> {
    /// Returns whether the `kept` responses alone are contradictory. Returns `Some(false)` if the
    /// search is inconclusive, and `None` if the work limit is reached.
    fn contradict(&mut self, kept: &[usize]) -> Option<bool> {
        let few = forgotten(self.history, kept);
        // The search tries every indeterminate write at every possible revision.
        let lost = few.records.iter().filter(|record| record.outcome == Outcome::Unknown).count();
        let cost = 8 * self.history.records.len() as u64 + (lost * lost / 64) as u64;
        if self.left < cost {
            return None;
        }
        self.left -= cost;
        let store = self.start.clone();
        let stretch = CheckedRange::whole(store.revision());
        let budget = 2_000 + STEPS_PER_RECORD * few.records.len() as u64;
        let budget = budget.min(self.left).into();
        let streams = Streams::default();
        let case = Case { history: &few, streams: &streams, range: &stretch, leases: None, budget };
        let verdict = match case.ops(&Ends::default()) {
            Err(verdict) => verdict,
            Ok(ops) => {
                let ordered = case.order(&ops, store);
                self.left = self.left.saturating_sub(ordered.steps);
                ordered.verdict
            }
        };
        match verdict {
            Verdict::Broken(violation) if violation.checker == LINEARIZABILITY => {
                self.last = Some(violation);
                self.doubt = false;
                Some(true)
            }
            verdict => {
                self.doubt |= matches!(verdict, Verdict::Unknown(_));
                Some(false)
            }
        }
    }

    /// Builds the violation from the minimized evidence.
    fn minimized(mut self, Kept { seen, made }: &Kept, found: Violation, done: bool) -> Violation {
        // Search again to get the right message, since the last attempt may have used a different set.
        self.left = u64::MAX;
        let Some(true) = self.contradict(&[&seen[..], &made[..]].concat()) else { return found };
        let Some(last) = self.last else { return found };
        let lost = |record: &&Record| {
            record.outcome == Outcome::Unknown && !matches!(record.request, Request::Range(_))
        };
        let lost = self.history.records.iter().filter(lost).count();
        // Cut off the end of the message: its count of indeterminate writes includes the forgotten ones.
        let ends =
            ["; no placement of the ", ", and none of the "].map(|tail| last.reason.find(tail));
        let end = ends.into_iter().flatten().min().unwrap_or(last.reason.len());
        let mut reason = last.reason[..end].to_owned();
        let mut evidence = last.evidence.clone();
        let id = |place: &usize| self.history.records[*place].id;
        let mut kept: Vec<u64> = seen.iter().map(id).collect();
        let whatever = if made.len() > MAX_WRITES {
            "regardless of what the other reads returned"
        } else {
            kept.extend(made.iter().map(id));
            evidence.retain(|id| kept.contains(id));
            "even if every other operation may take effect at any time after its call, or never"
        };
        let _ = match lost {
            0 => write!(reason, "; this holds {whatever}"),
            _ => write!(
                reason,
                "; no placement of the {} of unknown outcome explains it, {whatever}",
                display::count(lost, "write")
            ),
        };
        if !done {
            reason.push_str(
                " (a smaller counterexample may exist: minimization reached its step limit)",
            );
        }
        kept.retain(|id| !evidence.contains(id));
        evidence.append(&mut kept);
        Violation { checker: LINEARIZABILITY, reason, evidence, ..last }
    }
}

/// Returns `history` with only the `kept` responses, and without watches and serializable reads.
fn forgotten(history: &History, kept: &[usize]) -> History {
    let mut known = vec![false; history.records.len()];
    for place in kept {
        known[*place] = true;
    }
    // Always keep the first record, which gives the initial store.
    if history.origin.start_revision.is_some_and(|revision| revision > 1) {
        known[0] = true;
    }
    let left = history.records.iter().zip(known).filter_map(|(record, known)| {
        let unknown = record.outcome == Outcome::Unknown;
        if !record.request.op().is_operation() || is_local(&record.request) {
            return None;
        }
        if known || unknown {
            return Some(record.clone());
        }
        let change = record.outcome == Outcome::Ok
            && (makes_revision(record) || matches!(record.request, Request::Compact(_)));
        change.then(|| Record {
            return_ns: None,
            outcome: Outcome::Unknown,
            response: None,
            ..record.clone()
        })
    });
    History { origin: history.origin.clone(), records: left.collect() }
}
