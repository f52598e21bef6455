//! A member misses its own removal: the member is down meanwhile, and starts again with its disk. The others have to
//! turn the member away, so that the member ends and does not serve an old state for ever.

use mettle_scenarios::checks;

use super::{Operator, SECOND_NS};
use crate::member::Member;
use crate::stream::FaultId;

/// A leader stops calling a removed member after so many election timeouts.
const FORGOTTEN: u64 = 2;

/// A member that answers clients has called its peers within this time, and an election timeout.
const CALLED_NS: u64 = 2 * SECOND_NS;

impl Operator<'_> {
    /// Kills a member that is about to be removed, in some faults. Gives back when.
    pub(super) async fn lets_miss(&self, member: Member, id: FaultId) -> Option<u64> {
        let (run, since_ns) = (self.run, self.run.environment.now_ns());
        let is_drawn = run.environment.streams.open("missed removal", id.0.into(), 0).below(3) != 0;
        if !is_drawn || run.plan_damages_disks() || !self.is_only_fault(id, since_ns) {
            return None;
        }
        // After this answer the member knows who its peers are, and where.
        self.client.member_list(member, true, SECOND_NS).await.ok()?;
        run.cluster.kill(member, id).then_some(since_ns)
    }

    /// Starts the member that was removed while down. Where no other fault interferes, the member must end by itself.
    pub(super) async fn comes_back(&self, member: Member, id: FaultId, since_ns: u64) {
        let run = self.run;
        let election_ns = run.plan.cluster.election_ms * 1_000_000;
        self.client.pause(FORGOTTEN * election_ns).await;
        if !self.is_only_fault(id, since_ns) {
            return;
        }
        run.cluster.release(member, id);
        run.cluster.retire(member, id);
        let mut serves_since_ns = None;
        while run.cluster.running().contains(&member) {
            let asked_ns = run.environment.now_ns();
            let serves = self.client.status(member, SECOND_NS).await.is_ok();
            if !self.is_only_fault(id, since_ns) {
                return;
            }
            if serves {
                let first_ns = *serves_since_ns.get_or_insert(run.environment.now_ns());
                if asked_ns > first_ns + CALLED_NS + election_ns {
                    return self.still_serves(member, asked_ns - first_ns).await;
                }
            }
            self.client.pause(SECOND_NS / 10).await;
        }
        run.looked(checks::REMOVED_EXITS);
    }

    /// The rule is broken if there is a quorum that could have told the member.
    async fn still_serves(&self, member: Member, for_ns: u64) {
        if self.client.member_list(self.helper(member, 0), true, SECOND_NS).await.is_ok() {
            self.run.looked(checks::REMOVED_EXITS);
            let for_ms = for_ns / 1_000_000;
            let reason =
                format!("{member} was removed while down, and has served for {for_ms} ms since");
            self.run.broken(checks::REMOVED_EXITS, reason);
        }
    }

    /// Whether the traffic goes on, and no other fault has held since then.
    fn is_only_fault(&self, id: FaultId, since_ns: u64) -> bool {
        let spans = self.run.ledger.spans();
        let mut others = spans.iter().filter(|span| span.id != id.0);
        self.run.environment.now_ns() < self.run.plan.duration_ns
            && others.all(|span| span.end_ns.is_some_and(|end_ns| end_ns < since_ns))
    }
}
