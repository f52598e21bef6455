//! Chooses the target of a fault that damages data, within the [fault budget](mettle_plans::fault_budget) if it can.

use mettle_observe::model::Machine;
use mettle_plans::target::{ClusterView, ResolvedTarget};
use mettle_scenarios::fault::{Fault, ImageFault};
use mettle_scenarios::plan::PlannedFault;

use super::{needs, no_match};
use crate::context::RunContext;

/// Returns the target, which then counts as damaged, or the reason to skip the fault.
pub(super) fn resolve(
    run: &RunContext,
    planned: &PlannedFault,
    view: ClusterView,
) -> Result<ResolvedTarget, String> {
    let within = within_budget(run, planned, view.clone());
    if within.is_ok() || !may_exceed(run, planned) {
        return within;
    }
    // The operator stops members all the time, and their disks fail too.
    let (mut running, gone) = (run.model().machines(Machine::is_in_use), run.cluster.gone());
    running.retain(|member| !gone.contains(member));
    let beyond = ClusterView { running, ..view }.resolve(planned.id, planned.target);
    let Some(resolved) = beyond.filter(|it| it.group.len() == 1) else { return within };
    run.budget.overdraw(resolved.group[0]);
    Ok(resolved)
}

/// Maintenance may cost a cluster its quorum or its data, so a run with it already predicts and recovers from both.
fn may_exceed(run: &RunContext, planned: &PlannedFault) -> bool {
    run.spec.has_maintenance()
        && matches!(
            planned.fault,
            Fault::Disk(_)
                | Fault::Image(
                    ImageFault::Wipe | ImageFault::Lose { .. } | ImageFault::Rollback { .. }
                )
        )
}

fn within_budget(
    run: &RunContext,
    planned: &PlannedFault,
    mut view: ClusterView,
) -> Result<ResolvedTarget, String> {
    let (candidates, voters) = (view.running.clone(), run.model().listed_voters().len());
    run.budget.resize(voters);
    view.running = run.budget.open_to(&view.running);
    // Without its data, such a member would found a cluster of its own.
    view.running.retain(|member| {
        let Machine { flags, listed, .. } = run.model().machine(*member);
        listed.is_some() && !flags.may_found_without(voters)
    });
    let mut resolved = view.resolve(planned.id, planned.target);
    if planned.fault == Fault::Image(ImageFault::Swap) {
        resolved = resolved.and_then(|it| view.with_partner(planned.id, it, &candidates));
    }
    let resolved = resolved.ok_or_else(|| {
        if view.running.len() < candidates.len() {
            "the fault budget allows no more damaged copies".to_owned()
        } else {
            no_match(planned)
        }
    })?;
    needs::check(run, planned, &resolved.group)?;
    let empty = needs::without_data(run);
    run.budget.damage(&resolved.group, &empty).map_err(|too_many| too_many.to_string())?;
    Ok(resolved)
}
