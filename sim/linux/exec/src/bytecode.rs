//! Keeps Python's cached bytecode valid, although each real file seems to have the same time.
//!
//! Python uses `__pycache__/NAME.TAG.pyc` only if its header has the time of `NAME.py` (PEP 552). Compiling all imports
//! again would take most of a run's time.

use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// The time of each real file outside an image: 2000-01-01, in seconds since the Unix epoch.
pub(crate) const FILE_TIME_S: u32 = 946_684_800;

/// These flags are zero unless the header has a hash in place of the time.
const FLAGS: Range<usize> = 4..8;
const TIME: Range<usize> = 8..12;

/// Returns the source of a file of cached bytecode.
pub(crate) fn source_of(path: &Path) -> Option<PathBuf> {
    let cache = path.parent().filter(|it| it.ends_with("__pycache__"))?;
    let (module, _) = path.file_name()?.to_str()?.strip_suffix(".pyc")?.split_once('.')?;
    Some(cache.with_file_name(format!("{module}.py")))
}

pub(crate) fn has_time_of(bytes: &[u8], source: &Path) -> bool {
    let real = source.metadata().map(|it| (it.mtime() as u32).to_le_bytes());
    real.is_ok_and(|real| bytes.get(TIME) == Some(&real))
}

/// Replaces the real time in a header with the one that the source seems to have, or else with another fixed one.
pub(crate) fn set_time(bytes: &mut [u8], is_valid: bool) {
    if bytes.len() >= TIME.end && bytes[FLAGS] == [0; 4] {
        bytes[TIME].copy_from_slice(&if is_valid { FILE_TIME_S } else { 0 }.to_le_bytes());
    }
}
