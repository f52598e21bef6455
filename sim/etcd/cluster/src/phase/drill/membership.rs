//! Incidents that add, promote, remove and move members, also while others are down or behind.

use mettle_observe::model::Role;
use mettle_scenarios::checks::{MUST_REFUSE, MUST_SERVE};
use mettle_scenarios::time::SECOND;
use mettle_world::host::peer_url;
use mettle_world::member::Member;

use super::{Drill, MACHINES, MEMBERS_MAX, Outcome};
use crate::action::operator::change::Change;
use crate::action::operator::oracle::{Directory, Expected, Node, Row};
use crate::client::NO_DEADLINE;

impl Drill {
    pub(super) async fn add(&mut self) -> Outcome {
        if self.all().len() >= MEMBERS_MAX {
            return self.remove().await;
        }
        let (member, is_degraded) = (self.free_machine(), self.one_in(3) && self.degrade().await?);
        let has_arbiter = !self.situation.select(|it| it.role == Role::Arbiter).is_empty();
        let (role, is_voter) = match self.stream.below(8) {
            0 => (Role::Replica, false),
            1 | 2 => (Role::Data, false),
            3 | 4 if !has_arbiter && self.situation.voters() > 1 => (Role::Arbiter, true),
            _ => (Role::Data, true),
        };
        let row = self.situation.predict_add(self.is_strict);
        if !self.change(member, Change::Add { is_learner: !is_voter }, row).await? {
            return self.start_rest().await;
        }
        if !is_degraded && self.situation.voters() > 1 && !self.one_in(3) {
            let stopped = self.shuffled(self.all());
            let count = self.stream.between(1, stopped.len() as u64 - 1) as usize;
            self.stop(&stopped[..count]).await;
            if self.one_in(3) {
                self.stop(&[stopped[count]]).await;
                self.start(stopped[count]).await;
            }
        }
        self.provision(member, Node::stopped(role, is_voter, Directory::New));
        self.set_joining_flags(member);
        self.start(member).await;
        if self.running() != self.all() {
            self.verify().await?;
        }
        self.start_rest().await?;
        if !is_voter && self.one_in(2) {
            let row = if role == Role::Replica { Row::PromoteReplica } else { Row::Promote };
            self.node(member).is_voter = self.change(member, Change::Promote, row).await?;
            self.verify().await?;
        }
        Ok(())
    }

    pub(super) async fn remove(&mut self) -> Outcome {
        if !self.one_in(4) {
            self.degrade().await?;
        }
        let mut removable = self.all();
        removable.retain(|it| self.situation.predict_remove(*it, self.is_strict) == Row::Remove);
        if removable.is_empty() {
            return self.start_rest().await;
        }
        let member = self.pick(&removable);
        self.expel(member).await?;
        self.verify().await?;
        self.start_rest().await?;
        if self.faults.one_in(3) {
            return self.reunite().await;
        }
        self.discard(&[member]).await;
        Ok(())
    }

    /// Requests the removal of a member.
    pub(super) async fn expel(&mut self, member: Member) -> Outcome {
        let row = self.situation.predict_remove(member, self.is_strict);
        if self.change(member, Change::Remove, row).await? {
            let node = self.node(member);
            (node.directory, node.is_voter) = (Directory::Removed, false);
            self.has_removed_an_id = true;
        }
        Ok(())
    }

    /// Moves members with their directories. The second takes the peer URL that the first has left.
    pub(super) async fn relocate(&mut self) -> Outcome {
        if self.all().len() == 3 && self.one_in(2) {
            self.add().await?;
        }
        let moved: Vec<_> = self.shuffled(self.all()).into_iter().take(2).collect();
        // A member that is down meanwhile learns who owns its new URL only from a peer that has not moved.
        if self.all().len() > 2 && self.can_spare(&moved[1..]) && !self.one_in(3) {
            self.stop(&moved[1..]).await;
        }
        let mut to = self.free_machine();
        for member in moved {
            self.verify().await?;
            self.change(member, Change::Move(&peer_url(to)), Row::Update).await?;
            self.stop(&[member]).await;
            self.put_back(to, &self.operator.copy(member));
            let node = *self.node(member);
            self.discard(&[member]).await;
            self.provision(to, node);
            self.set_joining_flags(to);
            self.start(std::mem::replace(&mut to, member)).await;
        }
        self.verify().await
    }

    /// Returns the first free machine, so that peer URLs are reused often.
    pub(super) fn free_machine(&self) -> Member {
        let free = MACHINES.map(Member::of).find(|it| !self.situation.nodes.contains_key(it));
        free.expect("there are more machines than members")
    }

    /// Stops members that the cluster can spare, and leaves them behind. Returns whether there are any.
    async fn degrade(&mut self) -> Outcome<bool> {
        for member in self.shuffled(self.all()) {
            if self.can_spare(&[member]) && !self.one_in(4) {
                self.stop(&[member]).await;
            }
        }
        self.leave_behind().await?;
        Ok(self.running() != self.all())
    }

    /// Writes without the stopped members, and requests changes that their absence forbids.
    pub(super) async fn leave_behind(&mut self) -> Outcome {
        self.verify().await?;
        self.write().await?;
        if self.situation.predict_add(self.is_strict) == Row::AddCostsQuorum {
            let add = Change::Add { is_learner: self.one_in(2) };
            self.change(self.free_machine(), add, Row::AddCostsQuorum).await?;
        }
        let mut needed = self.running();
        needed.retain(|it| self.situation.predict_remove(*it, self.is_strict) != Row::Remove);
        if needed.is_empty() || self.situation.select(Node::is_data_voter).len() == 1 {
            return Ok(());
        }
        let member = self.pick(&needed);
        self.expel(member).await
    }

    /// Requests a change until it is made or refused, as `row` predicts. Returns whether it was made.
    pub(super) async fn change(
        &mut self,
        member: Member,
        change: Change<'_>,
        row: Row,
    ) -> Outcome<bool> {
        let mut receivers = self.situation.select(|it| it.is_running && it.role != Role::Arbiter);
        receivers.retain(|it| *it != member || row != Row::Remove);
        let at = self.pick(&receivers);
        self.step(member, format!("{} for {member} at {at}", row.text()));
        self.run.ledger.count(row.counter(), 1);
        let refusal = if let Expected::Refused(text) = row.expected() { Some(text) } else { None };
        let check = if refusal.is_some() { MUST_REFUSE } else { MUST_SERVE };
        self.run.count_case(check);
        let attempt = async |drill: &Drill| {
            let members = drill.members(at, false).await?;
            let listed = members.iter().find(|it| it.peer_urls == [peer_url(member)]);
            // A member that has moved is no longer listed on this machine.
            let expected = if let Change::Move(_) = change { Change::Remove } else { change };
            if expected.is_shown(listed) {
                return Ok(true);
            }
            let id = listed.map_or(0, |it| it.id);
            let request = drill.operator.request(at, change, (member, id), NO_DEADLINE);
            match drill.within(10 * SECOND, request).await {
                Err(status) if refusal.is_some_and(|it| status.message().contains(it)) => Ok(false),
                result => result.map(|_| true),
            }
        };
        let due = if refusal.is_some() { "refused" } else { "accepted" };
        let is_made =
            self.retry(check, at, &format!("a {} is not {due}", row.text()), attempt).await?;
        if is_made && refusal.is_some() {
            return Err((check, Some(at), format!("a {} was accepted", row.text())));
        }
        if is_made {
            // Let every running member apply it.
            self.pause(self.election_ns / 2).await;
        }
        Ok(is_made)
    }
}
