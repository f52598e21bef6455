//! Transfers leadership, and checks that a successful call changed the leader.

use mettle_scenarios::checks::HANDED_OVER;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use tonic::Status;

use super::Operator;

impl Operator {
    /// Transfers leadership to a random other member. That member may be down; the leader must then keep serving.
    pub(super) async fn move_leader(&self, leader: Member) -> Result<(), Status> {
        let mut stream = self.stream("heir");
        let mut candidates = self.run.model().members();
        candidates.retain(|member| *member != leader);
        if candidates.is_empty() {
            return Err(Status::failed_precondition("there is no other member"));
        }
        let transferee = candidates[stream.below(candidates.len() as u64) as usize];
        let deadline_ns = self.run.spec.traffic.deadline_ns;
        let transferee_id = self.client.listed_id(leader, transferee, SECOND).await?;
        let before = self.client.status(leader, deadline_ns).await?;
        let order = self.client.move_leader(leader, transferee_id, deadline_ns);
        self.run.check_transfer(leader, transferee, order).await?;
        let after = self.client.status(leader, deadline_ns).await?;
        // `Status` reports the durable term, which can lag behind, so a changed leader also counts.
        let term = after.raft_term;
        let has_changed = term > before.raft_term || after.leader != before.leader;
        let reason = format!(
            "MoveLeader succeeded on {leader}, but the leader and term {term} are unchanged"
        );
        self.run.verify(HANDED_OVER, has_changed, reason);
        Ok(())
    }
}
