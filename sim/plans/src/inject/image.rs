//! Faults that replace a disk's contents: wipe, swap, rollback, and loss of files.

use mettle_scenarios::fault::ImageFault;

use super::Run;
use super::disk::class;
use crate::disk::{DiskHandle, Image};
use crate::member::Member;
use crate::stream::FaultId;

/// Copies the disks of `group` for a rollback, and returns the copies once they are `age_ns` old.
pub async fn aged_copies(
    run: &impl Run,
    disks: &DiskHandle,
    group: &[Member],
    age_ns: u64,
) -> Vec<Image> {
    let images: Vec<Image> = group.iter().map(|member| disks.image(*member)).collect();
    run.sleep_until(run.now_ns() + age_ns).await;
    images
}

/// Replaces the disk contents of the stopped members, and calls `replaced` after each. A rollback has one of `images`
/// for each.
pub fn replace(
    disks: &DiskHandle,
    id: FaultId,
    fault: &ImageFault,
    down: &[Member],
    images: &[Image],
    replaced: impl Fn(Member),
) {
    if *fault == ImageFault::Swap {
        disks.swap(id, down[0], down[1]);
    }
    for (index, &member) in down.iter().enumerate() {
        match fault {
            ImageFault::Wipe => disks.wipe(id, member),
            ImageFault::Lose { files } => disks.lose(id, member, class(*files)),
            ImageFault::Rollback { .. } => disks.roll_back(id, member, &images[index]),
            ImageFault::Swap => {}
        }
        replaced(member);
    }
}
