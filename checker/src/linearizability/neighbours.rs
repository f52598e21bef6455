//! Finds the operations that precede and follow a compaction or an error in real time. They are only
//! needed for violation messages, so they are looked up on demand.

use std::fmt::Write as _;

use super::ops::Ops;
use crate::display;
use crate::history::Record;

/// Returns the operation that is last in revision order among those that returned before `record` was called.
pub(crate) fn before<'a>(ops: &Ops<'a>, record: &Record) -> Option<(i64, &'a Record)> {
    let mut best: Option<(i64, &Record)> = None;
    ops.each_slot(|slot, place| {
        let other = ops.record(place);
        let returned = other.return_ns.is_some_and(|at| at < record.call_ns);
        if returned && best.is_none_or(|(most, _)| most < slot) {
            best = Some((slot, other));
        }
    });
    best
}

/// Returns the operation that is first in revision order among those called after `record` returned.
pub(crate) fn after<'a>(ops: &Ops<'a>, record: &Record) -> Option<(i64, &'a Record)> {
    let mut best: Option<(i64, &Record)> = None;
    ops.each_slot(|slot, place| {
        let other = ops.record(place);
        let later = record.return_ns.is_some_and(|at| at < other.call_ns);
        if later && best.is_none_or(|(least, _)| least > slot) {
            best = Some((slot, other));
        }
    });
    best
}

/// Whether a message mentions the preceding operation, the following one, or both.
#[derive(Clone, Copy)]
pub(crate) struct Sides {
    pub(crate) before: bool,
    pub(crate) after: bool,
}

/// Appends the operations that precede or follow `record` to `reason`. Returns the message and the
/// ids of all records that it mentions.
pub(crate) fn with_neighbours(
    ops: &Ops<'_>,
    record: &Record,
    mut reason: String,
    sides: Sides,
) -> (String, Vec<u64>) {
    let mut evidence = vec![record.id];
    if let Some((slot, other)) = before(ops, record).filter(|_| sides.before) {
        let gap = display::duration(record.call_ns - other.return_ns.unwrap_or(record.call_ns));
        let _ = write!(
            reason,
            "; {} had returned revision {}, {gap} before it was called",
            display::describe(other),
            slot / 2
        );
        evidence.push(other.id);
    }
    if let Some((slot, other)) = after(ops, record).filter(|_| sides.after) {
        let gap = display::duration(other.call_ns - record.return_ns.unwrap_or(other.call_ns));
        let _ = write!(
            reason,
            "; {} was called {gap} after it returned, and returned revision {}",
            display::describe(other),
            slot / 2
        );
        evidence.push(other.id);
    }
    (reason, evidence)
}
