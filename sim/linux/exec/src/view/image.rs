//! Finds the files of an unpacked image. Its links name simulated paths, so the real kernel must never follow one.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use mettle_kernel::Provided;

use super::{Found, VOLATILE, describe, within};

/// Returns the entry at an absolute path without links. The root is the empty string.
pub(super) fn find(image: &Path, path: &str) -> Option<Found> {
    if VOLATILE.iter().any(|directory| within(path, directory).is_some()) {
        return None;
    }
    let mut real = image.to_owned();
    let mut is_link = false;
    for name in path.split('/').filter(|name| !name.is_empty()) {
        if is_link || name == ".." {
            return None;
        }
        real.push(name);
        is_link = fs::symlink_metadata(&real).ok()?.is_symlink();
    }
    if is_link {
        Some((Provided::Link(fs::read_link(real).ok()?.to_string_lossy().into_owned()), None))
    } else {
        describe(real, MetadataExt::mtime)
    }
}

pub(super) fn has(image: &Path, path: &str) -> bool {
    find(image, path).is_some()
}
