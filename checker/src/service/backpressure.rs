//! Checks that "too many requests" occurs only under real load. Otherwise a write must wait, even during faults.
//!
//! The load estimate favors the server: it counts calls to all members, and counts indeterminate calls as in flight
//! forever.

use super::{Run, ServiceCheck, ServiceFinding};
use crate::display;
use crate::history::{Outcome, Record, Request, Response};

const TOO_MANY: &str = "etcdserver: too many requests";

/// The number of calls in flight that justifies backpressure, assuming that each has the maximum request size.
const OPEN_CALLS: usize = 24;

/// The number of lease grants that justifies backpressure, because the server itself proposes their expiries.
const LEASES: usize = 128;

/// The total number of calls after which one long-stalled proposal may justify backpressure.
const CALLS: usize = 10_000;

/// Checks the first put or delete rejected with `TOO_MANY`. Ranges are exempt: large responses may block them.
pub(super) fn check(run: &Run<'_>, check: &mut ServiceCheck) {
    let is_refused = |record: &&Record| {
        matches!(record.request, Request::Put(_) | Request::DeleteRange(_))
            && matches!(&record.response, Some(Response::Error(error)) if error.message == TOO_MANY)
    };
    if run.settings.has_waiting_room
        && let Some(first) = run.records.iter().filter(is_refused).min_by_key(|one| one.call_ns)
        && let Some(at_ns) = first.return_ns
    {
        check.look(unjustified_backpressure(run, first, at_ns));
    }
}

fn unjustified_backpressure(run: &Run<'_>, refused: &Record, at_ns: u64) -> Option<ServiceFinding> {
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
        "{} on m{} was rejected with \"{TOO_MANY}\" at {}, with at most {open} calls in flight: it should have waited",
        display::describe(refused),
        refused.member,
        display::time(at_ns)
    );
    Some(ServiceFinding { reason, evidence: vec![refused.id], at_ns })
}
