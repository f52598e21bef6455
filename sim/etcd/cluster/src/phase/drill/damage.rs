//! Incidents that lose, roll back or mix up data directories.

use std::collections::BTreeMap;

use mettle_observe::model::Role;
use mettle_world::disk::{FileClass, Image};
use mettle_world::member::Member;

use super::process::{Stop, describe};
use super::{Drill, Outcome, with_urls};
use crate::action::operator::oracle::Directory::{
    self, Intact, OldCopy, StateLost, WalLost, Wiped,
};
use crate::action::operator::oracle::Node;

impl Drill {
    /// Damages or stops any members, but leaves one data voter intact.
    pub(super) async fn damage(&mut self) -> Outcome {
        const KINDS: [Directory; 5] = [Wiped, WalLost, StateLost, OldCopy, OldCopy];
        let (survivor, usual) = (self.pick_node(Node::is_data_voter), self.pick(&KINDS));
        let mut damaged = BTreeMap::new();
        for member in self.shuffled(self.others(survivor)) {
            let (other, is_first) = (self.pick(&KINDS), damaged.is_empty());
            let kind =
                self.pick(&[None, None, Some(Intact), Some(usual), Some(usual), Some(other)]);
            damaged.extend(if is_first { Some(usual) } else { kind }.map(|it| (member, it)));
        }
        let with =
            |kind| -> Vec<_> { damaged.keys().copied().filter(|it| damaged[it] == kind).collect() };
        let group: Vec<_> = damaged.keys().copied().collect();
        // Only a leader detects a hot copy, so it is safe only in a minority.
        let is_hot = self.can_spare(&group) && self.one_in(2);
        let images = self.copy(&with(OldCopy), is_hot).await?;
        self.stop(&group).await;
        let empty = with(Wiped).len() + with(WalLost).len();
        let needs_witness = !with(OldCopy).is_empty() || empty >= self.situation.quorum();
        if !needs_witness && self.one_in(3) {
            self.stop(&[survivor]).await;
        }
        if self.has_leader() && self.one_in(2) {
            self.leave_behind().await?;
        }
        for (&member, &kind) in &damaged {
            if kind == WalLost {
                self.unmounted.insert(member, self.operator.copy(member));
            }
            match kind {
                Wiped => self.wipe(member),
                WalLost => self.lose(member, FileClass::Wal),
                StateLost => self.lose(member, FileClass::State),
                OldCopy => self.put_back(member, &images[&member]),
                _ => continue,
            }
            self.step(member, format!("damage {member} ({})", describe(kind)));
            self.node(member).directory = kind;
            let flags = self.operator.flags(member);
            // With stale flags, empty members could form a cluster before a peer reaches them.
            let names_peer = flags
                .cluster
                .iter()
                .any(|(peer, _)| *peer != member && self.running().contains(peer));
            let is_safe = flags.cluster == with_urls(&self.all())
                || group.len() == 1
                    && self.has_leader()
                    && (names_peer || flags.cluster.len() == 1);
            if !is_safe || flags.force || self.one_in(3) {
                self.set_joining_flags(member);
            }
        }
        let lost = self.situation.select(|node| node.directory != Intact);
        if !lost.is_empty() && self.faults.one_in(2) {
            self.start_and_interrupt(&lost).await?;
        }
        self.start_rest().await?;
        self.reunite().await
    }

    /// Gives a stopped member its WAL back.
    pub(super) fn mount(&mut self, member: Member) {
        let whole = self.unmounted.remove(&member).expect("the WAL is only unmounted");
        self.separate_from_checks(member);
        self.operator.mount_wal(member, &whole);
        self.node(member).directory = Intact;
    }

    /// Copies directories, and then writes, so that the copies are old.
    async fn copy(&mut self, group: &[Member], is_hot: bool) -> Outcome<BTreeMap<Member, Image>> {
        let stopped = if is_hot { &[] } else { group };
        self.stop(stopped).await;
        let images = group.iter().map(|it| (*it, self.operator.copy(*it))).collect();
        for member in stopped {
            self.start(*member).await;
        }
        if !group.is_empty() {
            self.verify().await?;
            self.write().await?;
        }
        Ok(images)
    }

    /// Puts back cold copies of all running members. That also undoes the removal of one that was down.
    pub(super) async fn roll_back(&mut self) -> Outcome {
        let absent = Some(self.pick_node(|_| true)).filter(|it| self.can_spare(&[*it]));
        self.stop(absent.as_slice()).await;
        let (group, contents, nodes) =
            (self.running(), self.contents.clone(), self.situation.nodes.clone());
        let images = self.copy(&group, false).await?;
        if let Some(member) = absent {
            self.expel(member).await?;
            self.start_rest().await?;
            *self.node(member) = Node { directory: Directory::Readmitted, ..nodes[&member] };
        }
        self.stop(&group).await;
        self.step(None, "put back all copies".to_owned());
        self.contents = contents;
        self.begin_epoch();
        for (member, image) in images {
            self.put_back(member, &image);
            self.start(member).await;
        }
        self.verify().await?;
        self.start_rest().await
    }

    /// Rolls back all members but one, which then loses its WAL. Its repair must keep the writes that only it has.
    pub(super) async fn outlive(&mut self) -> Outcome {
        let member = self.pick_node(|it| it.role != Role::Arbiter);
        if !self.can_spare(&[member]) {
            return Ok(());
        }
        let (others, before) = (self.others(member), self.contents.clone());
        let images = self.copy(&others, false).await?;
        let newest = std::mem::replace(&mut self.contents, before).remove(&0).unwrap_or_default();
        // A graceful stop leaves the writes in the state as well as in the WAL.
        self.stop_by(member, Stop::Graceful).await;
        self.stop(&others).await;
        self.step(None, format!("put back the copies of all but {member}"));
        self.begin_epoch();
        for (other, image) in images {
            self.put_back(other, &image);
            self.start(other).await;
        }
        self.verify().await?;
        self.write().await?;
        let (fault, disks) = (self.operator.fault, self.disks().clone());
        let marker = newest.value(super::writes::MARKER).unwrap_or_default();
        if self.one_in(3) || !self.corrupt_write(member, marker) {
            self.step(member, format!("delete the WAL of {member}"));
            disks.lose(fault, member, FileClass::Wal);
        } else if self.one_in(2) {
            self.step(member, format!("corrupt the WAL of {member}, and delete its state"));
            disks.lose(fault, member, FileClass::State);
            // That also deletes the record of an earlier force, so the flag would be refused.
            self.operator.set_force(member, false);
        } else {
            self.step(member, format!("corrupt the WAL of {member}"));
        }
        self.node(member).directory = WalLost;
        // It accepts another history only from the peers in its `members` file, and would wait without that.
        self.faults.tampered.insert(member);
        self.start_rest().await?;
        self.check_kept(member, &newest)
    }

    /// Starts a member on the directory of another, or as an arbiter. That must leave the directory usable.
    pub(super) async fn misplace(&mut self) -> Outcome {
        let [member, owner] = [(); 2].map(|()| self.pick_node(Node::is_data_voter));
        self.stop(&[member, owner]).await;
        self.set_joining_flags(member);
        self.set_joining_flags(owner);
        self.swap(member, owner);
        let (directory, role) = if member == owner {
            (Directory::OfAnotherRole, Role::Arbiter)
        } else {
            (Directory::OfAnotherMember, Role::Data)
        };
        self.node(member).directory = directory;
        self.operator.machines.roles.insert(member, role);
        self.misplaced = Some(owner);
        self.start(member).await;
        self.verify().await?;
        self.follow_advice(member).await?;
        self.start_rest().await
    }

    /// Starts an arbiter as a data member. It must not serve the keys that it lacks.
    pub(super) async fn drop_arbiter_flag(&mut self) -> Outcome {
        let Some(&member) = self.situation.select(|it| it.role == Role::Arbiter).first() else {
            return self.misplace().await;
        };
        self.stop(&[member]).await;
        self.set_joining_flags(member);
        self.node(member).directory = Directory::OfAnotherRole;
        self.operator.machines.roles.insert(member, Role::Data);
        self.misplaced = Some(member);
        self.start(member).await;
        self.verify().await?;
        self.follow_advice(member).await?;
        self.start_rest().await
    }

    /// Gives a member its own directory, and the flags of `role`.
    pub(super) fn put_in_place(&mut self, member: Member, role: Role) {
        let owner = self.misplaced.take().unwrap_or(member);
        self.swap(member, owner);
        self.node(member).directory = Intact;
        self.operator.machines.roles.insert(member, role);
    }

    fn swap(&mut self, member: Member, other: Member) {
        self.separate_from_checks(member);
        self.separate_from_checks(other);
        self.disks().swap(self.operator.fault, member, other);
    }
}
