//! The marker of an I/O error that is damage: the disk keeps failing to read the same bytes.

use std::io;

/// A read that failed with EIO in every attempt. It travels inside an [`io::Error`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{len} bytes at offset {offset} of {path} are unreadable: every attempt failed with EIO")]
pub struct Unreadable {
    /// The path by which the file was opened.
    pub path: String,
    /// Where the read began.
    pub offset: u64,
    /// The length of the read. The bad sector is somewhere in this range.
    pub len: usize,
}

impl Unreadable {
    /// The marker that `error` carries, if any.
    pub fn of(error: &io::Error) -> Option<&Unreadable> {
        error.get_ref()?.downcast_ref()
    }
}

impl From<Unreadable> for io::Error {
    fn from(unreadable: Unreadable) -> io::Error {
        io::Error::other(unreadable)
    }
}
