//! The operator, whose steps the planned actions and the recovery drills share.
//!
//! An [`Operator`] requests membership changes (`change`), and works on processes, flags and data directories
//! (`machines`), either in the run's cluster or on spare machines. The other modules are its actions on the run's
//! cluster. Those that only call the API may overlap; each `maintenance` action runs alone.

mod alarm;
#[cfg(madsim)]
pub(crate) mod change;
#[cfg(madsim)]
mod downgrade;
#[cfg(madsim)]
pub(crate) mod machines;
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
mod refusal;
#[cfg(madsim)]
mod replace_member;
#[cfg(madsim)]
mod snapshot_restore;
mod snapshot_save;

use mettle_api::etcdserverpb::AlarmType;
use mettle_checker::history::{CompactRequest, Request};
use mettle_plans::target::ResolvedTarget;
use mettle_platform::transport::never_sent;
use mettle_scenarios::fault::OperatorAction;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::host::ClientNumber;
use mettle_world::member::Member;
use mettle_world::stream::{FaultId, Stream};

use crate::client::Client;
use crate::context::RunContext;
use crate::context::ledger::Effect;

/// The election timeouts for which an operator repeats a first request that fails.
const RETRY_ELECTIONS: u64 = 4;

/// Performs the action and waits for it to finish.
pub(super) async fn run(
    run: &RunContext,
    planned: &PlannedFault,
    resolved: &ResolvedTarget,
    act: OperatorAction,
) {
    let span = run.fault_begins(planned, resolved);
    #[cfg(madsim)]
    let mut to_restore = None;
    let mut operator = Operator::of(run, planned.id);
    let is_done = match act {
        OperatorAction::MoveLeader => operator.move_leader(resolved.group[0]).await,
        OperatorAction::Defragment => operator.defragment(resolved).await,
        OperatorAction::AlarmNospace => operator.alarm(AlarmType::Nospace, planned, resolved).await,
        OperatorAction::AlarmCorrupt => operator.alarm(AlarmType::Corrupt, planned, resolved).await,
        OperatorAction::Compact => operator.compact(resolved.group[0]).await,
        OperatorAction::SnapshotSave => operator.back_up(resolved.group[0]).await.is_some(),
        #[cfg(madsim)]
        OperatorAction::SnapshotRestore => {
            to_restore = operator.back_up_for_restore(resolved.group[0]).await;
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
        _ => unreachable!("`can_inject` rejects this action for real processes"),
    };
    if is_done {
        run.ledger.effect(planned.id, Effect::Seen);
    }
    run.fault_ends(planned, span);
    // The restore runs on a spare machine after the fault has ended, so that it causes no exemption.
    #[cfg(madsim)]
    if let Some(backup) = to_restore {
        Box::pin(operator.check_restore(backup)).await;
    }
    #[cfg(madsim)]
    if act.changes_members() && !run.spec.is_replica(resolved.group[0].into()) {
        operator.until_it_votes(resolved.group[0]).await;
    }
}

/// An administrator of the cluster on the machines `M`.
pub(crate) struct Operator<M = RunContext> {
    pub(crate) run: RunContext,
    pub(crate) client: Client,
    #[cfg_attr(not(madsim), expect(dead_code, reason = "real processes take only API calls"))]
    pub(crate) machines: M,
    /// The action that it performs.
    pub(crate) fault: FaultId,
}

impl Operator {
    /// Returns an operator of the run's cluster.
    fn of(run: &RunContext, id: u32) -> Operator {
        let client = run.client_beside(ClientNumber::OPERATOR);
        Operator { run: run.clone(), client, machines: run.clone(), fault: FaultId(id) }
    }

    /// Returns a second operator for the same action, whose calls may overlap with those of this one.
    #[cfg(madsim)]
    fn beside(&self) -> Operator {
        let (run, client) = (&self.run, self.client.beside());
        Operator { run: run.clone(), client, machines: run.clone(), fault: self.fault }
    }

    /// Opens the random stream for one choice of the action.
    fn stream(&self, choice: &str) -> Stream {
        self.run.environment.streams.open(choice, self.fault.0.into(), 0)
    }

    /// Returns the time until which an action that begins now tries again, if the cluster is not ready for it.
    fn retry_until_ns(&self) -> u64 {
        self.run.spec.duration_ns.min(self.run.now_ns() + RETRY_ELECTIONS * self.run.election_ns())
    }

    /// Pauses before another attempt, unless the time is up.
    async fn may_retry(&self, until_ns: u64) -> bool {
        let pause_ns = self.run.election_ns() / 4;
        let has_time = self.run.now_ns() + pause_ns < until_ns;
        if has_time {
            self.client.pause(pause_ns).await;
        }
        has_time
    }

    async fn compact(&mut self, at: Member) -> bool {
        let (run, until_ns) = (self.run.clone(), self.retry_until_ns());
        loop {
            let (traffic, recorder) = (&run.spec.traffic, &run.recorder);
            let revision = recorder.compactable_for(traffic, &run.model().serving());
            let request = Request::Compact(CompactRequest { revision, physical: true });
            if revision > recorder.compacted()
                && self.client.call(at, request, traffic.deadline_ns).await.response().is_some()
            {
                return true;
            }
            if !self.may_retry(until_ns).await {
                return false;
            }
        }
    }

    /// Defragments the members one at a time, as etcd's documentation recommends. Returns whether any began:
    /// a scenario may interrupt it on purpose.
    async fn defragment(&self, resolved: &ResolvedTarget) -> bool {
        let mut is_done = false;
        for member in &resolved.group {
            let deadline_ns = self.run.spec.traffic.deadline_ns;
            let is_running = self.run.cluster.running().contains(member);
            is_done |= match self.client.defragment(*member, deadline_ns).await {
                Ok(()) => true,
                // Any error of the server itself is a refusal.
                Err(status) => {
                    is_running
                        && !never_sent(&status)
                        && !status.message().starts_with("etcdserver:")
                }
            };
        }
        is_done
    }

    /// After the workload, restarts the members that the supervisor gave up on, because the action needs a quorum.
    fn start_given_up(&self) {
        if self.run.now_ns() >= self.run.spec.duration_ns {
            for member in self.run.cluster.gone() {
                self.run.cluster.raise(member);
            }
        }
    }
}
