//! Stops or pauses processes for the duration of a fault.

use crate::inject::Run;
use crate::inject::process::{end_ns, hold};
use crate::target::ResolvedTarget;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::member::Member;

/// Calls `begin` for each member of the target, and at the fault's end `heal` for those for which it returned true. If
/// there are none, the fault does not fire.
pub async fn interrupt(
    run: &impl Run,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    begin: impl Fn(Member) -> bool,
    heal: impl FnMut(Member),
) {
    let affected: Vec<Member> = resolved.group.iter().copied().filter(|it| begin(*it)).collect();
    if !affected.is_empty() {
        hold(run, planned, resolved, end_ns(run, planned), affected, heal).await;
    }
}
