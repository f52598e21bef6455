//! The model of a lock that any process may release, as in Knossos. It is checked without a search.
//!
//! Acquisitions and releases must alternate, and those of one kind are interchangeable. So each operation can wait
//! until it returns. If it then needs one of the other kind first, the open one that returns soonest is the best choice.

use std::collections::BTreeSet;

use mettle_checker::Verdict;
use mettle_checker::history::Outcome;
use mettle_search::Call;
use mettle_search::register::RegisterOp;

use super::Keyed;
use super::pairs::Pair;
use super::search::{Contradiction, Effort, Rows, TWO_HOLDERS, broken};

/// The value of a mutex without a holder.
pub(super) const FREE: u64 = 0;
const HELD: u64 = 1;

pub(super) fn convert(pairs: &[Pair<'_>]) -> Keyed<RegisterOp> {
    let op = |pair: &Pair<'_>| match pair.name() {
        "acquire" => RegisterOp::Cas(FREE, HELD),
        _ => RegisterOp::Cas(HELD, FREE),
    };
    pairs
        .iter()
        .filter(|pair| pair.outcome() != Outcome::Fail)
        .map(|pair| pair.keyed(op(pair)))
        .collect()
}

pub(super) fn check(calls: &[Call<RegisterOp>], rows: Rows<'_>, _: Effort) -> (Verdict, u64) {
    (
        contradiction(calls).map_or(Verdict::Legal, |found| broken(&found, rows, false)),
        calls.len() as u64,
    )
}

/// Returns the first operation that cannot take effect, with the one that left the lock in the wrong state.
fn contradiction(calls: &[Call<RegisterOp>]) -> Option<Contradiction> {
    let acquires = |op: usize| calls[op].op == RegisterOp::Cas(FREE, HELD);
    let mut moments = Vec::new();
    for (op, call) in calls.iter().enumerate() {
        moments.push((call.call, false, op));
        moments.extend(call.returned.map(|at| (at, true, op)));
    }
    moments.sort_unstable();
    let (mut open, mut last) = ([BTreeSet::new(), BTreeSet::new()], None);
    for (_, is_return, op) in moments {
        let (kind, entry) =
            (usize::from(acquires(op)), (calls[op].returned.unwrap_or(u64::MAX), op));
        if !is_return {
            open[kind].insert(entry);
        } else if open[kind].remove(&entry) {
            if last.is_some_and(acquires) == acquires(op) && open[1 - kind].pop_first().is_none() {
                let anomaly = if acquires(op) { TWO_HOLDERS } else { "double release" };
                return Some(Contradiction {
                    anomaly,
                    ops: last.into_iter().chain([op]).collect(),
                });
            }
            last = Some(op);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use mettle_search::register::Register;
    use mettle_search::{Limits, Outcome, search};

    use super::*;

    #[test]
    fn agrees_with_the_general_search() {
        let mut state = 1_u64;
        let mut below = |bound: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % bound
        };
        let mut legal = 0;
        for _ in 0..2_000 {
            let call = |index: u64| {
                let (from, returned) = (below(2), 20 * (index + below(6)) + index + 1);
                Call {
                    op: RegisterOp::Cas(from, 1 - from),
                    call: 20 * index,
                    returned: (below(5) > 0).then_some(returned),
                }
            };
            let calls: Vec<_> = (0..9).map(call).collect();
            let found = search(&Register { initial: Some(FREE) }, &calls, &Limits::default());
            let is_legal = matches!(found.outcome, Outcome::Linearizable(_));
            assert_eq!(contradiction(&calls).is_none(), is_legal, "{calls:?}");
            legal += u32::from(is_legal);
        }
        assert!((400..1_600).contains(&legal), "{legal}");
    }
}
