//! Incidents with `--force-new-cluster`.

use mettle_observe::model::Role;
use mettle_world::disk::FileClass;
use mettle_world::member::Member;

use super::process::Stop;
use super::{Drill, Outcome};
use crate::action::operator::oracle::{Directory, Row};

impl Drill {
    /// Tries the flag on a member while ever fewer of the others run, until it applies.
    pub(super) async fn force(&mut self) -> Outcome {
        let member = self.pick_node(|it| it.role == Role::Data);
        self.rearm(member).await?;
        let before = self.contents[&0].clone();
        let loses_wal = self.one_in(4);
        if loses_wal {
            // With a state that was never flushed, the directory would count as empty.
            self.stop_by(member, Stop::Graceful).await;
        }
        self.stop(&[member]).await;
        let mut others = self.shuffled(self.others(member));
        while self.has_leader() {
            self.leave_behind().await?;
            self.start_forced(member).await?;
            if self.one_in(3) {
                self.operator.set_force(member, false);
                return self.start_rest().await;
            }
            self.stop(&Vec::from_iter(others.pop())).await;
        }
        let stopped = self.some_of(others.clone());
        self.stop(&stopped).await;
        if !self.running().is_empty() {
            // The force is refused until the leader has stepped down, and its followers have noticed.
            self.pause(5 * self.election_ns).await;
        }
        if loses_wal {
            let whole = self.operator.copy(member);
            self.disks().lose(self.operator.fault, member, FileClass::Wal);
            self.node(member).directory = Directory::WalLost;
            self.start_forced(member).await?;
            self.mount(member, &whole);
        }
        let newest = self.contents.insert(0, before).unwrap_or_default();
        self.start_forced(member).await?;
        for left_out in self.others(member) {
            if self.one_in(2) {
                self.start(left_out).await;
                self.verify().await?;
            } else if self.node(left_out).role == Role::Data && !self.node(left_out).is_running {
                // It has no quorum among the members that it lists, but one of them has a leader.
                self.force_again(left_out).await?;
            }
        }
        others.iter().try_for_each(|it| self.check_kept(*it, &newest))?;
        self.discard(&self.others(member)).await;
        Ok(())
    }

    /// Tries the flag on a member that a force has left out, unless it has spent the flag on an earlier force.
    async fn force_again(&mut self, member: Member) -> Outcome {
        if self.has_spent_force(member) {
            return Ok(());
        }
        self.start_forced(member).await?;
        self.operator.set_force(member, false);
        Ok(())
    }

    fn has_spent_force(&self, member: Member) -> bool {
        self.operator.copy(member).files().any(|(path, _)| path == "cluster.forced")
    }

    /// Follows the manual's procedure for a lost quorum.
    pub(super) async fn recover_from(&mut self, survivor: Member) -> Outcome {
        self.rearm(survivor).await?;
        self.stop(&self.all()).await;
        self.start_forced(survivor).await?;
        self.discard(&self.others(survivor)).await;
        Ok(())
    }

    /// Restarts a member without the flag, if it has applied that before.
    async fn rearm(&mut self, member: Member) -> Outcome {
        if !self.has_spent_force(member) {
            return Ok(());
        }
        self.stop(&[member]).await;
        self.operator.set_force(member, false);
        self.start(member).await;
        self.pause(self.election_ns).await;
        self.verify().await
    }

    /// Starts a member with the flag. It stays set, which must be harmless once it has applied.
    async fn start_forced(&mut self, member: Member) -> Outcome {
        self.step(format!("force {member}"));
        self.operator.set_force(member, true);
        self.situation.forced = Some(member);
        self.start(member).await;
        if self.situation.predict(member) == Some(Row::Forced) {
            for (other, node) in &mut self.situation.nodes {
                node.is_voter = *other == member;
                node.directory = if node.is_voter { Directory::Intact } else { Directory::Removed };
            }
        }
        self.verify().await?;
        self.situation.forced = None;
        Ok(())
    }
}
