//! Gives the checks access to the members' WALs on the simulated disks.

use mettle_world::disk::{DiskHandle, FileId, Volume};
use mettle_world::member::Member;

use super::{Segment, WalSource};

/// The WAL directory, relative to a member's data directory.
const WAL_DIR: &str = "wal";
/// The state file, relative to a member's data directory.
pub const STATE_FILE: &str = "state.redb";

impl WalSource for DiskHandle {
    fn log_version(&self, member: Member) -> u64 {
        self.with(member, Volume::durable_version)
    }

    fn log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>])) {
        self.with(member, |volume, now_ns| {
            see(&segments(volume.durable_files(now_ns, WAL_DIR)));
        });
    }

    fn readable_log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>])) {
        self.with(member, |volume, now_ns| {
            see(&segments(volume.readable_files(now_ns, WAL_DIR)));
        });
    }

    fn reads_back(&self, member: Member) -> Option<u64> {
        Some(self.with(member, |volume, _| volume.reads_back()))
    }

    fn unsynced_removals(&self, member: Member) -> usize {
        self.with(member, |volume, now_ns| volume.unsynced_removals(now_ns, ".wal"))
    }

    fn builds_on_cache(&self, member: Member) -> bool {
        self.with(member, |volume, _| volume.builds_on_cache(STATE_FILE))
    }
}

/// Selects the WAL segments among `files`, and parses their numbers.
fn segments<'a>(files: Vec<(&'a str, FileId, &'a [u8])>) -> Vec<Segment<'a>> {
    let segment = |(name, id, bytes): (&str, FileId, &'a [u8])| {
        let number = name.strip_suffix(".wal")?;
        Some((u64::from_str_radix(number, 16).ok()?, id.0, bytes))
    };
    files.into_iter().filter_map(segment).collect()
}
