//! Operator actions on data directories: copy, restore a copy, wipe, and mount the WAL disk late.

use std::time::Duration;

use super::site::Site;
use crate::disk::{FileClass, Image};
use crate::member::Member;
use crate::stream::FaultId;

/// Delay between the first and the last files of a copy that is taken while the member runs.
const COPY_TIME: Duration = Duration::from_millis(300);
/// Delay between two members in a rolling copy.
const ROLLING_PAUSE: Duration = Duration::from_millis(700);

impl Site {
    fn replace(&self, member: Member, image: &Image) {
        self.run.environment.disk.roll_back(FaultId(self.action.id), member, image);
    }

    /// Deletes the directory of a stopped machine.
    pub(super) fn discard(&mut self, member: Member) {
        self.removing(|site| site.replace(member, &Image::default()));
    }

    pub(super) async fn copy(&mut self, group: &[Member], hot: bool) {
        let disks = self.run.environment.disk.clone();
        let mut order = self.run.environment.streams.open("hot copy", self.action.id.into(), 0);
        for &member in group {
            let image = if hot {
                let first = disks.copy(member);
                self.run.sleep(COPY_TIME).await;
                let class = if order.below(2) == 0 { FileClass::Wal } else { FileClass::State };
                first.with_files_of(class, &disks.copy(member))
            } else {
                self.stop(&[member]).await;
                let image = disks.copy(member);
                self.start(&[member]);
                self.run.sleep(ROLLING_PAUSE).await;
                image
            };
            self.machine(member).copy = Some((image, self.fewest_voters(member)));
        }
    }

    pub(super) async fn put_back(&mut self, group: &[Member]) {
        self.kill(group);
        for &member in group {
            let (image, voters) =
                self.machines[&member].copy.clone().expect("the group has copies");
            self.removing(|site| site.replace(member, &image));
            self.forget(member, Some(voters));
        }
        self.assess(group);
        self.downtime().await;
        self.start(group);
    }

    pub(super) async fn wipe(&mut self, group: &[Member]) {
        self.kill(group);
        for &member in group {
            self.discard(member);
            self.forget(member, None);
        }
        self.assess(group);
        self.downtime().await;
        self.start(group);
    }

    pub(super) async fn mount_late(&mut self, group: &[Member]) {
        let disks = self.run.environment.disk.clone();
        self.stop(group).await;
        self.check_copies();
        let logs: Vec<Image> = group.iter().map(|member| disks.copy(*member)).collect();
        for (member, whole) in group.iter().zip(&logs) {
            self.replace(*member, &whole.clone().with_files_of(FileClass::Wal, &Image::default()));
        }
        let unmounted_ns = self.now_ns();
        self.start(group);
        self.downtime().await;
        self.kill(group);
        let mut repaired = Vec::new();
        for (&member, log) in group.iter().zip(&logs) {
            let before = disks.copy(member);
            // A member that was repaired while its WAL disk was unmounted has a new WAL, which the mount now hides.
            if self.run.observer.began_since(member, unmounted_ns).is_some() {
                repaired.push(member);
            }
            self.replace(member, &before.with_files_of(FileClass::Wal, log));
        }
        self.note_removed();
        for &member in &repaired {
            self.forget(member, Some(self.fewest_voters(member)));
        }
        self.assess(&repaired);
        self.start(group);
    }
}
