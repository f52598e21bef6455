//! Moves a member to another peer port: calls `MemberUpdate`, then restarts the member on the new port.
//!
//! # Source
//! etcd's guide to runtime reconfiguration, "Update advertise peer URLs".

use mettle_scenarios::plan::PlannedFault;

use super::change_visibility::Changed;
use super::replace::CALL_TIMEOUT_NS;
use super::{Operator, SECOND_NS};
use crate::effects::Effect;
use crate::host::{moved_peer_url, peer_url};
use crate::member::Member;
use crate::run_context::RunContext;
use crate::stream::FaultId;
use crate::trace::Kind;

/// Returns the reason to skip the move, if there is one.
///
/// A member with an empty disk finds its peers through `--initial-cluster`. A real operator would update that flag
/// after a move, but the simulated one does not.
pub(super) fn objection(run: &RunContext) -> Option<&'static str> {
    if run.plan.faults.iter().any(|other| other.fault.damages()) {
        return Some("a member may lose its disk, and would not find who moved");
    }
    let know_each_other = Member::all(run.plan.members).all(|one| run.observer.holds_a_log(one));
    (!know_each_other).then_some("a member has not begun yet, and would not find who moved")
}

impl Operator<'_> {
    /// Moves a member and restarts it after the fault's duration. A member moves at most once.
    pub(super) async fn relocate(&self, planned: &PlannedFault, member: Member) -> bool {
        let (run, fault) = (self.run, FaultId(planned.id));
        let listed = self.member_at(self.helper(member, 0), &peer_url(member)).await;
        let Ok(Some(listed)) = listed else { return false };
        if !self.update_peer_url(member, listed.id).await {
            return false;
        }
        run.cluster.moves(member);
        if !run.cluster.take_down(member, fault) {
            return false;
        }
        run.sleep_until((planned.at_ns + planned.duration_ns).min(run.plan.duration_ns)).await;
        let since_ns = run.environment.now_ns();
        run.ledger.effect(planned.id, Effect::Served { member, since_ns });
        run.cluster.release(member, fault);
        false
    }

    /// Retries `MemberUpdate` until the new URL is listed. The first attempt must start before the workload ends.
    async fn update_peer_url(&self, member: Member, id: u64) -> bool {
        let (run, url) = (self.run, moved_peer_url(member));
        let mut until_ns = run.plan.duration_ns;
        for attempt in 0.. {
            if run.environment.now_ns() >= until_ns {
                return false;
            }
            self.start_given_up();
            let at = self.helper(member, attempt);
            let result = match self.member_at(at, &url).await {
                Ok(Some(_)) => return true,
                Ok(None) => {
                    // The update may take effect even if the call fails, so keep retrying past the workload.
                    until_ns = run.plan.duration_ns + run.plan.converge_ns;
                    let updated = self.client.member_update(at, id, &url, CALL_TIMEOUT_NS).await;
                    if updated.is_ok() {
                        self.is_listed_everywhere(at, member, Changed::Moved(id, &url)).await;
                    }
                    updated.map(drop)
                }
                Err(status) => Err(status),
            };
            if let Err(status) = result {
                let text = format_args!("{member} does not move yet: {}", status.message());
                run.note(Kind::Fault, text);
            }
            self.client.pause(SECOND_NS / 10).await;
        }
        unreachable!("the retry loop only exits by returning")
    }
}
