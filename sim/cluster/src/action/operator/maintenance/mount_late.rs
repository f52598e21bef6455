//! Starts members before their WAL disks are mounted, and restarts them afterwards.

use mettle_world::disk::{FileClass, Image};
use mettle_world::member::Member;

use super::site::Site;
use crate::action::operator::oracle::Directory;

pub(super) async fn run(site: &mut Site, group: &[Member]) -> bool {
    let disks = site.run.environment.disk.clone();
    site.stop(group).await;
    site.check_copies();
    let logs: Vec<Image> = group.iter().map(|member| disks.copy(*member)).collect();
    for (member, whole) in group.iter().zip(&logs) {
        site.replace(*member, &whole.clone().with_files_of(FileClass::Wal, &Image::default()));
    }
    let unmounted_ns = site.now_ns();
    site.start(group);
    site.run.sleep_until(unmounted_ns + site.action.duration_ns).await;
    site.kill(group);
    // A member that was repaired meanwhile, or started without any data, has a new WAL, which the mount hides.
    let mut repaired = group.to_vec();
    repaired.retain(|it| {
        site.run.observer.began_since(*it, unmounted_ns).is_some()
            || site.markers.served_since(*it, unmounted_ns).is_some()
    });
    for &member in &repaired {
        super::epochs::end(&site.run);
        site.forget(member, Directory::WalLost, Some(site.fewest_voters(member)));
    }
    for (&member, log) in group.iter().zip(&logs) {
        site.replace(member, &disks.copy(member).with_files_of(FileClass::Wal, log));
    }
    site.note_removed();
    site.assess(&repaired);
    site.start(group);
    true
}
