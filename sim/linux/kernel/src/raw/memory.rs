//! The arguments of a system call, and access to the memory that they point to.
//!
//! **Safety.** Within [`with_memory`], an address belongs to another process, and any value is harmless. Otherwise it
//! belongs to this one, and backends follow only those from [`Call::new`]. The caller of a system call promises that its
//! pointers are valid for what that call does, until it returns. The simulated kernel uses each argument as Linux would,
//! and keeps only signal handlers beyond the call. Unlike Linux, it then detects only null among invalid pointers.

use std::cell::Cell;
use std::ffi::{CStr, c_long};
use std::io;
use std::ptr::NonNull;

/// The memory of another process. An invalid address gives EFAULT.
pub trait Memory {
    fn read(&self, address: usize, bytes: &mut [u8]) -> io::Result<()>;
    fn write(&self, address: usize, bytes: &[u8]) -> io::Result<()>;
}

thread_local! {
    static REMOTE: Cell<Option<NonNull<dyn Memory>>> = const { Cell::new(None) };
}

/// Runs `work` with every [`Arg`] pointing into `memory`.
pub fn with_memory<T>(memory: &(dyn Memory + 'static), work: impl FnOnce() -> T) -> T {
    struct Reset;
    impl Drop for Reset {
        fn drop(&mut self) {
            REMOTE.set(None);
        }
    }
    let _reset = Reset;
    assert!(REMOTE.replace(Some(memory.into())).is_none(), "one process runs at a time");
    work()
}

/// The result must not be kept beyond one access.
fn remote<'a>() -> Option<&'a dyn Memory> {
    // SAFETY: the pointer is set only while `with_memory` borrows its target.
    REMOTE.get().map(|memory| unsafe { memory.as_ref() })
}

/// A system call that a simulated thread is making.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    pub number: c_long,
    pub args: [Arg; 6],
}

impl Call {
    /// # Safety
    /// The arguments must be valid for this system call.
    pub unsafe fn new(number: c_long, args: [usize; 6]) -> Call {
        Call { number, args: args.map(Arg) }
    }

    /// Creates a call of another process, which must be served within [`with_memory`].
    pub fn remote(number: c_long, args: [usize; 6]) -> Call {
        assert!(remote().is_some(), "the arguments would point into this process");
        Call { number, args: args.map(Arg) }
    }

    /// Returns this `mmap` call for another real descriptor, which is as valid as the original call.
    #[must_use]
    pub fn with_mapped_file(mut self, descriptor: i32) -> Call {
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
/// Any bytes must be a valid value. If the type has padding, it must not be written to another process.
pub unsafe trait Plain: Copy {}

macro_rules! plain {
    // SAFETY: these consist of integers and raw pointers.
    ($($type:ty),*) => { $(unsafe impl Plain for $type {})* };
}
plain!(u8, u16, i32, u32, i64, u64, [i32; 2], [u64; 2], Arg, [Arg; 2], [Arg; 7]);
plain!([i32; 5], [i32; 32], [u64; 3], [u64; 4], [u64; 14], [Arg; 4]);
plain!(
    libc::timespec,
    libc::timeval,
    libc::stat,
    libc::statx,
    libc::statfs,
    libc::flock,
    libc::utsname
);
plain!(libc::sockaddr_in, libc::sockaddr_in6, libc::epoll_event, libc::pollfd, libc::rusage);

/// Returns a value whose bytes are all zero.
pub(crate) fn zeroed<T: Plain>() -> T {
    // SAFETY: `T` is `Plain`.
    unsafe { std::mem::zeroed() }
}

/// One argument: a number or a pointer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(transparent)]
pub struct Arg(usize);

impl Arg {
    pub const NULL: Arg = Arg(0);
    pub const SIG_IGN: Arg = Arg(libc::SIG_IGN);

    /// # Safety
    /// The address must be that of a signal handler in this process.
    pub unsafe fn handler(address: usize) -> Arg {
        Arg(address)
    }

    pub fn int(self) -> i32 {
        self.0 as i32
    }

    pub fn long(self) -> i64 {
        self.0 as i64
    }

    pub fn size(self) -> usize {
        self.0
    }

    /// Returns a pointer to element `index` of the array of `T` that this argument points to.
    #[must_use]
    pub fn at<T>(self, index: usize) -> Arg {
        Arg(self.0.wrapping_add(index * size_of::<T>()))
    }

    fn pointer<T>(self) -> io::Result<*mut T> {
        let pointer = std::ptr::with_exposed_provenance_mut(self.0);
        if self.0 == 0 { Err(io::Error::from_raw_os_error(libc::EFAULT)) } else { Ok(pointer) }
    }

    pub fn read<T: Plain>(self) -> io::Result<T> {
        if let Some(memory) = remote() {
            let mut value = std::mem::MaybeUninit::<T>::zeroed();
            // SAFETY: the slice is the zeroed local, and `T` is `Plain`.
            return unsafe {
                let bytes =
                    std::slice::from_raw_parts_mut(value.as_mut_ptr().cast(), size_of::<T>());
                memory.read(self.0, bytes).map(|()| value.assume_init())
            };
        }
        // SAFETY: see the module's comment.
        Ok(unsafe { self.pointer::<T>()?.read_unaligned() })
    }

    pub fn write<T: Plain>(self, value: T) -> io::Result<()> {
        if let Some(memory) = remote() {
            // SAFETY: the slice is the live local, which has no padding.
            let bytes =
                unsafe { std::slice::from_raw_parts((&raw const value).cast(), size_of::<T>()) };
            return memory.write(self.0, bytes);
        }
        // SAFETY: see the module's comment.
        unsafe { self.pointer::<T>()?.write_unaligned(value) };
        Ok(())
    }

    /// Appends the `len` bytes at this address to `bytes`.
    pub fn read_into(self, len: usize, bytes: &mut Vec<u8>) -> io::Result<()> {
        if len > 0 {
            if let Some(memory) = remote() {
                let start = bytes.len();
                bytes.resize(start + len, 0);
                return memory.read(self.0, &mut bytes[start..]);
            }
            // SAFETY: see the module's comment.
            bytes.extend_from_slice(unsafe { std::slice::from_raw_parts(self.pointer()?, len) });
        }
        Ok(())
    }

    pub fn write_bytes(self, bytes: &[u8]) -> io::Result<()> {
        if !bytes.is_empty() {
            if let Some(memory) = remote() {
                return memory.write(self.0, bytes);
            }
            // SAFETY: see the module's comment. The source is the simulator's own memory.
            unsafe { self.pointer::<u8>()?.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len()) };
        }
        Ok(())
    }

    /// Reads a NUL-terminated string. It may stop after `PATH_MAX` bytes.
    pub fn string(self) -> io::Result<Vec<u8>> {
        self.string_within(libc::PATH_MAX as usize)
    }

    /// Like [`Arg::string`], with another limit.
    pub(crate) fn string_within(self, limit: usize) -> io::Result<Vec<u8>> {
        // An aligned chunk does not reach into the next page, which may be unmapped.
        const CHUNK: usize = 256;
        if remote().is_some() {
            let mut text = Vec::new();
            while !text.contains(&0) && text.len() < limit {
                let rest = self.at::<u8>(text.len());
                rest.read_into(CHUNK - rest.0 % CHUNK, &mut text)?;
            }
            return Ok(text.into_iter().take_while(|byte| *byte != 0).collect());
        }
        // SAFETY: see the module's comment.
        let text = unsafe { CStr::from_ptr(self.pointer()?) };
        Ok(text.to_bytes().to_vec())
    }
}
