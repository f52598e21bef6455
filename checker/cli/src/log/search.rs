//! Checks one key of a log, and builds the message for a violation.

use mettle_checker::anomaly::{GARBAGE_READ, NOT_LINEARIZABLE, STALE_READ};
use mettle_checker::budget::megabytes;
use mettle_checker::display::{self, row::Row};
use mettle_checker::{Check, Figures, LINEARIZABILITY, Report, Verdict, sufficient};
use mettle_search::shrink::shrink;
use mettle_search::{Call, Limits, Model, Outcome, SearchResult, Stuck, search};

/// The anomaly of a lock that was acquired while it was held.
pub(super) const TWO_HOLDERS: &str = "two lock holders";

/// The step limit for shrinking a contradiction.
const SHRINK_STEPS: u64 = 2_000_000;
/// Maximum number of operations cited as evidence; the latest ones are kept.
const EVIDENCE: usize = 64;

/// Returns the display row of the operation with the given index.
pub(crate) type Rows<'a> = &'a dyn Fn(usize) -> Row;

/// How much work the check of one key may do.
#[derive(Clone, Copy)]
pub(crate) struct Effort {
    pub(super) limits: Limits,
    /// Whether a violation is reduced to its evidence. Otherwise it is only counted.
    pub(super) shrinks: bool,
}

/// Checks the operations on one key; returns the verdict and the steps spent.
pub(crate) trait CheckKey<Op>: Fn(&[Call<Op>], Rows<'_>, Effort) -> (Verdict, u64) {}

impl<Op, F: Fn(&[Call<Op>], Rows<'_>, Effort) -> (Verdict, u64)> CheckKey<Op> for F {}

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

/// Checks a key by searching for an order of its operations.
pub(crate) fn searched<M: Explained>(model: M) -> impl CheckKey<M::Op> {
    move |calls: &[Call<M::Op>], rows: Rows<'_>, Effort { limits, shrinks }: Effort| {
        if let Some(found) = model.evident(calls) {
            return (broken(&found, rows, false), 0);
        }
        let SearchResult { outcome, steps, memory } = search(&model, calls, &limits);
        let verdict = match outcome {
            Outcome::Linearizable(_) => Verdict::Legal,
            Outcome::Unknown(stuck) => undecided(&stuck, calls.len(), rows, limits, memory),
            Outcome::Illegal(_) if !shrinks => {
                Verdict::broken(LINEARIZABILITY, NOT_LINEARIZABLE.to_owned(), Vec::new())
            }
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
    Verdict::anomaly(LINEARIZABILITY, found.anomaly, sentence, evidence)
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
