//! The metadata of a file.

use super::file::FileId;
use crate::clock::WALL_START_NS;

/// The permissions and the owner of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Access {
    /// The low twelve bits of the mode.
    pub mode: u32,
    /// The user id.
    pub user: u32,
    /// The group id.
    pub group: u32,
}

impl Access {
    pub(super) fn usual(file: FileId) -> Access {
        Access { mode: if file.is_directory() { 0o755 } else { 0o644 }, user: 0, group: 0 }
    }
}

impl Default for Access {
    fn default() -> Access {
        Access::usual(FileId(0))
    }
}

/// The timestamps of a file, in nanoseconds since the Unix epoch. A power loss does not undo them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Times {
    /// The last read, as with `relatime`.
    pub accessed: i128,
    /// The last change to the data.
    pub modified: i128,
    /// The last change to the data or the metadata.
    pub changed: i128,
    /// The creation.
    pub created: i128,
}

impl Times {
    pub(super) fn all(wall_ns: i128) -> Times {
        Times { accessed: wall_ns, modified: wall_ns, changed: wall_ns, created: wall_ns }
    }

    pub(super) fn record_change(&mut self, wall_ns: i128, is_data: bool) {
        self.changed = wall_ns;
        if is_data {
            self.modified = wall_ns;
        }
    }

    pub(super) fn record_read(&mut self, wall_ns: i128) {
        const DAY_NS: i128 = 86_400_000_000_000;
        if self.accessed <= self.modified.max(self.changed).max(wall_ns - DAY_NS) {
            self.accessed = wall_ns;
        }
    }
}

impl Default for Times {
    fn default() -> Times {
        Times::all(WALL_START_NS.into())
    }
}

/// The metadata that is the same in the cache and on the disk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Inode {
    pub(super) times: Times,
    /// The target, if the file is a symbolic link.
    pub(super) target: Option<Vec<u8>>,
    /// Whether the file was created without a name, and may still get one.
    pub(super) is_linkable: bool,
}

/// What `stat` reports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// The `S_IFMT` bits of the mode.
    pub kind: u32,
    /// The permissions and the owner.
    pub access: Access,
    /// The number of hard links.
    pub links: u32,
    /// The length in bytes.
    pub len: u64,
    /// The size of the written and the reserved pages.
    pub allocated_bytes: u64,
    /// The timestamps.
    pub times: Times,
}
