//! Copies data directories, one member after another.

use std::time::Duration;

use mettle_world::disk::FileClass;
use mettle_world::member::Member;

use super::site::{DataCopy, Site};

pub(super) async fn run(site: &mut Site, group: &[Member], hot: bool) -> bool {
    let disks = site.run.environment.disk.clone();
    let mut order = site.run.environment.streams.open("hot copy", site.action.id.into(), 0);
    for &member in group {
        let image = if hot {
            let first = disks.copy(member);
            site.run.sleep(COPY_TIME).await;
            let class = if order.below(2) == 0 { FileClass::Wal } else { FileClass::State };
            first.with_files_of(class, &disks.copy(member))
        } else {
            site.stop(&[member]).await;
            let image = disks.copy(member);
            site.start(&[member]);
            site.run.sleep(ROLLING_PAUSE).await;
            image
        };
        if site.run.budget.is_whole(member) {
            let resets = (!site.has_lost_data()).then(|| site.markers.state().exposures.len());
            site.copies
                .insert(member, DataCopy { image, voters: site.fewest_voters(member), resets });
        }
    }
    true
}

/// Delay between the first and the last files of a copy that is taken while the member runs.
const COPY_TIME: Duration = Duration::from_millis(300);
/// Delay between two members in a rolling copy.
const ROLLING_PAUSE: Duration = Duration::from_millis(700);
