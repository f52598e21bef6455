//! File identifiers, and the classification of files by path.

use serde::{Deserialize, Serialize};

/// Identifies a file independently of its name, like an inode number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileId(pub u32);

impl FileId {
    /// The root directory. Other directories have higher ids, and all other files lower ones.
    pub const ROOT: FileId = FileId(1 << 31);

    /// Returns whether this is the id of a directory.
    pub fn is_directory(self) -> bool {
        self.0 >= FileId::ROOT.0
    }
}

/// The set of files that a fault targets, selected by path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileClass {
    /// All files.
    Any,
    /// WAL files: paths under `wal/`.
    Wal,
    /// Snapshot files: paths that contain `snap`.
    Snapshot,
    /// State machine files: all other paths.
    State,
}

impl FileClass {
    /// Returns the class of `path`.
    pub fn of(path: &str) -> FileClass {
        if path.starts_with("wal/") {
            FileClass::Wal
        } else if path.contains("snap") {
            FileClass::Snapshot
        } else {
            FileClass::State
        }
    }

    /// Returns whether a fault that targets `self` affects a file of `class`.
    pub fn covers(self, class: FileClass) -> bool {
        self == FileClass::Any || self == class
    }
}
