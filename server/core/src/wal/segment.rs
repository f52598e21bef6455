//! WAL segment files: naming, listing and per-segment metadata.

use std::io;

use super::DIR;
use super::layout::{SEGMENT_HEADER_LEN, SegmentHeader};
use super::recover::COPY_SUFFIX;
use crate::consensus::types::Index;
use crate::identity::Identity;
use crate::platform::{Disk, Open, Unreadable};

/// File name suffix of an obsolete segment that is kept for reuse.
pub(super) const SPARE_SUFFIX: &str = ".spare";

/// Metadata of one segment file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Segment {
    pub(super) number: u64,
    /// Highest entry index in the segment, or 0 if it has no entries.
    pub(super) highest: Index,
    /// Whether the segment reuses an older segment's file, and therefore has format version 3.
    pub(super) is_recycled: bool,
}

/// Returns the path of segment `number` in `dir`.
pub(super) fn segment_path(dir: &str, number: u64) -> String {
    format!("{dir}/{number:016x}.wal")
}

/// Parses the segment number from a file name. Returns `None` if the file is not a segment.
pub(super) fn segment_number(name: &str) -> Option<u64> {
    let hex = name.strip_suffix(".wal")?;
    if hex.len() == 16 { u64::from_str_radix(hex, 16).ok() } else { None }
}

/// Returns the paths of all files that belong to the WAL: segments, spares and leftover recovery copies.
///
/// The list is empty if there is no WAL. Other entries, such as `lost+found` on a dedicated disk, are skipped.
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

/// Returns the paths of the WAL's segments, oldest first. The last one is the active segment.
pub async fn segment_paths(disk: &dyn Disk) -> io::Result<Vec<String>> {
    let numbers = disk.list(DIR).await?.into_iter().filter_map(|name| segment_number(&name));
    Ok(numbers.map(|number| segment_path(DIR, number)).collect())
}

/// Returns the cluster and member IDs in the first segment's header, or `None` if it is missing or unreadable.
pub async fn owner(disk: &dyn Disk) -> io::Result<Option<Identity>> {
    let paths = match segment_paths(disk).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        paths => paths?,
    };
    let Some(first) = paths.first() else { return Ok(None) };
    let file = disk.open(first, Open::Existing).await?;
    let head = match file.read_at(0, SEGMENT_HEADER_LEN).await {
        // Recovery will report the corruption. Failing here would prevent the repair from starting.
        Err(error) if Unreadable::of(&error).is_some() => return Ok(None),
        head => head?,
    };
    Ok(SegmentHeader::decode(&head).ok().map(|header| header.identity))
}

/// Returns whether `bytes` is a recycled segment (format version 3), which the previous release cannot read.
pub fn is_recycled(bytes: &[u8]) -> bool {
    SegmentHeader::decode(bytes).is_ok_and(|header| header.is_recycled)
}
