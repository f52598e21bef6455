//! Guest memory and real memory files. All of the crate's `unsafe` code is in this module.
#![allow(unsafe_code, reason = "this module exists to contain it")]

mod memory;

use std::os::fd::AsRawFd;

pub(crate) use memory::zeroed;
pub use memory::{Arg, Call, Memory, with_memory};

/// Creates a real file that exists only in memory. A copy of the simulation finds it by its name, and gets its own.
pub(crate) fn memory_file() -> std::io::Result<std::fs::File> {
    named_memory_file(c"mettle")
}

/// Like [`memory_file`], for contents that never change, which all copies of the simulation share.
pub(crate) fn constant_file() -> std::io::Result<std::fs::File> {
    named_memory_file(c"mettle-constant")
}

fn named_memory_file(name: &std::ffi::CStr) -> std::io::Result<std::fs::File> {
    // SAFETY: the name is NUL-terminated, and a new descriptor has no other owner.
    unsafe {
        match libc::memfd_create(name.as_ptr(), libc::MFD_CLOEXEC) {
            -1 => Err(std::io::Error::last_os_error()),
            descriptor => Ok(std::os::fd::FromRawFd::from_raw_fd(descriptor)),
        }
    }
}

/// Returns the first range from offset `from` on that is no hole.
pub(crate) fn next_extent(file: &std::fs::File, from: u64) -> Option<std::ops::Range<u64>> {
    // SAFETY: the call takes no pointer.
    let seek = |at: u64, whence| unsafe { libc::lseek(file.as_raw_fd(), at as i64, whence) };
    let start = seek(from, libc::SEEK_DATA).try_into().ok()?;
    Some(start..seek(start, libc::SEEK_HOLE).try_into().ok()?)
}
