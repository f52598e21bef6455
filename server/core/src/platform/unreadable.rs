//! The error for a persistent read failure, which the server treats as corruption.

use std::io;

/// A read that failed with EIO on every attempt. It is wrapped in an [`io::Error`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{len} bytes at offset {offset} of {path} are unreadable: every attempt failed with EIO")]
pub struct Unreadable {
    /// The path by which the file was opened.
    pub path: String,
    /// The offset of the failed read.
    pub offset: u64,
    /// The length of the read. The bad sector is somewhere in this range.
    pub len: usize,
}

impl Unreadable {
    /// Returns the `Unreadable` wrapped in `error`, if any.
    pub fn of(error: &io::Error) -> Option<&Unreadable> {
        error.get_ref()?.downcast_ref()
    }
}

impl From<Unreadable> for io::Error {
    fn from(unreadable: Unreadable) -> io::Error {
        io::Error::other(unreadable)
    }
}
