//! Epochs: the periods in which the cluster has a single history. Checks apply within each.
//!
//! An action that may discard acknowledged writes, such as a restore, ends the epoch. The next one *begins* once
//! a quorum serves again, and *opens* to the workloads once its store has been read.
//!
//! An action that leaves a quorum unchanged only makes its targets *outsiders*, until they show the epoch's history.

use mettle_checker::access::AccessHistory;
use mettle_checker::context::{Epoch, Outsider};
use mettle_world::member::Member;

use super::{Impairment, Model};

impl Model {
    pub fn epochs(&self) -> Vec<Epoch> {
        self.state().epochs.clone()
    }

    /// Returns the index of the epoch that has begun and not ended, if any.
    pub fn epoch(&self) -> Option<usize> {
        let epochs = &self.state().epochs;
        epochs.last().is_none_or(|it| it.ended_ns.is_none()).then(|| epochs.len().saturating_sub(1))
    }

    /// Like [`Model::epoch`], if that epoch has opened.
    pub fn open_epoch(&self) -> Option<usize> {
        self.epoch().filter(|_| self.state().epochs.last().is_none_or(|it| it.opened_ns.is_some()))
    }

    /// Returns the members that are outside the current epoch.
    pub fn outsiders(&self) -> Vec<Member> {
        let state = self.state();
        let current = state.epochs.last().filter(|it| it.ended_ns.is_none());
        let periods = current.into_iter().flat_map(|it| &it.outsiders);
        periods.filter(|it| it.until_ns.is_none()).map(|it| Member::of(it.member as u32)).collect()
    }

    pub fn is_outside(&self, member: Member) -> bool {
        self.outsiders().contains(&member)
    }

    /// Returns the current epoch, if there is one and the member is in it.
    pub fn epoch_of(&self, member: Member) -> Option<usize> {
        self.epoch().filter(|_| !self.is_outside(member))
    }

    /// Changes the current period of an outsider.
    pub fn update_outsider(&self, member: Member, change: impl FnOnce(&mut Outsider)) {
        let is_it = |it: &&mut Outsider| it.member == u64::from(member) && it.until_ns.is_none();
        self.update_epoch(|epoch| epoch.outsiders.iter_mut().find(is_it).map_or((), change));
    }

    /// Begins a new period outside the current epoch, or ends one.
    pub fn set_outside(&self, member: Member, is_outside: bool, now_ns: u64) {
        self.update_outsider(member, |it| it.until_ns = Some(now_ns));
        let mut outsider = Outsider::default();
        (outsider.member, outsider.from_ns) = (member.into(), now_ns);
        self.update_epoch(|epoch| {
            epoch.outsiders.retain(|it| it.until_ns != Some(it.from_ns));
            epoch.outsiders.extend(is_outside.then_some(outsider));
        });
    }

    /// Begins or ends a period in which an outsider may stop the epoch's members.
    pub fn set_contested(&self, is_contested: bool, now_ns: u64) {
        for member in self.machines(|_| true) {
            self.set_impaired(member, Impairment::Contested, is_contested, now_ns);
        }
    }

    /// Returns the first revision of the latest epoch whose events can be checked.
    pub fn first_revision(&self) -> i64 {
        1 + self.state().epochs.last().and_then(|it| it.store).map_or(0, |(_, revision)| revision)
    }

    pub fn begin_epoch(&self, began_ns: u64) {
        let mut epoch = Epoch::default();
        epoch.began_ns = began_ns;
        self.state().epochs.push(epoch);
    }

    pub fn keep_access(&self, of_epoch: AccessHistory) {
        self.state().access.push(of_epoch);
    }

    pub fn earlier_access(&self) -> Vec<AccessHistory> {
        self.state().access.clone()
    }

    /// Changes the latest epoch, unless it has ended.
    pub fn update_epoch(&self, change: impl FnOnce(&mut Epoch)) {
        self.state().epochs.last_mut().filter(|it| it.ended_ns.is_none()).map(change);
        self.epoch_changed.notify_waiters();
    }

    /// Returns whether an epoch is open that a watch cache may not have noticed.
    pub fn awaits_caches(&self) -> bool {
        self.open_epoch().is_some()
            && self.state().epochs.last().is_some_and(|it| it.caches_ns.is_none())
    }

    /// Waits until that is no longer so, and returns the index of the latest epoch.
    pub async fn caches_are_current(&self) -> usize {
        while self.awaits_caches() {
            self.epoch_changed.notified().await;
        }
        self.state().epochs.len() - 1
    }

    /// Waits until [`Model::open_epoch`] is no longer `current`.
    pub async fn epoch_changes(&self, current: Option<usize>) {
        while self.open_epoch() == current {
            self.epoch_changed.notified().await;
        }
    }
}
