//! A maintenance run: an operator changes members, flags and data directories, while clients write.
//!
//! The operator performs one action at a time. The plan's other faults occur between and during the actions.

mod backups;
mod copies;
mod data_loss;
mod directories;
mod final_checks;
mod membership;
mod site;
mod workload;

use std::sync::Arc;
use std::time::Duration;

use madsim::runtime::NodeHandle;
use mettle_checker::epochs::Reset;
use mettle_scenarios::fault::{Fault, Maintenance};
use mettle_scenarios::plan::PlannedFault;
use site::Site;
use tokio::sync::Mutex;
use workload::Writes;

use crate::effects::Effect;
use crate::fault;
use crate::member::Member;
use crate::outcome::Convergence;
use crate::run_context::RunContext;
use crate::target::ClusterView;

const SECOND_NS: u64 = 1_000_000_000;

/// Runs the plan. Also returns the actions that may legitimately lose acknowledged writes.
pub(super) async fn run(run: &RunContext, node: &NodeHandle) -> (Convergence, Vec<Reset>) {
    let writes = Writes::default();
    let site = Arc::new(Mutex::new(Site::found(run, writes.clone())));
    let clients = Member::all(run.plan.members)
        .map(|member| node.spawn(workload::client(run.clone(), writes.clone(), member)));
    let mut tasks: Vec<_> = clients.collect();
    if run.plan.traffic.access {
        tasks.push(node.spawn(crate::workloads::access::run(run.clone())));
    }
    for planned in run.plan.faults.clone() {
        tasks.push(match planned.fault {
            Fault::Maintenance(action) => {
                tokio::spawn(perform(run.clone(), site.clone(), planned, action))
            }
            _ => tokio::spawn(fault::run(run.clone(), planned)),
        });
    }
    for task in tasks {
        task.await.expect("a task of a run is not cancelled");
    }
    let mut site = site.lock().await;
    let convergence = site.conclude().await;
    let resets = site.resets();
    if let Some(first) = resets.first() {
        // A new epoch may have an older policy and older revisions, so the access checks end before it.
        let mut earlier = std::mem::take(&mut site.access_before_actions);
        earlier.retain(|(at_ns, _)| *at_ns <= first.at_ns);
        let (_, mut kept) = earlier.pop().unwrap_or_default();
        run.recorder.access(|all| {
            // A change is recorded when it ends, but may take effect earlier.
            kept.changes = std::mem::take(&mut all.changes);
            *all = kept;
        });
    }
    (convergence, resets)
}

async fn perform(
    run: RunContext,
    site: Arc<Mutex<Site>>,
    planned: PlannedFault,
    action: Maintenance,
) {
    let Some(planned) = fault::begin(&run, planned).await else { return };
    // Yield first, so that the follow-up steps of an action at time 0 are already waiting when it ends.
    run.sleep(Duration::from_millis(1)).await;
    let mut site = site.lock().await;
    let now_ns = run.environment.now_ns();
    if run.environment.streams.has_forked(now_ns) {
        return;
    }
    if now_ns >= run.plan.duration_ns {
        return fault::skip(&run, &planned, "earlier actions took until the end of the traffic");
    }
    let members = site.in_service();
    let view = ClusterView {
        running: members.clone(),
        members,
        struck: fault::struck(&run, &planned),
        ..run.view()
    };
    let Some(mut resolved) = view.resolve(planned.id, planned.target) else {
        return fault::skip(
            &run,
            &planned,
            &format!("{}: no such member is in service", planned.target),
        );
    };
    match site.choose(action, resolved.group) {
        Ok(group) => resolved.group = group,
        Err(why) => return fault::skip(&run, &planned, why),
    }
    let span = run.fault_begins(&planned, &resolved);
    site.action = planned.clone();
    site.restored_quorum.clear();
    site.access_before_actions.push((now_ns, run.recorder.access(|it| it.clone())));
    if site.perform(action, &resolved.group).await {
        run.ledger.effect(planned.id, Effect::Seen);
    }
    run.fault_ends(&planned, span);
}

impl Site {
    /// Returns the machines that an action applies to, or the reason to skip it.
    fn choose(
        &self,
        action: Maintenance,
        mut group: Vec<Member>,
    ) -> Result<Vec<Member>, &'static str> {
        match action {
            Maintenance::Found { .. } => group = self.in_service(),
            Maintenance::AddMember { .. } => {
                group = vec![self.free_machine().ok_or("no machine is free")?];
            }
            Maintenance::PutBack => group.retain(|member| self.machines[member].copy.is_some()),
            Maintenance::RemoveMember { .. }
            | Maintenance::ChangeUrl
            | Maintenance::SaveBackup { .. }
            | Maintenance::ForceNewCluster { .. } => group.truncate(1),
            _ => {}
        }
        if group.is_empty() { Err("there is no copy to put back") } else { Ok(group) }
    }

    /// Returns whether the action took effect.
    async fn perform(&mut self, action: Maintenance, group: &[Member]) -> bool {
        match action {
            Maintenance::Found { .. } => {}
            Maintenance::AddMember { learner, absent } => {
                return self.add(group[0], learner, absent).await;
            }
            Maintenance::RemoveMember { left_running } => {
                return self.remove(group[0], left_running).await;
            }
            Maintenance::ChangeUrl => return self.change_url(group[0]).await,
            Maintenance::SetFlags { flags } => self.set_flags(group, flags).await,
            Maintenance::CopyData { hot } => self.copy(group, hot).await,
            Maintenance::PutBack => self.put_back(group).await,
            Maintenance::MountLate => self.mount_late(group).await,
            Maintenance::WipeData => self.wipe(group).await,
            Maintenance::SaveBackup { offline } => return self.save(group[0], offline).await,
            Maintenance::RestoreBackup { new_token, alone } => {
                return self.restore(group, new_token, alone).await;
            }
            Maintenance::ForceNewCluster { keep_flag, stop_others } => {
                return self.force(group[0], keep_flag, stop_others).await;
            }
        }
        true
    }
}
