//! A write waits for its turn, or for a leader: "too many requests" needs many requests, whatever faults hold.
//!
//! The count errs far on the member's side. Calls at all members count, and a call of unknown outcome counts for ever.

use super::{ServedRun, ServiceCheck, ServiceFinding};
use crate::history::{Outcome, Record, Request, Response};
use crate::words;

const TOO_MANY: &str = "etcdserver: too many requests";

/// So many calls that may be under way are a crowd: each may be as large as a request can be.
const OPEN_CALLS: usize = 24;

/// So many leases are a crowd: a member proposes their ends by itself.
const LEASES: usize = 128;

/// After so many calls a member may refuse for the sake of one proposal that has waited all the time.
const CALLS: usize = 10_000;

/// Looks at the first put or delete that was refused so. A range may be refused for the size of other answers.
pub(super) fn check(run: &ServedRun<'_>, check: &mut ServiceCheck) {
    let is_refused = |record: &&Record| {
        matches!(record.request, Request::Put(_) | Request::DeleteRange(_))
            && matches!(&record.response, Some(Response::Error(error)) if error.message == TOO_MANY)
    };
    if run.settings.has_waiting_room
        && let Some(first) = run.records.iter().filter(is_refused).min_by_key(|one| one.call_ns)
        && let Some(at_ns) = first.return_ns
    {
        check.look(without_crowd(run, first, at_ns));
    }
}

fn without_crowd(run: &ServedRun<'_>, refused: &Record, at_ns: u64) -> Option<ServiceFinding> {
    let calls = || {
        let before = run.records.iter().filter(|one| one.call_ns <= at_ns);
        before.filter(|one| one.request.op().is_operation())
    };
    let is_open = |one: &&Record| {
        one.outcome == Outcome::Unknown || one.return_ns.is_none_or(|ns| ns >= refused.call_ns)
    };
    let open = calls().filter(is_open).count();
    let leases = calls().filter(|one| matches!(one.request, Request::LeaseGrant(_))).count();
    if open >= OPEN_CALLS || leases >= LEASES || calls().count() >= CALLS {
        return None;
    }
    let reason = format!(
        "{} at m{} was refused with \"{TOO_MANY}\" at {}, when at most {open} calls were under way: it had to wait",
        words::describe(refused),
        refused.member,
        words::time(at_ns)
    );
    Some(ServiceFinding { reason, evidence: vec![refused.id], at_ns })
}
