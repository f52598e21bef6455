//! The real system calls that copying a supervisor needs.

use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd as _, RawFd};
use std::time::Duration;

use nix::errno::Errno;
use nix::unistd::Pid;

use super::Cores;
use crate::snapshot::Mapping;

/// Replaces one of this process's mappings by the same part of `file`, which must have the same contents.
pub(crate) fn remap(mapping: &Mapping, file: &File) -> io::Result<()> {
    let (start, len) = (mapping.range.start as *mut libc::c_void, mapping.len() as usize);
    let (access, flags) = (mapping.protection(), mapping.fixed_flags());
    // SAFETY: The addresses keep their contents and their protection, so every reference to them stays valid.
    match unsafe { libc::mmap(start, len, access, flags, file.as_raw_fd(), mapping.offset as i64) }
    {
        libc::MAP_FAILED => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}

/// Makes an open descriptor refer to `file`.
pub(crate) fn replace_descriptor(descriptor: RawFd, file: &File) -> nix::Result<()> {
    // SAFETY: The descriptor stays open, and keeps its owner.
    Errno::result(unsafe { libc::dup3(file.as_raw_fd(), descriptor, libc::O_CLOEXEC) }).map(drop)
}

/// A failure only costs speed.
pub(crate) fn set_affinity_of(pid: Pid, cores: &Cores) {
    // SAFETY: The length is that of `cores`.
    unsafe {
        libc::syscall(libc::SYS_sched_setaffinity, pid.as_raw(), size_of::<Cores>(), cores.as_ptr())
    };
}

/// Reaps the children that have ended. Returns whether any are left.
pub(crate) fn reap_children() -> bool {
    loop {
        // SAFETY: The status is not wanted.
        if let found @ ..=0 =
            unsafe { libc::waitpid(-1, std::ptr::null_mut(), libc::WNOHANG | libc::__WALL) }
        {
            return found == 0;
        }
    }
}

fn cpu_time(usage: &libc::rusage) -> Duration {
    let time = |it: libc::timeval| Duration::new(it.tv_sec as u64, it.tv_usec as u32 * 1000);
    time(usage.ru_utime) + time(usage.ru_stime)
}

/// Waits until a tracee has ended. Returns its CPU time and its peak of memory (KiB).
pub(crate) fn await_end(pid: Pid) -> (Duration, u64) {
    // SAFETY: All-zero bytes are a valid `rusage`, and both pointers are valid for the writes.
    unsafe {
        let (mut status, mut usage) = (0, std::mem::zeroed());
        while match libc::wait4(pid.as_raw(), &raw mut status, libc::__WALL, &raw mut usage) {
            ..0 => Errno::last() == Errno::EINTR,
            _ => libc::WIFSTOPPED(status),
        } {}
        (cpu_time(&usage), usage.ru_maxrss as u64)
    }
}

/// Returns the CPU time of a live process.
pub(crate) fn cpu_time_of(pid: Pid) -> Duration {
    // SAFETY: All-zero bytes are a valid `timespec`, and both pointers are valid for the writes. The plain call avoids
    // libc's function, which a simulator may replace.
    unsafe {
        let (mut clock, mut time) = (0, std::mem::zeroed::<libc::timespec>());
        if libc::clock_getcpuclockid(pid.as_raw(), &raw mut clock) == 0 {
            libc::syscall(libc::SYS_clock_gettime, clock, &raw mut time);
        }
        Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
    }
}
