//! A guest's memory, which is the only thing that the real kernel manages for it.

use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use super::{Call, Guest};
use crate::error::{BadAddress, Error, Result};
use crate::raw::vdso::{RESERVED, SCRATCH};

const HEAP_FLAGS: i32 = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED;
/// The advice that changes what the process or a child of it reads.
const EFFECTIVE_ADVICE: [i32; 6] = [
    libc::MADV_DONTNEED,
    libc::MADV_REMOVE,
    libc::MADV_DONTFORK,
    libc::MADV_DOFORK,
    libc::MADV_WIPEONFORK,
    libc::MADV_KEEPONFORK,
];
const HUGE_PAGE: u64 = 2 << 20;

static HAS_GENERATED_CODE: AtomicBool = AtomicBool::new(false);

/// Returns whether a guest has made memory executable, other than by mapping a file privately.
pub fn has_generated_code() -> bool {
    HAS_GENERATED_CODE.load(Relaxed)
}

fn note_generated(access: u64) {
    HAS_GENERATED_CODE.fetch_or(access as i32 & libc::PROT_EXEC != 0, Relaxed);
}

impl Guest {
    /// Fills `bytes` from the guest's memory. For a lost guest this fails too, and the next resume tells why.
    pub fn read(&self, address: u64, bytes: &mut [u8]) -> Result<(), BadAddress> {
        self.tracee.read(address, bytes)
    }

    /// Writes to the guest's memory. As on Linux, a failure may leave a prefix written.
    pub fn write(&self, address: u64, bytes: &[u8]) -> Result<(), BadAddress> {
        self.tracee.write(address, bytes)
    }

    /// Reads a C string without its terminator. A result of `len_max` bytes had none.
    pub fn read_string(&self, address: u64, len_max: usize) -> Result<Vec<u8>, BadAddress> {
        let mut bytes = vec![0; len_max];
        let len = self.tracee.read_prefix(address, &mut bytes);
        match bytes[..len].iter().position(|byte| *byte == 0) {
            Some(end) => bytes.truncate(end),
            None if len < len_max => return Err(BadAddress),
            None => {}
        }
        Ok(bytes)
    }

    /// Serves `mmap` with a file of the supervisor in place of the descriptor in `args`.
    ///
    /// Returns the address, or a negated errno. The guest can change the file only if `is_writable`.
    pub fn map_file(
        &mut self,
        file: BorrowedFd<'_>,
        is_writable: bool,
        mut args: [u64; 6],
    ) -> Result<i64> {
        let fd = self.open(file, is_writable)?;
        args[4] = fd;
        let result = self.mmap(args);
        self.tracee.require("close a mapped file", libc::SYS_close, &[fd])?;
        let [_, len, access, flags, _, offset] = args;
        if let (Ok(address @ 0..), libc::PROT_EXEC, 0) =
            (&result, access as i32 & libc::PROT_EXEC, flags as i32 & libc::MAP_SHARED)
        {
            let (range, file) =
                (*address as u64..*address as u64 + len, file.try_clone_to_owned()?.into());
            self.replace_instructions(range, Some(&file), offset)?;
        }
        result
    }

    /// Gives the real process a descriptor for a file of the supervisor.
    pub(super) fn open(&mut self, file: BorrowedFd<'_>, is_writable: bool) -> Result<u64> {
        let path = format!("/proc/{}/fd/{}\0", std::process::id(), file.as_raw_fd());
        let mode = if is_writable { libc::O_RDWR } else { libc::O_RDONLY };
        self.write(SCRATCH, path.as_bytes()).or(Err(Error::Lost))?;
        let fd =
            self.tracee.require("open a file to map", libc::SYS_open, &[SCRATCH, mode as u64])?;
        // The path differs between runs.
        self.write(SCRATCH, &[0; 64])?;
        Ok(fd)
    }

    pub(super) fn manage_memory(&mut self, Call { number, args }: Call) -> Result<Option<i64>> {
        let [address, len, third, flags, target, _] = args;
        if number == libc::SYS_mprotect || number == libc::SYS_munmap {
            self.note_mapping(address, len, if number == libc::SYS_mprotect { third } else { 0 });
        }
        if number == libc::SYS_mprotect {
            note_generated(third);
        }
        if number == libc::SYS_munmap {
            self.tracee.unwatch_blocks(address..address.saturating_add(len));
        }
        match number {
            libc::SYS_mmap if flags as i32 & libc::MAP_ANONYMOUS != 0 => {
                return self.mmap(args).map(Some);
            }
            // Other advice need not change any contents, and MADV_FREE would do so when real memory is short.
            libc::SYS_madvise if !EFFECTIVE_ADVICE.contains(&(third as i32)) => {
                let is_known = matches!(third as i32, 0..=3 | 8..=23);
                return Ok(Some(if is_known { 0 } else { -i64::from(libc::EINVAL) }));
            }
            libc::SYS_mremap if flags as i32 & libc::MREMAP_FIXED != 0 => {
                check_unreserved(address, len).and(check_unreserved(target, third))?;
            }
            libc::SYS_munmap | libc::SYS_mprotect | libc::SYS_mremap | libc::SYS_madvise => {
                check_unreserved(address, len)?;
            }
            libc::SYS_brk | libc::SYS_msync => {}
            _ => return Ok(None),
        }
        self.tracee.call(number, &args).map(Some)
    }

    fn mmap(&mut self, mut args: [u64; 6]) -> Result<i64> {
        let [address, len, access, flags, ..] = args;
        self.note_mapping(address, len, access);
        if flags as i32 & (libc::MAP_ANONYMOUS | libc::MAP_SHARED) != 0 {
            note_generated(access);
        }
        if flags as i32 & libc::MAP_FIXED != 0 {
            check_unreserved(address, len)?;
        }
        // Huge pages and locked memory depend on the machine's configuration.
        if flags as i32 & libc::MAP_HUGETLB != 0 {
            return Ok(-i64::from(libc::ENOMEM));
        }
        args[3] &= !(libc::MAP_LOCKED as u64);
        let result = self.tracee.call(libc::SYS_mmap, &args)?;
        // This is how a heap grows into its reservation. Transparent huge pages save it page faults and TLB misses.
        if flags as i32 == HEAP_FLAGS
            && access as i32 & libc::PROT_WRITE != 0
            && (address | len).is_multiple_of(HUGE_PAGE)
        {
            self.tracee.call(libc::SYS_madvise, &[address, len, libc::MADV_HUGEPAGE as u64])?;
        }
        Ok(result)
    }
}

fn check_unreserved(address: u64, len: u64) -> Result<()> {
    if address < RESERVED.end && RESERVED.start < address.saturating_add(len) {
        return Err(Error::Unsupported("changing the mapping of the vDSO"));
    }
    Ok(())
}
