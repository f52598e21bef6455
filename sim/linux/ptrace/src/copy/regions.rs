//! What a copy must know about a process's mappings.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use nix::unistd::Pid;

use crate::raw::PAGE;
use crate::snapshot::Mapping;

/// Bits of an entry in `/proc/PID/pagemap`.
const IS_PRESENT: u64 = 1 << 63;
const IS_SWAPPED: u64 = 1 << 62;
const IS_OF_FILE: u64 = 1 << 61;

/// An entry of `/proc/PID/smaps`.
pub(super) struct Region {
    pub(super) mapping: Mapping,
    pub(super) inode: u64,
    /// Whether `mprotect` could make it writable.
    pub(super) may_write: bool,
    /// The advice of `madvise` that keeps its contents from a child.
    pub(super) fork_advice: Option<i32>,
}

impl Region {
    /// Returns the regions of a process, and its share of the memory that they use.
    pub(super) fn all(pid: Pid) -> io::Result<(Vec<Region>, u64)> {
        let text = std::fs::read(format!("/proc/{pid}/smaps"))?;
        let (mut regions, mut bytes) = (Vec::<Region>::new(), 0);
        for line in String::from_utf8_lossy(&text).lines() {
            let mut words = line.split_whitespace();
            match (words.next(), regions.last_mut()) {
                (Some("Pss:"), _) => {
                    bytes +=
                        words.next().and_then(|kib| kib.parse::<u64>().ok()).unwrap_or(0) << 10;
                }
                (Some("VmFlags:"), Some(region)) => words.for_each(|flag| match flag {
                    "mw" => region.may_write = true,
                    "dc" => region.fork_advice = Some(libc::MADV_DONTFORK),
                    "wf" => _ = region.fork_advice.get_or_insert(libc::MADV_WIPEONFORK),
                    _ => {}
                }),
                (Some(key), _) if key.ends_with(':') => {}
                _ => {
                    let inode = words.nth(3).and_then(|inode| inode.parse().ok());
                    let (mapping, inode) = Mapping::parse(line)
                        .zip(inode)
                        .ok_or_else(|| io::Error::other("its memory map has an unknown format"))?;
                    regions.push(Region { mapping, inode, may_write: false, fork_advice: None });
                }
            }
        }
        Ok((regions, bytes))
    }

    /// Returns whether it maps a file in memory that the run can change.
    pub(super) fn is_of_shared_file(&self) -> bool {
        match &*self.mapping.name {
            "/memfd:mettle-vdso (deleted)" => self.mapping.is_writable,
            "/dev/zero (deleted)" => true,
            name => name == super::shared_files::NAME,
        }
    }

    /// Returns the pages of a private mapping that no longer follow its file, with their addresses.
    pub(super) fn changed_pages(&self, pid: Pid) -> io::Result<Vec<(u64, Vec<u8>)>> {
        let range = &self.mapping.range;
        let mut entries = vec![[0; 8]; (self.mapping.len() / PAGE) as usize];
        File::open(format!("/proc/{pid}/pagemap"))?
            .read_exact_at(entries.as_flattened_mut(), range.start / PAGE * 8)?;
        let memory = File::open(format!("/proc/{pid}/mem"))?;
        let entries = entries.into_iter().map(u64::from_ne_bytes);
        let is_changed =
            |entry: u64| entry & (IS_PRESENT | IS_SWAPPED) != 0 && entry & IS_OF_FILE == 0;
        let read = |(address, _)| {
            let mut page = vec![0; PAGE as usize];
            memory.read_exact_at(&mut page, address).map(|()| (address, page))
        };
        range
            .clone()
            .step_by(PAGE as usize)
            .zip(entries)
            .filter(|it| is_changed(it.1))
            .map(read)
            .collect()
    }
}
