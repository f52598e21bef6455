//! Applies the [oracle](crate::action::operator::oracle) to the run's own cluster.
//!
//! Faults hide how far each member has got, so this assumes the worst of each directory. It can therefore demand that
//! a member serves or is refused, but only a drill can demand that it waits.
//!
//! An action that can leave a member in a conflict, or under another cluster id, makes the machines *doubtful* until
//! they share one history again. Nothing is predicted for those.

use mettle_observe::model::Impairment::{CorruptAlarm, NoSpace, Targeted};
use mettle_observe::model::Role;
use mettle_scenarios::checks;
use mettle_scenarios::time::SECOND;
use mettle_world::member::Member;

use super::Maintainer;
use crate::action::operator::oracle::{self, Directory, Expected, Node, Row, Situation};

impl Maintainer {
    /// Returns the prediction for a member, if it holds whether or not the leader has promoted the learners.
    fn predict(&self, member: Member, is_forced: bool) -> Option<Row> {
        let doubtful = self.markers.state().doubtful.clone();
        let [listed, promoted] = [false, true].map(|are_promoted| {
            let node = |it: Member| {
                let machine = self.model().machine(it);
                let is_voter =
                    !machine.listed?.is_learner || are_promoted && machine.role != Role::Replica;
                let directory = match self.data.amnesia(it) {
                    _ if !self.run.budget.is_whole(it) || self.data.is_rejoining(it) => {
                        Directory::WalLost
                    }
                    Some(amnesia) => amnesia.directory,
                    None => Directory::Intact,
                };
                let is_running = machine.is_enabled && !doubtful.contains(&it);
                Some((it, Node { is_running, ..Node::stopped(machine.role, is_voter, directory) }))
            };
            let nodes = Member::all(self.run.spec.members).filter_map(node).collect();
            Situation { nodes, forced: is_forced.then_some(member), ..Situation::default() }
                .predict(member)
        });
        listed.filter(|row| promoted.map(Row::expected) == Some(row.expected()))
    }

    /// Returns whether a member must serve without the operator's help.
    pub(super) fn must_serve(&self, member: Member) -> bool {
        self.predict(member, false).is_some_and(|row| row.expected() == Expected::Serves)
    }

    /// Returns whether a member must refuse `--force-new-cluster`, if no fault is active from `since_ns` on.
    pub(super) fn must_refuse_force(&self, member: Member, since_ns: u64) -> bool {
        self.predict(member, true) == Some(Row::ForcedBesideQuorum)
            && self
                .model()
                .members()
                .iter()
                .all(|it| self.markers.served_since(*it, since_ns).is_some())
    }

    /// Returns whether nothing but the current action on `member` has affected the cluster after `since_ns`.
    pub(super) fn is_undisturbed(&self, member: Member, since_ns: u64) -> bool {
        let exits = self.run.cluster.exits();
        self.model().periods(Targeted).iter().filter(|(_, time)| time.end > since_ns).count() == 1
            && exits.iter().all(|it| it.at_ns < since_ns || it.member == u32::from(member))
    }

    /// Checks that the members whose files the operator replaced serve in time after the last fault.
    pub(super) fn check_displaced(&self) {
        // A transfer that a fault interrupted must first time out.
        let limit_ns = 2 * oracle::limit_ns(self.run.election_ns());
        let since_ns = self.now_ns().saturating_sub(limit_ns);
        if self.model().is_any_impaired(&[Targeted, NoSpace, CorruptAlarm], since_ns)
            || self.run.cluster.exits().iter().any(|it| it.last)
        {
            return;
        }
        let displaced = self.markers.state().displaced.clone();
        for (member, at_ns) in displaced {
            if at_ns < since_ns && self.run.budget.is_whole(member) && self.must_serve(member) {
                self.markers.state().displaced.remove(&member);
                let seconds = limit_ns / SECOND;
                let reason = format!(
                    "{member} does not serve {seconds} s after the last fault, although it has a quorum"
                );
                self.run.verify(checks::MUST_SERVE, [member], false, reason);
            }
        }
    }
}
