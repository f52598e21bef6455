//! Raises the NOSPACE alarm before the store fills its disk.
//!
//! A member with a full disk writes no log entries, so it could not apply the compaction that would free the space.

use std::time::Duration;

use crate::command::Alarm;
use crate::node::{Fatal, Handle};
use crate::platform::Space;

/// The free space that is kept for compactions, deletes and a defragmentation, unless the disk is small.
const HEADROOM_BYTES: u64 = 256 << 20;
/// The write rate for which the checks are frequent enough, in bytes per second.
const FILL_RATE: f64 = 1e9;
const POLL_MIN: Duration = Duration::from_millis(50);
const POLL_MAX: Duration = Duration::from_secs(1);

/// Returns the free space above the headroom.
fn room(Space { total, free }: Space) -> u64 {
    free.saturating_sub(HEADROOM_BYTES.min(total / 4))
}

/// Returns whether the store is to blame. The alarm stops the whole cluster, which other files on one disk must not.
fn is_filled_by(space: Space, store_bytes: u64) -> bool {
    room(space) == 0 && store_bytes > space.total / 8
}

/// Watches the free space, if the file system reports it.
pub async fn run(node: Handle) -> Result<(), Fatal> {
    let (platform, member) = (node.platform(), node.identity().member_id);
    while let Some(space) = platform.disk.space().await {
        if is_filled_by(space, node.store().size_in_use()) && !node.alarms().contains(&member) {
            tracing::warn!(
                free_bytes = space.free,
                "the store has nearly filled its disk: raising the NOSPACE alarm. Compact or delete keys, \
                 defragment, and disarm it"
            );
            // If this proposal is lost, the next check repeats it.
            let _ = node.propose(Alarm { member, is_raised: true }).await;
        }
        let until_full = Duration::from_secs_f64(room(space) as f64 / FILL_RATE);
        platform.clock.sleep(until_full.clamp(POLL_MIN, POLL_MAX)).await;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_store_on_a_nearly_full_disk_raises_the_alarm() {
        let space = |free| Space { total: 200 << 20, free };
        assert!(is_filled_by(space(50 << 20), 100 << 20));
        assert!(!is_filled_by(space(51 << 20), 100 << 20));
        assert!(!is_filled_by(space(0), 1 << 20), "other files fill the disk");
    }
}
