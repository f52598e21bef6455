//! Checks each key of a log independently, and builds the message for a violation.

use std::collections::BTreeMap;

use mettle_checker::anomaly::{GARBAGE_READ, STALE_READ};
use mettle_checker::budget::{megabytes, too_much};
use mettle_checker::display::{self, row::Row};
use mettle_checker::{Check, Figures, LINEARIZABILITY, Options, Report, Verdict, sufficient};
use mettle_search::shrink::shrink;
use mettle_search::{Call, Limits, Model, Outcome, SearchResult, Stuck, search};

use super::Logged;

/// The anomaly of a lock that was acquired while it was held.
pub(super) const TWO_HOLDERS: &str = "two lock holders";

/// The step limit for shrinking a contradiction.
const SHRINK_STEPS: u64 = 2_000_000;
/// Maximum number of operations cited as evidence; the latest ones are kept.
const EVIDENCE: usize = 64;
/// The step limit of each key's first search.
const FIRST_STEPS: u64 = 20_000;
/// Estimated bytes per operation for grouping the operations by key.
const KEYED: usize = 64;

/// Returns the display row of the operation with the given index.
pub(crate) type Rows<'a> = &'a dyn Fn(usize) -> Row;

/// Checks the operations on one key; returns the verdict and the steps spent.
pub(crate) trait CheckKey<Op>: Fn(&[Call<Op>], Rows<'_>, Limits) -> (Verdict, u64) {}

impl<Op, F: Fn(&[Call<Op>], Rows<'_>, Limits) -> (Verdict, u64)> CheckKey<Op> for F {}

/// A set of operations (by index) that contradict each other, and the name of the anomaly.
pub(crate) struct Contradiction {
    pub(super) anomaly: &'static str,
    pub(super) ops: Vec<usize>,
}

/// A model that can also classify its violations and help to shrink them.
pub(crate) trait Explained: Model<Op: Clone> + Sized {
    /// Returns this model, then one model per reachable state if there are only a few. See [`shrink`].
    fn starts(&self, calls: &[Call<Self::Op>]) -> Vec<Self>;

    /// Returns the write `op` without its recorded result, for shrinking.
    fn forget(op: &Self::Op) -> Self::Op {
        op.clone()
    }

    /// Returns a contradiction, if one can be found without a search.
    fn evident(&self, _: &[Call<Self::Op>]) -> Option<Contradiction> {
        None
    }

    /// Returns the anomaly name for the contradictory operations `ops`, which are in call order.
    fn anomaly(&self, calls: &[Call<Self::Op>], ops: &[usize]) -> &'static str;
}

/// Builds the report for a log from its linearizability verdict.
pub(crate) fn report(verdict: Verdict, figures: Figures) -> Report {
    let examined = figures.ok + figures.unknown;
    let mut checks = vec![Check { name: LINEARIZABILITY, verdict, examined }];
    if let (Verdict::Legal, Verdict::Unknown(doubt)) = (&checks[0].verdict, sufficient(&figures)) {
        checks.insert(0, Check { name: doubt.checker, verdict: Verdict::Unknown(doubt), examined });
    }
    Report { verdict: checks[0].verdict.clone(), checks, figures, placed: Vec::new() }
}

/// Checks all keys in rounds with a growing step limit, so that a key that is hard to decide does not hide an easily
/// found violation on another key.
pub(crate) fn by_key<'a, Op: Clone + 'a>(
    operations: impl Iterator<Item = (&'a str, &'a Logged<Op>)> + Clone,
    options: &Options,
    row: impl Fn(&str, &Logged<Op>) -> Row,
    check: impl CheckKey<Op>,
) -> (Verdict, u64) {
    // The operations are copied and grouped by key.
    let each = 2 * size_of::<(String, Logged<Op>)>() + size_of::<Call<Op>>() + KEYED;
    let text = |logged: &Logged<Op>| logged.text.as_ref().map_or(0, |text| text.len());
    let needed = operations.clone().map(|(_, logged)| (each + text(logged)) as u64).sum();
    let Some(left) = options.memory_bytes.checked_sub(needed) else {
        return (too_much(needed, options), 0);
    };
    let memory_bytes = usize::try_from(left).unwrap_or(usize::MAX);
    let mut open: BTreeMap<&str, (Vec<_>, Vec<_>)> = BTreeMap::new();
    for (key, logged) in operations {
        let (own, calls) = open.entry(key).or_default();
        own.push(logged);
        calls.push(logged.call.clone());
    }
    let mut limit = if open.len() > 1 { FIRST_STEPS.min(options.steps) } else { options.steps };
    let mut spent = 0;
    loop {
        let mut worst = Verdict::Legal;
        open.retain(|key, (own, calls)| {
            if matches!(worst, Verdict::Broken(_)) {
                return false;
            }
            let rows = |place: usize| row(key, own[place]);
            let (verdict, steps) = check(calls, &rows, Limits { steps: limit, memory_bytes });
            spent += steps;
            let is_open = verdict != Verdict::Legal;
            if is_open {
                worst = verdict;
            }
            is_open
        });
        if !matches!(worst, Verdict::Unknown(_)) || limit >= options.steps {
            return (worst, spent);
        }
        limit = limit.saturating_mul(8).min(options.steps);
    }
}

/// Checks a key by searching for an order of its operations.
pub(crate) fn searched<M: Explained>(model: M) -> impl CheckKey<M::Op> {
    move |calls: &[Call<M::Op>], rows: Rows<'_>, limits: Limits| {
        if let Some(found) = model.evident(calls) {
            return (broken(&found, rows, false), 0);
        }
        let SearchResult { outcome, steps, memory } = search(&model, calls, &limits);
        let verdict = match outcome {
            Outcome::Linearizable(_) => Verdict::Legal,
            Outcome::Unknown(stuck) => undecided(&stuck, calls.len(), rows, limits, memory),
            Outcome::Illegal(stuck) => {
                let limits = Limits { steps: SHRINK_STEPS, ..limits };
                let core = shrink(&model.starts(calls), calls, &stuck, &limits, M::forget);
                let found =
                    Contradiction { anomaly: model.anomaly(calls, &core.ops), ops: core.ops };
                let mut verdict = broken(&found, rows, core.anywhere);
                if let (Verdict::Broken(violation), false) = (&mut verdict, core.smallest) {
                    violation.reason += "; a smaller contradiction may exist, but the search for it ran out of steps";
                }
                verdict
            }
        };
        (verdict, steps)
    }
}

/// Builds the verdict on a contradiction. `anywhere` is set if no initial state would explain it.
pub(super) fn broken(found: &Contradiction, rows: Rows<'_>, anywhere: bool) -> Verdict {
    let mut all: Vec<Row> = found.ops.iter().map(|op| rows(*op)).collect();
    all.sort_by_key(|row| row.call);
    let by = |row: &Row| format!("{} by {}", row.ask, display::who(row.process));
    let is_before = |one: &Row, other: &Row| one.returned.is_some_and(|at| at < other.call);
    let sentence = match (found.anomaly, &all[..]) {
        (GARBAGE_READ, [read]) => format!(
            "{} returned {}; no write that had begun by then and did not fail can explain that",
            by(read),
            read.say
        ),
        (STALE_READ, [first, read]) if is_before(first, read) => {
            let result =
                if first.say == "done" { String::new() } else { format!(" ({})", first.say) };
            format!(
                "{} returned {}, although it began after {}{result} had completed",
                by(read),
                read.say,
                by(first)
            )
        }
        (TWO_HOLDERS, [first, second]) => format!(
            "{} and {} both succeeded, and no release is left to come between them",
            by(first),
            by(second)
        ),
        _ => display::together(&all.iter().collect::<Vec<_>>(), anywhere),
    };
    let evidence = all[all.len().saturating_sub(EVIDENCE)..].iter().map(|row| row.id).collect();
    Verdict::broken(LINEARIZABILITY, format!("{}: {sentence}", found.anomaly), evidence)
}

/// Builds the verdict of a search that reached a limit, with its progress and the next candidates.
fn undecided(
    stuck: &Stuck,
    all: usize,
    rows: Rows<'_>,
    limits: Limits,
    memory: Option<usize>,
) -> Verdict {
    let (what, option) = match memory {
        Some(bytes) => {
            let (needed, left) = (megabytes(bytes as u64), limits.memory_bytes >> 20);
            (
                format!(
                    "the search ran out of memory (it needs more than {needed} MB, and the limit is {left} MB)"
                ),
                "--memory",
            )
        }
        None => (format!("the search ran out of steps (it used {})", limits.steps), "--steps"),
    };
    let mut reason = format!(
        "{what} after ordering {} of {all} operations; raise {option} to search further",
        stuck.order.len()
    );
    let next: Vec<Row> = stuck.rejected.iter().take(3).map(|(place, _)| rows(*place)).collect();
    reason.extend(next.iter().map(|row| {
        format!(
            "; {} by {} on line {} could not come next",
            row.ask,
            display::who(row.process),
            row.id
        )
    }));
    Verdict::unknown(LINEARIZABILITY, reason, next.iter().map(|row| row.id).collect())
}
