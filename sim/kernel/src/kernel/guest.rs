//! The seam between the kernel and the backend of a process.

use std::fs::File;

use bytes::Bytes;

use super::{Outcome, Sys};
use crate::outcome::Event;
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

    /// Receives a write to standard output or error.
    fn print(&self, sys: &Sys<'_>, bytes: &[u8]);

    /// Receives an event at which a fault can aim.
    fn report(&self, sys: &Sys<'_>, event: Event);

    /// Is called before the process sends a signal to itself.
    fn before_raise(&self, _sys: &mut Sys<'_>, _signal: i32) -> Outcome<()> {
        Ok(())
    }

    /// Returns what an isolated process finds at an absolute path outside its mounts.
    fn provide(&self, _path: &str) -> Outcome<Provided> {
        super::errno(libc::ENOENT)
    }
}

/// A read-only file that a backend supplies.
#[non_exhaustive]
pub enum Provided {
    Directory,
    File(Bytes),
}
