//! The seam between the kernel and the backend of a process.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use bytes::Bytes;
use mettle_world::disk::Access;

use super::{Outcome, Sys};
use crate::outcome::{Event, Notice};
use crate::raw::Call;

/// What the kernel needs from the backend of the calling thread, besides its [`Memory`](crate::Memory).
///
/// The rest goes the other way: the backend starts and ends threads, charges time, and enters signal handlers.
pub trait Guest {
    /// Lets others run, and returns once [`Kernel::draw_runnable`](super::Kernel::draw_runnable) has chosen the caller.
    fn suspend(&self, sys: &mut Sys<'_>);

    /// Lets the real kernel serve a call about the caller's memory.
    fn forward(&self, call: Call) -> Outcome;

    /// Like [`Guest::forward`], for an `mmap` of `file`. Unless it `is_writable`, the guest can never change the file.
    fn map(&self, call: Call, file: &File, is_writable: bool) -> Outcome;

    /// Receives output that leaves the simulation.
    fn print(&self, sys: &Sys<'_>, sink: Sink, bytes: &[u8]);

    /// Receives an event at which a fault can aim.
    fn report(&self, sys: &Sys<'_>, event: Event);

    /// Receives what the user should know about a traced process.
    fn notify(&self, _notice: Notice<'_>) {}

    /// Is called before the process sends a signal to itself.
    fn before_raise(&self, _sys: &mut Sys<'_>, _signal: i32) -> Outcome<()> {
        Ok(())
    }

    /// Returns what an isolated process finds at an absolute path outside its mounts. The root is the empty string.
    fn provide(&self, _path: &str) -> Outcome<Provided> {
        super::errno(libc::ENOENT)
    }

    /// Returns the mode and the owners of a provided entry, unless it has the usual ones.
    fn access(&self, _path: &str) -> Option<Access> {
        None
    }

    /// Returns the contents of a provided file.
    fn read(&self, _path: &str) -> Outcome<Contents> {
        super::errno(libc::ENOENT)
    }

    /// Returns the provided names in a directory, in any order.
    fn list(&self, _path: &str) -> Outcome<Vec<String>> {
        Ok(Vec::new())
    }
}

/// Where the output of a process goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sink {
    /// Standard error, and usually standard output.
    Log,
    /// The standard output of a process that reads requests.
    Answers,
    Assertions,
}

impl Sink {
    /// Returns the maximum length of a line, in bytes. The rest becomes further lines.
    pub const fn line_limit(self) -> usize {
        if matches!(self, Sink::Log) { 16 << 10 } else { 1 << 20 }
    }
}

/// A read-only entry that a backend supplies.
#[derive(Clone, Debug)]
pub enum Provided {
    Directory,
    /// The time of its last change is in seconds since the Unix epoch.
    File {
        len: u64,
        is_executable: bool,
        modified_s: Option<i64>,
    },
    Link(String),
    Device(Sink),
}

/// The bytes of a read-only file.
#[derive(Clone, Debug)]
pub enum Contents {
    Bytes(Bytes),
    /// A real file and its length. Mapping or executing it needs no copy.
    Real(Arc<File>, u64),
}

impl Default for Contents {
    fn default() -> Contents {
        Contents::Bytes(Bytes::new())
    }
}

impl Contents {
    pub fn size(&self) -> u64 {
        match self {
            Contents::Bytes(bytes) => bytes.len() as u64,
            Contents::Real(_, len) => *len,
        }
    }

    /// Returns up to `len` bytes from offset `at` on.
    pub fn read(&self, at: u64, len: u64) -> io::Result<Bytes> {
        let [start, end] = [at, at.saturating_add(len)].map(|it| it.min(self.size()) as usize);
        match self {
            Contents::Bytes(bytes) => Ok(bytes.slice(start..end)),
            Contents::Real(file, _) => {
                let mut bytes = vec![0; end - start];
                file.read_exact_at(&mut bytes, start as u64).map(|()| bytes.into())
            }
        }
    }
}
