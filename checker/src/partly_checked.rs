//! Counts the responses whose form alone shows that no check covers all of their fields.

use crate::cluster_settings::ClusterSettings;
use crate::history::{
    Origin, Outcome, PlainOp, RangeRequest, RangeResponse, Record, Request, Response, ResponseOp,
    SortTarget, is_local,
};
use crate::model::Refusal;
use crate::rejection::is_taken_on_trust;
use crate::skipped::{Skip, Skipped};

/// Adds to `skipped` what the checks leave out of `record`.
pub(crate) fn count(
    record: &Record,
    origin: &Origin,
    settings: &ClusterSettings,
    skipped: &mut Skipped,
) {
    let Some(response) = &record.response else { return };
    let mut add = |skip, applies: bool| skipped.add(skip, usize::from(applies));
    let mut has_header = response.header().is_some_and(|it| {
        it.revision > 0 && ![it.cluster_id, it.member_id, it.raft_term].contains(&0)
    });
    match (&record.request, response) {
        (request, Response::Error(error)) => {
            if record.outcome == Outcome::Fail && request.op().is_operation() {
                add(Skip::ErrorCause, is_taken_on_trust(request, &error.message, settings));
                add(
                    Skip::ErrorState,
                    matches!(request, Request::Txn(_))
                        && error.message == Refusal::LeaseNotFound.text(),
                );
            }
            return;
        }
        (Request::Range(request), Response::Range(response)) => {
            add(Skip::TieAtLimit, may_cut_tie(request, response));
        }
        (Request::Txn(txn), Response::Txn(response)) => {
            for (op, answer) in txn.answered_ops(response) {
                let header = match answer {
                    ResponseOp::Range(it) => {
                        add(
                            Skip::TieAtLimit,
                            matches!(op, PlainOp::Range(request) if may_cut_tie(request, it)),
                        );
                        it.header
                    }
                    ResponseOp::Put(it) => it.header,
                    ResponseOp::DeleteRange(it) => it.header,
                    ResponseOp::Txn(it) => it.header,
                };
                has_header &= header.is_some_and(|it| it.revision != 0);
            }
        }
        (_, Response::LeaseGrant(grant)) => add(Skip::UnrecordedGrant, grant.ttl == 0),
        (_, Response::LeaseTimeToLive(_) | Response::LeaseLeases(_)) => add(Skip::LeaseQuery, true),
        _ => {}
    }
    add(Skip::OmittedField, !has_header || !origin.lacks.is_empty());
    add(Skip::Session, record.connection == 0 && is_local(&record.request));
}

/// Returns whether the limit may have fallen among keys that sort equally, any of which may be returned.
fn may_cut_tie(request: &RangeRequest, response: &RangeResponse) -> bool {
    response.more && request.sort_target != SortTarget::Key
}

/// Returns whether a response shows a revision below `floor`, the oldest one whose contents are known.
pub(crate) fn reads_below(record: &Record, floor: i64) -> bool {
    let is_old = |op| matches!(op, PlainOp::Range(range) if (1..floor).contains(&range.revision));
    match &record.response {
        _ if floor <= 1 => false,
        Some(Response::Watch(response)) => {
            response.events.iter().any(|event| event.kv.mod_revision <= floor)
        }
        Some(response @ (Response::Range(_) | Response::Txn(_))) => {
            record.request.ops().any(is_old)
                || is_local(&record.request)
                    && response.header().is_some_and(|it| it.revision < floor)
        }
        _ => false,
    }
}
