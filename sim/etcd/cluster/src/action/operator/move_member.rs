//! Moves a member to another peer port: calls `MemberUpdate`, then restarts the member on the new port.
//!
//! # Source
//! etcd's guide to runtime reconfiguration, "Update advertise peer URLs".

use mettle_scenarios::plan::PlannedFault;
use mettle_world::host::{moved_peer_url, peer_url};
use mettle_world::member::Member;

use super::Operator;
use super::change::Change;
use super::membership::Progress;
use crate::action::process::expect_service;

impl Operator {
    /// Moves a member that is on its first port, and restarts it after the fault's duration.
    pub(super) async fn relocate(&self, planned: &PlannedFault, member: Member) -> bool {
        let (run, fault, url) = (&self.run, self.fault, moved_peer_url(member));
        let listed = self.member_at(self.receiver(member, 0), member).await.ok().flatten();
        let is_movable = listed.is_some_and(|it| it.peer_urls == [peer_url(member)]);
        if !is_movable || !self.change(Change::Move(&url), &mut Progress::of(member)).await {
            return false;
        }
        run.cluster.moves(member);
        // A member that loses its disk finds its peers through its flags.
        run.model().members().into_iter().for_each(|it| run.cluster.joins(it));
        if run.cluster.take_down(member, fault) {
            run.sleep_until(planned.at_ns + planned.duration_ns).await;
            expect_service(run, planned, member);
            run.cluster.release(member, fault);
        }
        false
    }
}
