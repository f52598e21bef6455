//! The two pages that a guest shares with its supervisor: the clock, and the vDSO that reads it.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use nix::sys::memfd::{MFdFlags, memfd_create};

use super::PAGE;

/// The guest's address of the clock, far from where Linux and the common allocators place memory.
pub(crate) const CLOCK: u64 = 0x70_0000_0000;
/// Room for the arguments of an injected call.
pub(crate) const SCRATCH: u64 = CLOCK + PAGE / 2;
pub(crate) const IMAGE: u64 = CLOCK + PAGE;
/// The address of `syscall; int3`.
pub(crate) const STUB: u64 = IMAGE + PAGE / 2;
pub(crate) const RESERVED: Range<u64> = CLOCK..IMAGE + PAGE;
/// The call by which the vDSO asks for more reads. Linux does not use this number.
pub(crate) const BUDGET_CALL: i64 = 0x00c1_0c00;

std::arch::global_asm!(
    include_str!("vdso.s"),
    clock = const CLOCK,
    stub = const STUB - IMAGE,
    budget_call = const BUDGET_CALL,
    monotonic = const std::mem::offset_of!(Clock, monotonic_ns),
    wall = const std::mem::offset_of!(Clock, wall_ns),
    step = const std::mem::offset_of!(Clock, step_ns),
    reads = const std::mem::offset_of!(Clock, reads),
);

// SAFETY: `vdso.s` defines the symbol as one page of constant data.
unsafe extern "C" {
    safe static mettle_ptrace_vdso: [u8; PAGE as usize];
}

/// The time that a guest reads without a system call, through the vDSO or `rdtsc`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(C)]
#[non_exhaustive]
pub struct Clock {
    /// The time since boot.
    pub monotonic_ns: u64,
    /// The time since 1970.
    pub wall_ns: u64,
    /// What each read first adds to both. It may be zero.
    pub step_ns: u64,
    /// How many more reads the guest may make before it stops.
    pub reads: u64,
}

impl Clock {
    /// Creates a clock with a budget of `reads`.
    pub const fn new(monotonic_ns: u64, wall_ns: u64, step_ns: u64, reads: u64) -> Clock {
        Clock { monotonic_ns, wall_ns, step_ns, reads }
    }
}

/// The supervisor's mapping of a guest's clock.
pub(crate) struct ClockPage(*mut Clock);

// SAFETY: The value owns its mapping, which is valid on any thread.
unsafe impl Send for ClockPage {}

impl ClockPage {
    /// Also returns the file with both pages, for the guest to map.
    pub(crate) fn new() -> io::Result<(ClockPage, File)> {
        let file = File::from(memfd_create(c"mettle-vdso", MFdFlags::MFD_CLOEXEC)?);
        file.write_all_at(&mettle_ptrace_vdso, IMAGE - CLOCK)?;
        let (access, fd) = (libc::PROT_READ | libc::PROT_WRITE, file.as_raw_fd());
        // SAFETY: The kernel chooses an unused address.
        let page = unsafe {
            libc::mmap(std::ptr::null_mut(), PAGE as usize, access, libc::MAP_SHARED, fd, 0)
        };
        if page == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        Ok((ClockPage(page.cast()), file))
    }

    pub(crate) fn get(&self) -> Clock {
        // SAFETY: The page is mapped, any bytes are a valid `Clock`, and the guest is stopped.
        unsafe { self.0.read_volatile() }
    }

    pub(crate) fn set(&mut self, clock: Clock) {
        // SAFETY: As in `get`.
        unsafe { self.0.write_volatile(clock) }
    }
}

impl Drop for ClockPage {
    fn drop(&mut self) {
        // SAFETY: No reference points into the page.
        unsafe { libc::munmap(self.0.cast(), PAGE as usize) };
    }
}
