//! Lets the shared power losses cut a member's power, and wait for its disk operations.

use std::future::poll_fn;

use madsim::time::TimeHandle;
use mettle_observe::wait::RunEvent;
use mettle_plans::inject::Power;
use mettle_plans::target::ResolvedTarget;
use mettle_scenarios::plan::PlannedFault;
use mettle_world::clock;
use mettle_world::disk::{DiskHandle, PowerLoss, PowerLossEffect};
use mettle_world::member::Member;
use mettle_world::stream::FaultId;

use crate::action::witness::skip_unwitnessed;
use crate::context::RunContext;

impl Power for RunContext {
    fn disks(&self) -> &DiskHandle {
        &self.environment.disk
    }

    fn may_lose_power(&self, planned: &PlannedFault, group: &[Member], down_ns: u64) -> bool {
        !skip_unwitnessed(self, planned.id, group, down_ns)
    }

    fn cut_power(&self, member: Member, id: FaultId, policy: PowerLoss) -> Option<PowerLossEffect> {
        self.cluster.power_loss(id, member, policy)
    }

    fn alone(&self, member: Member) -> ResolvedTarget {
        self.view().against_rest(vec![member])
    }

    async fn await_operation(
        &self,
        planned: &PlannedFault,
        member: Member,
        is_recovering: bool,
    ) -> bool {
        let (run, disk, id) = (self, &self.environment.disk, FaultId(planned.id));
        let recovered = async {
            tokio::select! {
                biased;
                _ = run.observer.wait_for(RunEvent::Running(member)) => {}
                () = run.sleep_until(run.spec.duration_ns) => {}
            }
        };
        let issued = async {
            let poll = |cx: &mut std::task::Context<'_>| {
                disk.with(member, |volume, _| volume.poll_operation(id, cx.waker()))
            };
            // A storage job issues its operations ahead of simulated time.
            clock::until(&TimeHandle::current(), poll_fn(poll).await).await;
        };
        let end = async {
            if is_recovering {
                recovered.await;
            } else {
                run.sleep_until(planned.at_ns + planned.duration_ns).await;
            }
        };
        tokio::select! {
            biased;
            () = issued => true,
            () = end => false,
        }
    }

    fn count_operations(&self, counter: &str, operations: u64) {
        self.ledger.count(counter.to_owned(), operations);
    }
}
