//! A view of a stopped process, for debuggers and core files. It cannot change the process.

use std::collections::BTreeMap;
use std::io::{self, IoSliceMut};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use libc::user_regs_struct as Registers;
use nix::sys::uio::{RemoteIoVec, process_vm_readv};
use nix::unistd::Pid;

/// The size of the x87 and SSE registers, with which an XSAVE area begins.
const FXSAVE_BYTES: usize = 512;

/// A thread of one guest. Using it after [`Guest::remove_thread`](crate::Guest::remove_thread) panics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ThreadId(pub(crate) u64);

impl ThreadId {
    /// The thread that a guest starts with.
    pub const MAIN: ThreadId = ThreadId(0);
}

/// A line of `/proc/PID/maps`.
#[derive(Clone, Debug)]
pub struct Mapping {
    pub range: Range<u64>,
    pub is_readable: bool,
    pub is_writable: bool,
    pub is_executable: bool,
    pub is_shared: bool,
    /// Where it begins in its file.
    pub offset: u64,
    pub name: String,
}

impl Mapping {
    /// Returns whether it is a private, read-only mapping of a file's code.
    pub(crate) fn is_file_code(&self) -> bool {
        self.is_readable
            && self.is_executable
            && !self.is_writable
            && !self.is_shared
            && self.name.starts_with('/')
    }

    /// Returns its file, if that has a path on the real machine.
    pub fn real_file(&self) -> Option<&str> {
        (self.name.starts_with('/') && !self.name.ends_with(" (deleted)")).then_some(&self.name)
    }

    pub(crate) fn len(&self) -> u64 {
        self.range.end - self.range.start
    }

    /// Returns the protection with which `mmap` repeats it.
    pub(crate) fn protection(&self) -> i32 {
        let bits = [
            (self.is_readable, libc::PROT_READ),
            (self.is_writable, libc::PROT_WRITE),
            (self.is_executable, libc::PROT_EXEC),
        ];
        bits.into_iter().filter_map(|(is_set, bit)| is_set.then_some(bit)).sum()
    }

    /// Returns the flags with which `mmap` replaces it.
    pub(crate) fn fixed_flags(&self) -> i32 {
        libc::MAP_FIXED
            | libc::MAP_NORESERVE
            | if self.is_shared { libc::MAP_SHARED } else { libc::MAP_PRIVATE }
    }

    pub(crate) fn parse(line: &str) -> Option<Mapping> {
        let mut fields = line.splitn(6, ' ');
        let (start, end) = fields.next()?.split_once('-')?;
        let access = fields.next()?;
        Some(Mapping {
            range: u64::from_str_radix(start, 16).ok()?..u64::from_str_radix(end, 16).ok()?,
            is_readable: access.contains('r'),
            is_writable: access.contains('w'),
            is_executable: access.contains('x'),
            is_shared: access.contains('s'),
            offset: u64::from_str_radix(fields.next()?, 16).ok()?,
            name: fields.nth(2).unwrap_or_default().trim_start().to_owned(),
        })
    }

    pub(crate) fn all(pid: Pid) -> io::Result<Vec<Mapping>> {
        let text = std::fs::read(format!("/proc/{pid}/maps"))?;
        let mappings: Option<_> =
            String::from_utf8_lossy(&text).lines().map(Mapping::parse).collect();
        mappings.ok_or_else(|| io::Error::other("its memory map has an unknown format"))
    }
}

/// Reads up to the first unreadable page, and returns the length.
pub(crate) fn read_prefix(pid: Pid, address: u64, bytes: &mut [u8]) -> usize {
    let remote = [RemoteIoVec { base: address as usize, len: bytes.len() }];
    process_vm_readv(pid, &mut [IoSliceMut::new(bytes)], &remote).unwrap_or(0)
}

/// The registers of one thread.
#[derive(Clone, Debug)]
pub struct ThreadState {
    pub registers: Registers,
    /// The x87 and SSE registers, as `fxsave` stores them.
    pub vectors: [u8; FXSAVE_BYTES],
}

impl ThreadState {
    pub(crate) fn new(registers: Registers, xsave_area: &[u8]) -> ThreadState {
        let vectors = *xsave_area.first_chunk().expect("an XSAVE area begins with these");
        ThreadState { registers, vectors }
    }
}

/// The threads of a guest at one moment. Its memory is read on demand, so it is valid only until the guest runs again.
#[derive(Clone, Debug)]
pub struct Snapshot {
    pub(crate) pid: Pid,
    pub threads: BTreeMap<ThreadId, ThreadState>,
    /// The auxiliary vector that the program started with.
    pub auxiliary_vector: Arc<[[u64; 2]]>,
}

impl Snapshot {
    /// Reads up to the first unreadable page, and returns the length.
    pub fn read(&self, address: u64, bytes: &mut [u8]) -> usize {
        read_prefix(self.pid, address, bytes)
    }

    pub fn read_word(&self, address: u64) -> Option<u64> {
        let mut word = [0; 8];
        (self.read(address, &mut word) == word.len()).then(|| u64::from_le_bytes(word))
    }

    pub fn mappings(&self) -> io::Result<Vec<Mapping>> {
        Mapping::all(self.pid)
    }

    /// Returns the path of one of the real process's files in `/proc`.
    pub fn proc_path(&self, name: &str) -> PathBuf {
        format!("/proc/{}/{name}", self.pid).into()
    }

    /// Returns a value of the auxiliary vector.
    pub fn auxiliary(&self, key: u64) -> Option<u64> {
        self.auxiliary_vector.iter().find(|entry| entry[0] == key).map(|entry| entry[1])
    }
}
