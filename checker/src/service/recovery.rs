//! Checks that writes succeed again soon after a quorum is restored.

use super::latency::is_refusal;
use super::windows::Window;
use super::{RECOVERY, Run, ServiceCheck, ServiceFinding};
use crate::display;
use crate::history::{Outcome, Record, Request};

/// Checks that some write succeeds within the recovery timeout after each window starts. Skips windows that are shorter
/// than that timeout, or in which clients attempt no write.
pub(super) fn check(run: &Run<'_>, windows: &[Window]) -> ServiceCheck {
    let mut check = ServiceCheck::new(RECOVERY);
    for window in windows {
        let by_ns = window.steady_ns(run);
        if by_ns > window.to_ns {
            continue;
        }
        let asked = run.records.iter().filter(|record| {
            let inside = window.from_ns <= record.call_ns && record.call_ns < by_ns;
            // A rejected request or an early client timeout does not show whether a write could have succeeded.
            let shows_nothing = is_refusal(record)
                || record.outcome != Outcome::Ok && run.client_gave_up_early(record);
            inside
                && (window.serves(run, record.member, by_ns, by_ns)
                    || record.member == 0 && record.outcome == Outcome::Ok)
                && writes(record)
                && !shows_nothing
                && !run.affects_call(record.member, record.call_ns, by_ns)
        });
        // A write called just before the deadline and still in flight proves nothing. Neither does one that failed
        // long before the deadline: the cluster may have recovered right afterwards, with no client retrying.
        let mut tried = None;
        let mut done = false;
        for record in asked {
            let ended_ns = run.ended_ns(record).unwrap_or(u64::MAX);
            done |= record.outcome == Outcome::Ok && ended_ns <= by_ns;
            let is_late = by_ns.saturating_sub(ended_ns)
                <= run.settings.latency_ns.min(run.settings.recovery_ns / 5);
            if ended_ns <= by_ns && is_late && record.outcome != Outcome::Ok {
                tried = Some(record);
            }
            let waits = ended_ns > by_ns;
            if waits && by_ns - record.call_ns >= run.settings.latency_ns {
                tried = Some(record);
            }
        }
        if done {
            check.look(None);
        } else if let Some(record) = tried {
            check.look(Some(finding(run, window, record)));
        }
    }
    check
}

fn finding(run: &Run<'_>, window: &Window, record: &Record) -> ServiceFinding {
    let by_ns = window.steady_ns(run);
    let reason = format!(
        "no write on a healthy member succeeded by {}, {}; one attempt was {} on m{}, \
         called at {}",
        display::time(by_ns),
        window.told(by_ns),
        display::describe(record),
        record.member,
        display::time(record.call_ns)
    );
    ServiceFinding { reason, evidence: vec![record.id], at_ns: by_ns }
}

/// Returns whether the request is a put, a delete, or a transaction that may write.
pub(super) fn writes(record: &Record) -> bool {
    match &record.request {
        Request::Put(_) | Request::DeleteRange(_) => true,
        Request::Txn(txn) => txn.may_write(),
        _ => false,
    }
}
