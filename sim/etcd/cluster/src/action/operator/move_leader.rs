//! Transfers leadership, and checks that a successful call changed the leader.

use mettle_scenarios::checks::HANDED_OVER;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;
use tonic::Status;

use super::Operator;

impl Operator {
    /// Transfers leadership to a random other member, and returns whether it succeeded. That member may be down; the
    /// leader must then keep serving, and the operator tries again with one that can lead.
    pub(super) async fn move_leader(&self, mut leader: Member) -> bool {
        let (run, mut stream) = (&self.run, self.stream("heir"));
        let (mut candidates, until_ns) = (run.model().members(), self.retry_until_ns());
        loop {
            candidates.retain(|member| *member != leader);
            let transferee = candidates.get(stream.below(candidates.len() as u64) as usize);
            if let Some(&transferee) = transferee
                && self.transfer(leader, transferee).await.is_ok()
            {
                return true;
            }
            if run.model().listed_voters().len() < 2 || !self.may_retry(until_ns).await {
                return false;
            }
            leader = run.observer.leader().unwrap_or(leader);
            let (serving, running) = (run.model().serving(), run.cluster.running());
            candidates = run.model().listed_voters();
            candidates.retain(|it| serving.contains(it) && running.contains(it));
        }
    }

    async fn transfer(&self, leader: Member, transferee: Member) -> Result<(), Status> {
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
        self.run.verify(HANDED_OVER, [leader], has_changed, reason);
        Ok(())
    }
}
