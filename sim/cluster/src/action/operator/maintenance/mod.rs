//! The operator's actions on machines, flags and data directories. They run one at a time, while faults continue.

mod add_member;
pub(super) mod alarms;
mod change_url;
mod copies;
mod copy_data;
mod data_loss;
mod epochs;
mod final_checks;
mod force_new_cluster;
mod markers;
mod mount_late;
mod prediction;
mod put_back;
mod remove_member;
mod restore_backup;
mod save_backup;
mod set_flags;
mod site;
mod wipe_data;

use std::sync::Arc;
use std::time::Duration;

use mettle_observe::model::{Impairment, Role};
use mettle_plans::target::{ClusterView, ResolvedTarget};
use mettle_scenarios::fault::{Fault, Group, Maintenance, Target};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use tokio::sync::{OwnedRwLockReadGuard, RwLock};

use crate::action::{needs, skip, start, struck};
use crate::context::RunContext;
use crate::context::ledger::Effect;
use crate::outcome::{Convergence, Outcome};
use site::Site;

/// The lock that a maintenance action holds alone, and that the operator's other actions share.
fn site(run: &RunContext) -> Arc<RwLock<Option<Site>>> {
    run.model().shared(RwLock::default)
}

/// Makes an operator's call wait for a maintenance action, and the next one wait for the call.
pub(in crate::action) async fn shared_turn(
    run: &RunContext,
    planned: &PlannedFault,
) -> Option<OwnedRwLockReadGuard<impl Send + Sync + use<>>> {
    let Fault::Operator(_) = planned.fault else { return None };
    Some(site(run).read_owned().await)
}

/// Starts the marker clients, which a maintenance action needs from the beginning of the traffic.
pub(in crate::action) fn prepare(run: &RunContext, planned: &PlannedFault) {
    if matches!(planned.fault, Fault::Maintenance(_))
        && let Ok(mut site) = site(run).try_write()
    {
        site.get_or_insert_with(|| Site::new(run, planned));
    }
}

pub(in crate::action) async fn run(run: RunContext, planned: PlannedFault, action: Maintenance) {
    prepare(&run, &planned);
    let Some(planned) = start::begin(&run, planned).await else { return };
    // Yield first, so that the follow-up steps of an action at time 0 are already waiting when it ends.
    run.sleep(Duration::from_millis(1)).await;
    let mut turn = site(&run).write_owned().await;
    let site = turn.get_or_insert_with(|| Site::new(&run, &planned));
    if run.environment.streams.has_forked(site.now_ns()) {
        return;
    }
    let resolved = match resolve(site, &planned, action) {
        Ok(resolved) => resolved,
        Err(reason) => return skip(&run, &planned, &reason),
    };
    let span = run.fault_begins(&planned, &resolved);
    site.action = planned.clone();
    if site.markers.has_doubts() {
        // The action may reach either history.
        site.markers.doubt(&run);
    }
    if perform(site, action, &resolved.group).await {
        run.ledger.effect(planned.id, Effect::Seen);
    }
    run.fault_ends(&planned, span);
}

/// Returns whether the action took effect.
async fn perform(site: &mut Site, action: Maintenance, group: &[Member]) -> bool {
    use Maintenance as M;
    match action {
        M::Found { .. } => true,
        M::AddMember { learner, absent } => add_member::run(site, group[0], learner, absent).await,
        M::RemoveMember { left_running } => remove_member::run(site, group[0], left_running).await,
        M::ChangeUrl => change_url::run(site, group[0]).await,
        M::SetFlags { flags } => set_flags::run(site, group, flags).await,
        M::CopyData { hot } => copy_data::run(site, group, hot).await,
        M::PutBack => put_back::run(site, group).await,
        M::MountLate => mount_late::run(site, group).await,
        M::WipeData => wipe_data::run(site, group).await,
        M::SaveBackup { offline } => save_backup::run(site, group[0], offline).await,
        M::RestoreBackup { new_token, alone } => {
            restore_backup::run(site, group, new_token, alone).await
        }
        M::ForceNewCluster { keep_flag, stop_others } => {
            force_new_cluster::run(site, group[0], keep_flag, stop_others).await
        }
    }
}

/// Returns the machines that an action applies to, or the reason to skip it.
fn resolve(
    site: &Site,
    planned: &PlannedFault,
    action: Maintenance,
) -> Result<ResolvedTarget, String> {
    use Maintenance as M;
    let (run, model) = (&site.run, site.run.model());
    if site.now_ns() >= run.plan.duration_ns {
        return Err("earlier actions took until the end of the traffic".to_owned());
    }
    let (mut fitting, mut target, mut what) = (site.in_service(), planned.target, "in service");
    match action {
        M::Found { .. } => target = Target::Group(Group::All),
        M::AddMember { .. } => {
            (fitting, what) = (model.machines(|it| it.listed.is_none()), "free and undamaged");
            fitting.retain(|it| run.budget.is_whole(*it));
            if !matches!(target, Target::Group(Group::Member(_) | Group::Struck)) {
                target = Target::Group(Group::All);
            }
        }
        M::PutBack => {
            fitting.retain(|it| site.copies.contains_key(it));
            what = "in service with a copy to put back";
        }
        M::SaveBackup { .. } | M::ForceNewCluster { .. } => {
            fitting.retain(|it| model.machine(*it).role == Role::Data);
            what = "a data member in service";
        }
        _ => {}
    }
    let view = ClusterView { running: fitting, struck: struck(run, planned), ..run.view() };
    let mut group = view
        .resolve(planned.id, target)
        .ok_or_else(|| format!("{}: no such machine is {what}", planned.target))?
        .group;
    if let M::AddMember { .. }
    | M::RemoveMember { .. }
    | M::ChangeUrl
    | M::SaveBackup { .. }
    | M::ForceNewCluster { .. } = action
    {
        group.truncate(1);
    }
    needs::check(run, planned, &group)?;
    Ok(view.against_rest(group))
}

/// Runs the operator's final checks, and leaves one cluster for the converge phase. Returns the result if there is none.
pub(crate) async fn conclude(run: &RunContext) -> Option<Convergence> {
    let mut turn = site(run).write_owned().await;
    let site = turn.as_mut()?;
    site.markers.stop();
    let result = Box::pin(site.conclude()).await.err();
    for member in run.model().members() {
        run.model().restore(member, Impairment::Displaced, site.now_ns() + 5 * SECOND);
    }
    result
}

/// Adds the actions that may have discarded acknowledged writes to the outcome, if the run has markers.
pub(in crate::action) fn collect(run: &RunContext, outcome: &mut Outcome) {
    let markers = run.model().shared(markers::Markers::default);
    if markers.has_started() {
        outcome.resets = data_loss::resets(run, &markers);
        run.model().set_marker_prefix(markers::PREFIX);
    }
}
