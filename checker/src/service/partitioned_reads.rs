//! Checks that a partitioned member still serves serializable reads, which need no quorum.
//!
//! Only members that were stable before the partition are checked. A member that has restarted since, or that has a
//! fault of its own, may have no state to serve.

use super::latency::is_refusal;
use super::windows::Window;
use super::{Exemption, LOCAL, Run, ServiceCheck, ServiceFinding};
use crate::display;
use crate::history::{Outcome, Record, Request, Response, code_of};

/// Checks every serializable read on a member that was stable earlier and has had only link faults since.
pub(super) fn check(run: &Run<'_>, windows: &[Window]) -> ServiceCheck {
    let mut check = ServiceCheck::new(LOCAL);
    for record in run.records {
        let Request::Range(range) = &record.request else { continue };
        let due_ns = record.call_ns.saturating_add(run.settings.latency_ns);
        if !range.serializable || due_ns > run.end_ns || run.client_gave_up_early(record) {
            continue;
        }
        let before = windows.partition_point(|window| window.to_ns <= record.call_ns);
        let settled = |window: &&Window| window.is_stable(run, record.member, window.to_ns);
        let Some(last) = windows[..before].iter().rev().find(settled) else { continue };
        if has_own_fault(run, record.member, last.to_ns, due_ns)
            || run.affects_call(record.member, record.call_ns, due_ns)
        {
            continue;
        }
        check.look(unanswered(run, record, last.to_ns));
    }
    check
}

/// Returns whether a fault affects the member itself in this interval, rather than only its peer links.
fn has_own_fault(run: &Run<'_>, member: u64, from_ns: u64, to_ns: u64) -> bool {
    let strikes = |exemption: &Exemption| {
        exemption.scope.is_of_cluster()
            && exemption.scope.receivers().is_empty()
            && exemption.scope.members().contains(&member)
            && exemption.interval.start <= to_ns
            && from_ns <= exemption.interval.end
    };
    run.exemptions.iter().any(strikes)
}

fn unanswered(run: &Run<'_>, record: &Record, cut_ns: u64) -> Option<ServiceFinding> {
    let (code, message) = match &record.response {
        Some(Response::Error(error)) => (error.code.as_str(), error.message.as_str()),
        _ => ("", "no response"),
    };
    // Rejecting an invalid request counts as a response.
    let is_earned =
        is_refusal(record) && code_of(message).is_some_and(|code| code != "Unavailable");
    if record.outcome == Outcome::Ok || is_earned {
        return None;
    }
    let reason = format!(
        "{} on m{}, called at {}, failed with \"{message}\" ({code}), {} after m{} was partitioned from its peers: \
         a serializable read needs no quorum",
        display::describe(record),
        record.member,
        display::time(record.call_ns),
        display::duration(record.call_ns.saturating_sub(cut_ns)),
        record.member
    );
    let at_ns = run.ended_ns(record).unwrap_or(record.call_ns);
    Some(ServiceFinding { reason, evidence: vec![record.id], at_ns })
}
