//! Incidents with `--force-new-cluster`.

use mettle_observe::model::Role;
use mettle_scenarios::checks::MUST_SERVE;
use mettle_scenarios::time::SECOND;
use mettle_world::disk::FileClass;
use mettle_world::member::Member;
use tonic::Status;

use super::process::Stop;
use super::{Drill, Outcome};
use crate::action::operator::oracle::{Directory, Node, Row};

/// The start of the error of a member that refuses the flag.
const REFUSED: &str = "cannot apply --force-new-cluster";
/// The number under which the contents of a member that has missed writes are kept.
const BEHIND: u8 = 3;

impl Drill {
    /// Tries the flag on a member while ever fewer of the others run, until it applies.
    pub(super) async fn force(&mut self) -> Outcome {
        let member = self.pick_node(|it| it.role == Role::Data);
        self.rearm(member).await?;
        let loses_wal = self.one_in(4);
        self.force_at(member, loses_wal).await
    }

    /// The same for a deposed leader, whose log is longer than those that have the newest writes.
    pub(super) async fn force_deposed(&mut self) -> Outcome {
        let member = self.pick_node(Node::is_data_voter);
        self.rearm(member).await?;
        if self.can_spare(&[member]) {
            self.diverge(member).await?;
            self.stop_by(member, Stop::Kill).await;
            self.pause(4 * self.election_ns).await;
            self.reconnect();
            self.write_without(member).await?;
        }
        self.force_at(member, false).await
    }

    async fn force_at(&mut self, member: Member, loses_wal: bool) -> Outcome {
        if loses_wal {
            // With a state that was never flushed, the directory would count as empty.
            self.stop_by(member, Stop::Graceful).await;
        }
        self.stop(&[member]).await;
        let mut others = self.shuffled(self.others(member));
        while self.has_leader() {
            if self.faults.one_in(2) {
                self.write_without(member).await?;
            }
            self.verify().await?;
            // The first refusal spends the flag.
            if self.faults.one_in(2) {
                self.try_force(member).await?;
            }
            if self.one_in(3) {
                return self.resolve_refusal(member).await;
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
            self.unmounted.insert(member, self.operator.copy(member));
            self.lose(member, FileClass::Wal);
            self.node(member).directory = Directory::WalLost;
            self.try_force(member).await?;
            self.mount(member);
        }
        if self.situation.behind.is_some() && !self.running().is_empty() {
            self.try_force(member).await?;
            if self.faults.one_in(2) {
                return self.resolve_refusal(member).await;
            }
            self.stop(&self.running()).await;
        }
        let newest = self.contents[&0].clone();
        self.force_history_of(member).await?;
        for left_out in self.others(member) {
            if self.one_in(2) {
                self.start(left_out).await;
                self.verify().await?;
            } else if let Node {
                role: Role::Data,
                directory: Directory::Removed,
                is_running: false,
                ..
            } = self.node(left_out)
            {
                // It has no quorum among the members that it lists, but one of them has a leader.
                self.try_force(left_out).await?;
                self.operator.set_force(left_out, false);
            }
        }
        others.iter().try_for_each(|it| self.check_kept(*it, &newest))?;
        self.discard(&self.others(member)).await;
        Ok(())
    }

    /// Writes while `member` is stopped.
    async fn write_without(&mut self, member: Member) -> Outcome {
        if self.situation.behind.replace(member).is_none() {
            self.contents.insert(BEHIND, self.contents[&0].clone());
        }
        self.leave_behind().await
    }

    /// Follows the message of a refused force.
    async fn resolve_refusal(&mut self, member: Member) -> Outcome {
        // Members that have missed different writes are more than the oracle keeps track of.
        let are_equal = self.situation.behind.is_none() || self.running() == self.others(member);
        while are_equal && self.refusals.contains_key(&member) && self.operator.flags(member).force
        {
            self.follow_advice(member).await?;
        }
        if !self.node(member).is_running {
            self.operator.set_force(member, false);
        }
        // A member that is behind cannot always catch up from the first peer that starts.
        for peer in self.others(member) {
            if !self.node(peer).is_running {
                self.start(peer).await;
            }
        }
        self.situation.behind = None;
        self.start_rest().await
    }

    /// The flag gets into one member's unit file. Its supervisor restarts it, while the others write and then go down.
    pub(super) async fn force_by_mistake(&mut self) -> Outcome {
        let member = self.pick_node(|node| node.role == Role::Data);
        if !self.can_spare(&[member]) {
            return self.force().await;
        }
        self.rearm(member).await?;
        self.stop(&[member]).await;
        self.verify().await?;
        let is_refused_first = self.one_in(2);
        if is_refused_first {
            self.start_forced(member).await?;
        }
        self.write().await?;
        self.operator.set_force(member, true);
        // Unless it has been refused, a member can learn of the write only from a running peer.
        let mut stopped = self.shuffled(self.others(member));
        let kept = usize::from(!is_refused_first || self.one_in(2));
        stopped.truncate(stopped.len() - kept);
        self.stop(&stopped).await;
        self.pause(5 * self.election_ns).await;
        self.step(
            member,
            format!("start {member} with --force-new-cluster, and again whenever it exits"),
        );
        self.boot(member);
        self.node(member).is_running = true;
        self.pause(2 * SECOND + 4 * self.election_ns).await;
        self.exits.retain(|(_, reason)| !reason.starts_with(REFUSED));
        self.check_none_lacks_a_write().await?;
        self.stop(&[member]).await;
        self.operator.set_force(member, self.has_spent_force(member));
        self.start_rest().await
    }

    /// The flag gets into a template that all data members share. At most one of them may apply it.
    pub(super) async fn force_all(&mut self) -> Outcome {
        let members = self.situation.select(|node| node.role == Role::Data);
        for &member in &members {
            self.rearm(member).await?;
        }
        self.stop(&self.all()).await;
        self.step(None, "start all data members with --force-new-cluster".to_owned());
        let spread_ns = self.pick(&[1, self.election_ns / 10, self.election_ns]);
        for member in self.shuffled(members.clone()) {
            self.separate_from_checks(member);
            self.operator.set_force(member, true);
            self.boot(member);
            self.node(member).is_running = true;
            self.run.sleep_ns(self.stream.below(spread_ns)).await;
        }
        self.pause(2 * SECOND + 4 * self.election_ns).await;
        for &member in &members {
            let list = async |drill: &Drill| match drill.members(member, false).await {
                Ok(listed) => Ok(listed.len()),
                Err(_) if drill.exits.iter().any(|(exited, _)| *exited == member) => Ok(0),
                Err(status) => Err::<_, Status>(status),
            };
            if self
                .retry(MUST_SERVE, member, &format!("{member} neither runs nor exits"), list)
                .await?
                == 1
            {
                self.leave_only(member);
                break;
            }
        }
        self.exits.retain(|(_, reason)| !reason.starts_with(REFUSED));
        self.start_rest().await?;
        self.reunite().await
    }

    pub(super) fn has_spent_force(&self, member: Member) -> bool {
        self.operator.copy(member).files().any(|(path, _)| path == "cluster.forced")
    }

    /// Restarts a member of a whole cluster without the flag, if it has spent that.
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

    /// Starts a member with the flag, which must be refused, unless it would be ignored.
    async fn try_force(&mut self, member: Member) -> Outcome {
        if self.has_spent_force(member) { Ok(()) } else { self.start_forced(member).await }
    }

    /// Forces a stopped member: once without the flag first, if it is set.
    pub(super) async fn force_history_of(&mut self, member: Member) -> Outcome {
        if self.has_spent_force(member) {
            self.stop(&self.running()).await;
            self.step(member, format!("start {member} once without --force-new-cluster"));
            self.operator.set_force(member, false);
            self.boot(member);
            self.pause(2 * SECOND).await;
            self.stop(&[member]).await;
        }
        let is_behind = self.situation.behind.take() == Some(member);
        let node = self.node(member);
        let history = if is_behind { BEHIND } else { node.history };
        node.directory = Directory::Intact;
        if node.role == Role::Replica {
            node.role = Role::Data;
            self.operator.machines.roles.insert(member, Role::Data);
        }
        self.keep_history(history);
        self.start_forced(member).await
    }

    /// Starts a member with the flag. It stays set, which must be harmless once it has applied.
    async fn start_forced(&mut self, member: Member) -> Outcome {
        self.step(member, format!("force {member}"));
        self.operator.set_force(member, true);
        self.situation.forced = Some(member);
        self.separate_from_checks(member);
        self.start(member).await;
        if self.situation.predict(member) == Some(Row::Forced) {
            self.leave_only(member);
        }
        self.verify().await?;
        self.situation.forced = None;
        self.silently_refused = None;
        Ok(())
    }

    /// Records that a member applies the flag.
    fn leave_only(&mut self, member: Member) {
        self.begin_epoch();
        self.has_removed_an_id = true;
        let was_alone = self.situation.voters() == 1;
        for (other, node) in &mut self.situation.nodes {
            let left_out = if was_alone && node.is_voter {
                Directory::RemovedOnlyVoter
            } else {
                Directory::Removed
            };
            node.is_voter = *other == member;
            node.directory = if node.is_voter { Directory::Intact } else { left_out };
        }
    }
}
