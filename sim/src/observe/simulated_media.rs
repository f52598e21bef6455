//! The rules read the members' logs off the simulated disks.

use super::{Media, Segment};
use crate::disk::{DiskHandle, FileId, Volume};
use crate::member::Member;

/// Where a member keeps its log.
const LOG_FOLDER: &str = "wal";

impl Media for DiskHandle {
    fn log_version(&self, member: Member) -> u64 {
        self.with(member, Volume::durable_version)
    }

    fn log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>])) {
        self.with(member, |volume, now_ns| {
            see(&segments(volume.durable_files(now_ns, LOG_FOLDER)));
        });
    }

    fn readable_log(&self, member: Member, see: &mut dyn FnMut(&[Segment<'_>])) {
        self.with(member, |volume, now_ns| {
            see(&segments(volume.readable_files(now_ns, LOG_FOLDER)));
        });
    }
}

/// The files of a log that are its segments.
fn segments<'a>(files: Vec<(&'a str, FileId, &'a [u8])>) -> Vec<Segment<'a>> {
    let segment = |(name, id, bytes): (&str, FileId, &'a [u8])| {
        let number = name.strip_suffix(".wal")?;
        Some((u64::from_str_radix(number, 16).ok()?, id.0, bytes))
    };
    files.into_iter().filter_map(segment).collect()
}
