//! The arguments of a system call, and access to the memory that they point to.
//!
//! **Safety.** Only `Call::new` and the pointers within such memory yield an [`Arg`]. The caller of a system call
//! promises that its pointers are valid for what that call does, until it returns. The simulated kernel uses each
//! argument as Linux would, and keeps only signal handlers beyond the call. Unlike Linux, it detects only null among
//! invalid pointers.

use std::ffi::{CStr, c_long};
use std::io;

/// A system call that a simulated thread is making.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Call {
    pub(crate) number: c_long,
    pub(crate) args: [Arg; 6],
}

impl Call {
    /// # Safety
    /// The arguments must be valid for this system call.
    pub(super) unsafe fn new(number: c_long, args: [usize; 6]) -> Call {
        Call { number, args: args.map(Arg) }
    }

    /// Returns this `mmap` call for another real descriptor, which is as valid as the original call.
    pub(crate) fn with_mapped_file(mut self, descriptor: i32) -> Call {
        assert_eq!(self.number, libc::SYS_mmap);
        self.args[4] = Arg(descriptor as usize);
        self
    }

    /// Returns this `mmap` call for zeroed memory instead of a file.
    pub(crate) fn without_mapped_file(mut self) -> Call {
        self.args[3].0 |= libc::MAP_ANONYMOUS as usize;
        self.with_mapped_file(-1)
    }
}

/// A type without invalid bit patterns.
///
/// # Safety
/// Any bytes must be a valid value.
pub(crate) unsafe trait Plain: Copy {}

macro_rules! plain {
    // SAFETY: these consist of integers and raw pointers.
    ($($type:ty),*) => { $(unsafe impl Plain for $type {})* };
}
plain!(u8, u16, i32, u32, i64, u64, [i32; 2], [u64; 2], Arg, [Arg; 2], [Arg; 7]);
plain!([i32; 32], [u64; 4], [Arg; 4]);
plain!(
    libc::timespec,
    libc::timeval,
    libc::stat,
    libc::statx,
    libc::statfs,
    libc::flock,
    libc::utsname
);
plain!(
    libc::sockaddr_in,
    libc::sockaddr_in6,
    libc::epoll_event,
    libc::pollfd,
    libc::rusage,
    libc::sysinfo
);

/// Returns a value whose bytes are all zero.
pub(crate) fn zeroed<T: Plain>() -> T {
    // SAFETY: `T` is `Plain`.
    unsafe { std::mem::zeroed() }
}

/// One argument: a number or a pointer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(transparent)]
pub(crate) struct Arg(pub(super) usize);

impl Arg {
    pub(crate) const NULL: Arg = Arg(0);
    pub(crate) const SIG_IGN: Arg = Arg(libc::SIG_IGN);

    pub(crate) fn int(self) -> i32 {
        self.0 as i32
    }

    pub(crate) fn long(self) -> i64 {
        self.0 as i64
    }

    pub(crate) fn size(self) -> usize {
        self.0
    }

    /// Returns a pointer to element `index` of the array of `T` that this argument points to.
    pub(crate) fn at<T>(self, index: usize) -> Arg {
        Arg(self.0 + index * size_of::<T>())
    }

    fn pointer<T>(self) -> io::Result<*mut T> {
        let pointer = std::ptr::with_exposed_provenance_mut(self.0);
        if self.0 == 0 { Err(io::Error::from_raw_os_error(libc::EFAULT)) } else { Ok(pointer) }
    }

    pub(crate) fn read<T: Plain>(self) -> io::Result<T> {
        // SAFETY: see the module's comment.
        Ok(unsafe { self.pointer::<T>()?.read_unaligned() })
    }

    pub(crate) fn write<T: Plain>(self, value: T) -> io::Result<()> {
        // SAFETY: see the module's comment.
        unsafe { self.pointer::<T>()?.write_unaligned(value) };
        Ok(())
    }

    /// Appends the `len` bytes at this address to `bytes`.
    pub(crate) fn read_into(self, len: usize, bytes: &mut Vec<u8>) -> io::Result<()> {
        if len > 0 {
            // SAFETY: see the module's comment.
            bytes.extend_from_slice(unsafe { std::slice::from_raw_parts(self.pointer()?, len) });
        }
        Ok(())
    }

    pub(crate) fn write_bytes(self, bytes: &[u8]) -> io::Result<()> {
        if !bytes.is_empty() {
            // SAFETY: see the module's comment. The source is the simulator's own memory.
            unsafe { self.pointer::<u8>()?.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len()) };
        }
        Ok(())
    }

    /// Reads a NUL-terminated string.
    pub(crate) fn string(self) -> io::Result<Vec<u8>> {
        // SAFETY: see the module's comment.
        let text = unsafe { CStr::from_ptr(self.pointer()?) };
        Ok(text.to_bytes().to_vec())
    }
}
