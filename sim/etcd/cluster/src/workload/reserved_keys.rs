//! Keeps the deletes of the key workload away from the keys of other workloads.

use mettle_checker::history::{DeleteRangeRequest, Request, RequestOp, TxnRequest};
use mettle_checker::model::Span;
use mettle_observe::model::RESERVED_KEYS;

use crate::context::RunContext;

/// Makes each delete that covers reserved keys begin after them. The verdict reports a change to a user's request.
pub(super) fn spare(run: &RunContext, request: &mut Request, is_written: bool) {
    let is_changed = match request {
        Request::DeleteRange(delete) => narrow(delete),
        Request::Txn(txn) => narrow_all(txn),
        _ => false,
    };
    if is_changed && is_written {
        run.model().not_checked(
            "a delete of the keys up to the prefix `!`, which other workloads use".to_owned(),
        );
    }
}

fn narrow(delete: &mut DeleteRangeRequest) -> bool {
    let reserved = Span::new(&RESERVED_KEYS.start.into(), &RESERVED_KEYS.end.into());
    let is_range = !delete.key.is_empty() && !delete.range_end.is_empty();
    let overlaps = is_range && Span::new(&delete.key, &delete.range_end).overlaps(&reserved);
    if overlaps {
        delete.key = reserved.range_end;
    }
    overlaps
}

fn narrow_all(txn: &mut TxnRequest) -> bool {
    txn.success.iter_mut().chain(&mut txn.failure).fold(false, |is_changed, op| match op {
        RequestOp::DeleteRange(delete) => narrow(delete) || is_changed,
        RequestOp::Txn(inner) => narrow_all(inner) || is_changed,
        _ => is_changed,
    })
}
