//! A segment of the log: its number, its file's name, and the highest index in it.

use std::io;

use super::DIR;
use super::layout::{SEGMENT_HEADER_LEN, SegmentHeader};
use super::recover::COPY_SUFFIX;
use crate::consensus::types::Index;
use crate::identity::Identity;
use crate::platform::{Disk, Open, Unreadable};

/// Ends the name of a segment that was cut off, until a new segment is written over it.
pub(super) const SPARE_SUFFIX: &str = ".spare";

/// A segment on disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Segment {
    pub(super) number: u64,
    /// Highest index of an entry in the segment, 0 when it holds no entry.
    pub(super) highest: Index,
    /// Whether it was written over an old one, and so has format version 3.
    pub(super) is_recycled: bool,
}

/// The file of segment `number`.
pub(super) fn segment_path(dir: &str, number: u64) -> String {
    format!("{dir}/{number:016x}.wal")
}

/// The number in a segment's file name; none if the name is not of a segment.
pub(super) fn segment_number(name: &str) -> Option<u64> {
    let hex = name.strip_suffix(".wal")?;
    if hex.len() == 16 { u64::from_str_radix(hex, 16).ok() } else { None }
}

/// The files of a member's log, its spares, and what is left of copies; none where there is no log. Whatever else lies in
/// the folder, as `lost+found` does where a disk of its own is mounted, is not the log's.
pub async fn own_paths(disk: &dyn Disk) -> io::Result<Vec<String>> {
    let names = match disk.list(DIR).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(vec![]),
        names => names?,
    };
    let is_own = |name: &String| {
        segment_number(name.trim_end_matches(COPY_SUFFIX).trim_end_matches(SPARE_SUFFIX)).is_some()
    };
    Ok(names.into_iter().filter(is_own).map(|name| format!("{DIR}/{name}")).collect())
}

/// The files of a member's log, in order; the last one is written to.
pub async fn segment_paths(disk: &dyn Disk) -> io::Result<Vec<String>> {
    let numbers = disk.list(DIR).await?.into_iter().filter_map(|name| segment_number(&name));
    Ok(numbers.map(|number| segment_path(DIR, number)).collect())
}

/// Whose log lies on a disk; nothing when there is none, or its head is damaged or unreadable.
pub async fn owner(disk: &dyn Disk) -> io::Result<Option<Identity>> {
    let paths = match segment_paths(disk).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        paths => paths?,
    };
    let Some(first) = paths.first() else { return Ok(None) };
    let file = disk.open(first, Open::Existing).await?;
    let head = match file.read_at(0, SEGMENT_HEADER_LEN).await {
        // Recovery reports the damage. An error here would keep the repair from starting.
        Err(error) if Unreadable::of(&error).is_some() => return Ok(None),
        head => head?,
    };
    Ok(SegmentHeader::decode(&head).ok().map(|header| header.identity))
}

/// Whether the bytes of a segment have format version 3, which the earlier program refuses.
pub fn is_recycled(bytes: &[u8]) -> bool {
    SegmentHeader::decode(bytes).is_ok_and(|header| header.is_recycled)
}
