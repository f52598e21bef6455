//! The actions that copy, put back, wipe or partly mount data directories. They ignore the fault budget.

use std::time::Duration;

use mettle_world::disk::{FileClass, Image};
use mettle_world::member::Member;

use super::data_loss::Origin;
use super::{Maintainer, outsiders};
use crate::action::operator::oracle::Directory;

/// Delay between the first and the last files of a copy that is taken while the member runs.
const COPY_TIME: Duration = Duration::from_millis(300);
/// Delay between two members in a rolling copy.
const ROLLING_PAUSE: Duration = Duration::from_millis(700);

pub(super) struct DataCopy {
    image: Image,
    origin: Origin,
}

impl Maintainer {
    /// Copies data directories, one member after another.
    pub(super) async fn copy_data(&mut self, group: &[Member], hot: bool) -> bool {
        let mut order = self.operator.stream("hot copy");
        for &member in group {
            let image = if hot {
                let first = self.operator.copy(member);
                self.run.sleep(COPY_TIME).await;
                let class = if order.below(2) == 0 { FileClass::Wal } else { FileClass::State };
                first.with_files_of(class, &self.operator.copy(member))
            } else {
                self.operator.stop(&[member]).await;
                let image = self.operator.copy(member);
                self.operator.start(&[member]);
                self.run.sleep(ROLLING_PAUSE).await;
                image
            };
            self.copies.insert(member, DataCopy { image, origin: self.data.origin(member) });
        }
        true
    }

    /// Replaces data directories with their latest copies.
    pub(super) async fn put_back(&mut self, group: &[Member]) -> bool {
        self.operator.kill(group);
        // An old copy has forgotten its votes, which only a peer that kept running can detect.
        outsiders::separate(&self.run, group, true);
        self.removing(group, |it, member| it.operator.put_back(member, &it.copies[&member].image));
        for member in group {
            self.data.note_old_copy(*member, self.copies[member].origin);
        }
        self.assess(group);
        outsiders::confirm_quorum(&self.run, self.duration_ns).await;
        self.operator.start(group);
        true
    }

    pub(super) async fn wipe_data(&mut self, group: &[Member]) -> bool {
        self.operator.kill(group);
        self.discard(group, Directory::Wiped);
        self.assess(group);
        self.start_later(group).await
    }

    /// Starts members before their WAL disks are mounted, and restarts them afterwards.
    pub(super) async fn mount_late(&mut self, group: &[Member]) -> bool {
        self.operator.stop(group).await;
        self.data.check_copies();
        let copies: Vec<_> = group.iter().map(|it| (*it, self.operator.copy(*it))).collect();
        for (member, whole) in &copies {
            let held = self.data.search(*member, |_| true);
            self.data.state().copies.unmounted.extend(held);
            let unmounted = whole.clone().with_files_of(FileClass::Wal, &Image::default());
            self.operator.put_back(*member, &unmounted);
        }
        let unmounted_ns = self.now_ns();
        self.operator.start(group);
        self.run.sleep_until(unmounted_ns + self.duration_ns).await;
        self.operator.kill(group);
        // A member that was repaired meanwhile, or started without any data, has a new WAL, which the mount hides.
        let mut repaired = group.to_vec();
        repaired.retain(|it| {
            self.run.observer.began_since(*it, unmounted_ns).is_some()
                || self.markers.served_since(*it, unmounted_ns).is_some()
        });
        for &member in &repaired {
            outsiders::separate(&self.run, &[member], true);
            self.data.forget(member, Directory::WalLost, Some(self.data.fewest_voters(member)));
        }
        for (member, whole) in &copies {
            self.operator.mount_wal(*member, whole);
        }
        self.data.state().copies.unmounted.clear();
        self.data.note_removed();
        self.assess(&repaired);
        if !repaired.is_empty() {
            outsiders::confirm_quorum(&self.run, 0).await;
        }
        self.operator.start(group);
        true
    }

    /// Deletes the data directories of stopped machines, which will start on `next`.
    pub(super) fn discard(&mut self, group: &[Member], next: Directory) {
        self.removing(group, |it, member| it.operator.wipe(member));
        for member in group {
            self.data.forget(*member, next, None);
        }
    }

    /// Replaces the data directories of `group`, and records which writes that removed.
    fn removing(&mut self, group: &[Member], replace: impl Fn(&Maintainer, Member)) {
        self.data.check_copies();
        for &member in group {
            replace(self, member);
        }
        self.data.note_removed();
    }
}
