//! Memory mappings of simulated files.
//!
//! A mapped file gets a real in-memory *mirror*, which every later write updates. Reads through a mapping take no time
//! and meet no disk fault. Writes through a shared mapping would bypass the simulated disk, and so are an escape.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use mettle_world::disk::FileId;

use super::descriptor::Kind;
use super::file::{Content, File};
use super::process::ProcessId;
use super::{Outcome, Sys, errno, escape};
use crate::raw::{self, Call};

pub(super) type Mirrors = BTreeMap<(ProcessId, FileId), std::fs::File>;

impl Sys {
    pub(super) fn mmap(&mut self, call: Call) -> Outcome {
        let [_, _, protection, flags, fd, _] = call.args;
        if flags.int() & libc::MAP_SHARED != 0 && protection.int() & libc::PROT_WRITE != 0 {
            return escape("mmap: writes through a shared mapping would bypass the simulated disk");
        }
        let &mut Kind::File(File { content: Content::Disk(file), .. }) = self.kind(fd.int())?
        else {
            return errno(libc::ENODEV);
        };
        let key = (self.process_id(), file);
        if let Entry::Vacant(mirror) = self.mirrors.entry(key) {
            mirror.insert(raw::memory_file()?);
            self.mirror(file, 0..u64::MAX)?;
        }
        // With a read-only descriptor, `mprotect` cannot make the mapping writable later.
        let read_only =
            std::fs::File::open(format!("/proc/self/fd/{}", self.mirrors[&key].as_raw_fd()))?;
        let address = raw::forward(call.with_mapped_file(read_only.as_raw_fd()));
        usize::try_from(address).or_else(|_| errno(-address as i32))
    }

    /// Copies a file's length, and the bytes in `range`, to its mirror if it has one.
    pub(super) fn mirror(&mut self, file: FileId, range: Range<u64>) -> Outcome {
        let Some(mirror) = self.mirrors.get(&(self.process_id(), file)) else { return Ok(0) };
        self.volume(|volume, _| {
            let bytes = volume.cached(file);
            let [start, end] = [range.start, range.end].map(|at| at.min(bytes.len() as u64));
            mirror.set_len(bytes.len() as u64)?;
            mirror.write_all_at(&bytes[start as usize..end as usize], start)
        })?;
        Ok(0)
    }
}
