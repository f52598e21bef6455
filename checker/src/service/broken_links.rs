//! Checks that a write in flight during a peer connection reset completes or is rejected soon afterwards.

use super::pending::{Trigger, WindowSequence};
use super::windows::Window;
use super::{FaultSpan, ServedRun, ServiceCheck};

/// Checks writes on stable members under a stable leader. Both ends notice a reset, so they must resend any lost
/// messages immediately.
pub(super) fn check(run: &ServedRun<'_>, windows: &[Window], check: &mut ServiceCheck) {
    for broken in run.faults.iter().filter(|span| span.breaks) {
        let at_ns = broken.start_ns;
        let due_ns = at_ns.saturating_add(run.settings.pending_ns);
        let before = windows.iter().find(|window| window.from_ns < at_ns && at_ns <= window.to_ns);
        let Some(before) = before.filter(|_| is_alone(run, broken, due_ns)) else { continue };
        let leader = run.leaders.iter().rfind(|change| change.at_ns <= at_ns);
        if !leader.is_some_and(|leader| before.is_stable(run, leader.member, at_ns)) {
            continue;
        }
        let what = format!("the {}", broken.what);
        Trigger { at_ns, spell: WindowSequence::within(before), what }.look(run, check);
    }
}

/// Returns whether no other fault and no election occurs between the reset and `due_ns`.
fn is_alone(run: &ServedRun<'_>, broken: &FaultSpan, due_ns: u64) -> bool {
    let begins_ns = broken.start_ns;
    let again = run.faults.iter().any(|span| begins_ns < span.start_ns && span.start_ns <= due_ns);
    let mut others = run.faults.iter().filter(|span| span.what != broken.what);
    !again
        && !others.any(|span| span.start_ns <= due_ns && begins_ns <= span.end_ns)
        && !run.leaders.iter().any(|change| begins_ns < change.at_ns && change.at_ns <= due_ns)
}
