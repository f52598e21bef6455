//! Runs a general linearizability search when the revisions in the responses do not determine the order.

mod key_space;

use std::fmt::Write as _;

use key_space::KeySpace;

use crate::budget::Budget;
use crate::display;
use crate::display::row::{Row, of_record};
use crate::history::memory::weight;
use crate::history::{Outcome, Record, Request, is_local};
use crate::model::Store;
use crate::verdict::{LINEARIZABILITY, Verdict};
use mettle_search::shrink::shrink;
use mettle_search::{Call, Limits, search};

/// Maximum history length to search. Each search state holds a full copy of the store.
const MAX_OPERATIONS: usize = 2_000;
/// Step limit of the search. Shrinking a counterexample gets a tenth.
const STEPS_MAX: u64 = 2_000_000;
/// Limit on steps times operations. Each step copies a store, which grows with the history.
const COPIED_MAX: u64 = 400_000_000;

/// Searches for a linearization. Returns `doubt` if the budget runs out. Skips serializable reads,
/// which need not be linearizable.
pub(crate) fn fallback_search(
    records: &[Record],
    start: Store,
    budget: Budget,
    doubt: Verdict,
) -> Verdict {
    let operations = records.iter().filter(|record| {
        let lost_read =
            record.outcome == Outcome::Unknown && matches!(record.request, Request::Range(_));
        record.request.op().is_operation() && !is_local(&record.request) && !lost_read
    });
    let calls: Vec<Call<Record>> = operations
        .map(|record| Call {
            op: record.clone(),
            call: record.call_ns,
            returned: record.return_ns.filter(|_| record.outcome != Outcome::Unknown),
        })
        .collect();
    if calls.len() > MAX_OPERATIONS {
        return doubt;
    }
    let weight: u64 = calls.iter().map(|call| weight(&call.op)).sum();
    let memory_bytes = budget.memory_bytes.saturating_sub(weight).min(usize::MAX as u64) as usize;
    let most = STEPS_MAX.min(COPIED_MAX / calls.len().max(1) as u64);
    let limits = Limits { steps: budget.steps.min(most), memory_bytes };
    let model = KeySpace::starting_with(start);
    match search(&model, &calls, &limits).outcome {
        mettle_search::Outcome::Linearizable(_) => Verdict::Legal,
        mettle_search::Outcome::Unknown(_) => doubt,
        mettle_search::Outcome::Illegal(stuck) => {
            let memory_bytes = memory_bytes.saturating_sub(weight as usize);
            let limits = Limits { steps: most / 10, memory_bytes };
            let core = shrink(&[model], &calls, &stuck, &limits, lost);
            let rows: Vec<Row> =
                core.ops.iter().map(|place| of_record(&calls[*place].op, None)).collect();
            let shown: Vec<&Row> = rows.iter().collect();
            let mut reason = display::together(&shown, false);
            let known = |(place, _): &&(usize, String)| core.ops.contains(place);
            if let Some((place, why)) = core.stuck.rejected.iter().find(known) {
                let record = &calls[*place].op;
                let _ = write!(
                    reason,
                    "; after the longest valid prefix, {} comes next, but {why}",
                    display::describe(record)
                );
            }
            let evidence = rows.iter().map(|row| row.id).collect();
            Verdict::broken(LINEARIZABILITY, reason, evidence)
        }
    }
}

/// Returns a copy of `record` with its response removed and its outcome unknown.
fn lost(record: &Record) -> Record {
    Record { return_ns: None, outcome: Outcome::Unknown, response: None, ..record.clone() }
}
