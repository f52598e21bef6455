//! The operator. Its calls to a live cluster may overlap; its [`maintenance`] actions on machines run alone.

mod alarm;
#[cfg(madsim)]
mod change_visibility;
#[cfg(madsim)]
mod downgrade;
#[cfg(madsim)]
pub(crate) mod maintenance;
#[cfg(madsim)]
mod membership;
#[cfg(madsim)]
mod missed_removal;
mod move_leader;
#[cfg(madsim)]
mod move_member;
pub(crate) mod oracle;
#[cfg(madsim)]
mod promotion;
#[cfg(madsim)]
mod replace_member;
#[cfg(madsim)]
mod snapshot_restore;
mod snapshot_save;

use mettle_api::etcdserverpb::AlarmType;
use mettle_checker::history::{CompactRequest, Request};
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::fault::OperatorAction;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;

use crate::client::Client;
use crate::context::RunContext;
use crate::context::ledger::Effect;

/// Performs the action and waits for it to finish.
pub(super) async fn run(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    act: OperatorAction,
) {
    let span = run.fault_begins(planned, resolved);
    let mut to_restore = None;
    let mut operator = Operator { run, client: run.client_beside(ClientNumber::OPERATOR) };
    let is_done = match act {
        OperatorAction::MoveLeader => operator.move_leader(planned, resolved).await.is_ok(),
        OperatorAction::Defragment => operator.defragment(resolved).await,
        OperatorAction::AlarmNospace => operator.alarm(AlarmType::Nospace, planned, resolved).await,
        OperatorAction::AlarmCorrupt => operator.alarm(AlarmType::Corrupt, planned, resolved).await,
        OperatorAction::Compact => operator.compact(resolved.group[0]).await,
        OperatorAction::SnapshotSave => operator.save(resolved.group[0]).await.is_some(),
        OperatorAction::SnapshotRestore => {
            to_restore = operator.save(resolved.group[0]).await;
            false
        }
        #[cfg(madsim)]
        OperatorAction::ReplaceMember => operator.replace(planned, resolved.group[0]).await,
        #[cfg(madsim)]
        OperatorAction::RetireMember => operator.retire(planned, resolved.group[0]).await,
        #[cfg(madsim)]
        OperatorAction::MoveMember => operator.relocate(planned, resolved.group[0]).await,
        #[cfg(madsim)]
        OperatorAction::Downgrade => operator.downgrade(planned, &resolved.group).await,
        #[cfg(not(madsim))]
        _ => unreachable!("`can_do` rejects this action for real processes"),
    };
    if is_done {
        run.ledger.effect(planned.id, Effect::Seen);
    }
    run.fault_ends(planned, span);
    // The restore runs on a spare machine after the fault has ended, so that it causes no exemption.
    if let Some(saved) = to_restore {
        #[cfg(madsim)]
        snapshot_restore::run(run, planned, &saved).await;
        #[cfg(not(madsim))]
        unreachable!("cannot restore a snapshot of {} bytes on real processes", saved.len());
    }
    #[cfg(madsim)]
    if act.changes_members() && !run.plan.is_replica(resolved.group[0].into()) {
        operator.until_it_votes(resolved.group[0]).await;
    }
}

struct Operator<'r> {
    run: &'r RunContext,
    client: Client,
}

impl Operator<'_> {
    async fn compact(&mut self, at: Member) -> bool {
        let RunContext { plan, recorder, .. } = self.run;
        let revision = recorder.compactable_for(plan, &self.run.model().serving());
        if revision <= recorder.compacted() {
            return false;
        }
        let request = Request::Compact(CompactRequest { revision, physical: true });
        self.client.call(at, request, plan.traffic.deadline_ns).await.response().is_some()
    }

    /// Defragments the members one at a time, as etcd's documentation recommends.
    async fn defragment(&self, resolved: &ResolvedTarget) -> bool {
        let mut is_done = false;
        for member in &resolved.group {
            let deadline_ns = self.run.plan.traffic.deadline_ns;
            is_done |= self.client.defragment(*member, deadline_ns).await.is_ok();
        }
        is_done
    }

    /// After the workload, restarts the members that the supervisor gave up on, because the action needs a quorum.
    fn start_given_up(&self) {
        if self.run.environment.now_ns() >= self.run.plan.duration_ns {
            for member in self.run.cluster.gone() {
                self.run.cluster.raise(member);
            }
        }
    }
}
