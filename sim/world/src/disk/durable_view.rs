//! Reads parts of the durable bytes of a disk, without affecting the run.

use std::ops::Range;

use super::file::FileId;
use super::volume::Volume;

/// The files of a disk under their current names, with the bytes that completed syncs have made durable.
#[derive(Clone, Copy, Debug)]
pub struct DurableView<'a>(pub(super) &'a Volume);

impl<'a> DurableView<'a> {
    /// Returns the files in a directory, sorted by name.
    pub fn files(self, directory: &str) -> Vec<(&'a str, FileId)> {
        let names = &self.0.names;
        let children = names.find(directory).into_iter().flat_map(|it| names.children(it));
        children.filter(|(_, id)| !id.is_directory()).collect()
    }

    /// Returns the part of `range` that is within the file.
    pub fn read(self, file: FileId, range: Range<u64>) -> Vec<u8> {
        self.0.files.get(&file).map(|it| it.durable.read(range)).unwrap_or_default()
    }
}
