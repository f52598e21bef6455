//! Checks that a write in flight during a peer connection reset completes or is rejected soon afterwards.

use super::pending::{Trigger, WindowSequence};
use super::windows::Window;
use super::{Exemption, Impact, Run, ServiceCheck};

/// Checks writes on stable members under a stable leader. Both ends notice a reset, so they must resend any lost
/// messages immediately.
pub(super) fn check(run: &Run<'_>, windows: &[Window], check: &mut ServiceCheck) {
    for broken in run.exemptions.iter().filter(|exemption| exemption.cause.impact == Impact::Reset)
    {
        let at_ns = broken.interval.start;
        let due_ns = at_ns.saturating_add(run.settings.pending_ns);
        let before = windows.iter().find(|window| window.from_ns < at_ns && at_ns <= window.to_ns);
        let Some(before) = before.filter(|_| is_alone(run, broken, due_ns)) else { continue };
        let leader = run.leaders.iter().rfind(|change| change.at_ns <= at_ns);
        if !leader.is_some_and(|leader| before.is_stable(run, leader.member, at_ns)) {
            continue;
        }
        let what = format!("the {}", broken.cause.what);
        Trigger { at_ns, spell: WindowSequence::within(before), what }.look(run, check);
    }
}

/// Returns whether no other fault and no election occurs between the reset and `due_ns`.
fn is_alone(run: &Run<'_>, broken: &Exemption, due_ns: u64) -> bool {
    let begins_ns = broken.interval.start;
    let again = run.exemptions.iter().any(|exemption| {
        begins_ns < exemption.interval.start && exemption.interval.start <= due_ns
    });
    let mut others = run.exemptions.iter().filter(|exemption| {
        (exemption.cause.fault, exemption.interval.start) != (broken.cause.fault, begins_ns)
    });
    !again
        && !others.any(|exemption| {
            exemption.interval.start <= due_ns && begins_ns <= exemption.interval.end
        })
        && !run.leaders.iter().any(|change| begins_ns < change.at_ns && change.at_ns <= due_ns)
}
