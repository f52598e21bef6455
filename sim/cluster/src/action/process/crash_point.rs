//! A power loss at a member's Nth disk operation, and another at an operation of its recovery.

use std::future::poll_fn;

use madsim::time::TimeHandle;
use mettle_observe::wait::RunEvent;
use mettle_plans::inject::loss::Loss;
use mettle_scenarios::fault::{OPERATIONS_COUNTER, RECOVERY_COUNTER};
use mettle_scenarios::plan::PlannedFault;
use mettle_scenarios::settings::Unsynced;
use mettle_world::clock;
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use crate::action::witness::skip_unwitnessed;
use crate::context::RunContext;
use crate::context::ledger::Effect;

/// One `crash_point` fault and its member.
pub(super) struct CrashPoint<'a> {
    pub(super) run: &'a RunContext,
    pub(super) planned: &'a PlannedFault,
    pub(super) member: Member,
    pub(super) unsynced: Unsynced,
    pub(super) down_ns: u64,
}

impl CrashPoint<'_> {
    /// Runs that differ only in these two numbers have the same events up to the crash, so one run can count the
    /// operations for all.
    pub(super) async fn inject(&self, operation: u64, again: u64) {
        let CrashPoint { run, planned, member, .. } = *self;
        let disarmed = run.sleep_until(planned.at_ns + planned.duration_ns);
        if !self.reaches(operation, disarmed, OPERATIONS_COUNTER).await || !self.crash().await {
            return;
        }
        let recovered = async {
            tokio::select! {
                biased;
                _ = run.observer.wait_for(RunEvent::Running(member)) => {}
                () = run.sleep_until(run.spec.duration_ns) => {}
            }
        };
        if self.reaches(again, recovered, RECOVERY_COUNTER).await {
            self.crash().await;
        }
    }

    /// Waits for the member's `nth` operation from now. If `end` comes first, records how many there were.
    async fn reaches(&self, nth: u64, end: impl Future<Output = ()>, counter: &str) -> bool {
        let (disk, id) = (&self.run.environment.disk, FaultId(self.planned.id));
        disk.with(self.member, |volume, _| volume.count_operations(id, nth));
        let issued = async {
            let poll = |cx: &mut std::task::Context<'_>| {
                disk.with(self.member, |volume, _| volume.poll_operation(id, cx.waker()))
            };
            // A storage job issues its operations ahead of simulated time.
            clock::until(&TimeHandle::current(), poll_fn(poll).await).await;
        };
        let is_reached = tokio::select! {
            biased;
            () = issued => true,
            () = end => false,
        };
        let count = disk.with(self.member, |volume, _| volume.stop_counting(id));
        if !is_reached {
            self.run.ledger.count(counter.to_owned(), count);
        }
        is_reached
    }

    /// Cuts the power, and restarts the member after its downtime. Returns whether it did.
    async fn crash(&self) -> bool {
        let CrashPoint { run, planned, member, unsynced, down_ns } = *self;
        let id = FaultId(planned.id);
        if skip_unwitnessed(run, planned, &[member], down_ns)
            || run.cluster.power_loss(id, member, Loss::any(unsynced).policy).is_none()
        {
            return false;
        }
        let span = run.fault_begins(planned, &run.view().against_rest(vec![member]));
        run.ledger.effect(planned.id, Effect::Seen);
        run.sleep_until(run.environment.now_ns() + down_ns).await;
        run.cluster.release(member, id);
        run.fault_ends(planned, span);
        true
    }
}
