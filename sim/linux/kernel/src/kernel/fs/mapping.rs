//! Memory mappings of simulated files.
//!
//! A mapped file gets a real in-memory *mirror*, which every later change updates. Accesses to a mapping take no time
//! and meet no I/O error. The disk finds stores by comparing the mirror with its cache, before anything depends on them.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use mettle_world::disk::{Mirror as _, PAGE};

use super::file::LEN_MAX;
use super::mirror::Mirror;
use super::mount::{DISK, Node};
use crate::kernel::descriptor::DescriptorKind;
use crate::kernel::guest::Contents;
use crate::kernel::shared_memory::{Region, pages};
use crate::kernel::{Failure, Outcome, Sys, errno, escape};
use crate::raw::{self, Call};

/// The stores to a small file are collected after one in this many calls.
const WRITEBACK_CALLS: u64 = 8;
/// How many real copies of read-only files are kept.
const COPIES_MAX: usize = 32;
const ARGUMENT_ERRORS: [i32; 4] = [libc::EINVAL, libc::EEXIST, libc::EOVERFLOW, libc::EOPNOTSUPP];

pub(super) struct MappedFile {
    mirror: Arc<Mirror>,
    /// The offsets of the pages that it has data in.
    pages: BTreeSet<u64>,
    /// Its number as shared memory.
    memory: u64,
}

impl MappedFile {
    fn update(&mut self, len: u64, range: Range<u64>, pages: Vec<(u64, &[u8])>) -> io::Result<()> {
        let mut emptied: BTreeSet<u64> =
            self.pages.extract_if(range.start / PAGE * PAGE..range.end, |_| true).collect();
        self.mirror.visit_writable(range, &mut |at, _| _ = emptied.insert(at));
        for (at, bytes) in pages {
            self.mirror.file.write_all_at(bytes, at)?;
            self.pages.insert(at);
            emptied.remove(&at);
        }
        emptied
            .range(..len)
            .try_for_each(|at| self.mirror.file.write_all_at(&[0; PAGE as usize], *at))?;
        self.mirror.file.set_len(len)
    }
}

/// The limits of the real machine must not become a result of the run.
pub(in crate::kernel) fn real<T>(result: io::Result<T>) -> Outcome<T> {
    result.or_else(|error| {
        escape(format!("the real machine cannot provide a file or a mapping: {error}"))
    })
}

/// The caller of `mmap` gets only the errors that its arguments cause on any machine.
fn portable(call: Call, outcome: Outcome) -> Outcome {
    // No machine has huge pages to give.
    let is_impossible =
        call.args[1].size() >= 1 << 48 || call.args[3].int() & libc::MAP_HUGETLB != 0;
    outcome.or_else(|failure| match failure {
        Failure::Errno(libc::ENOMEM) if is_impossible => Err(failure),
        Failure::Errno(code) if !ARGUMENT_ERRORS.contains(&code) => {
            real(Err(io::Error::from_raw_os_error(code)))
        }
        _ => Err(failure),
    })
}

impl Sys<'_> {
    pub(super) fn mmap(&mut self, call: Call) -> Outcome {
        let [_, len, _, flags, _, offset] = call.args;
        let (address, file) = self.map(call)?;
        let range = pages(address, len.size());
        if flags.int() & libc::MAP_SHARED == 0 {
            self.process_mut().regions.remove(range);
        } else {
            let (memory, is_synced) = file.unwrap_or_else(|| (self.next_memory(), false));
            self.process_mut().regions.insert(Region {
                range,
                memory,
                offset: offset.size() as u64,
                is_synced,
            });
        }
        Ok(address)
    }

    /// Returns the address. For a simulated file, also returns its number as memory, and whether `msync` syncs it.
    fn map(&mut self, call: Call) -> Outcome<(usize, Option<(u64, bool)>)> {
        let [_, _, protection, flags, fd, _] = call.args;
        if flags.int() & libc::MAP_ANONYMOUS != 0 {
            return Ok((portable(call, self.guest.forward(call))?, None));
        }
        let (opened, is_shared) = (self.opened(fd.int())?, flags.int() & libc::MAP_SHARED != 0);
        let writes = is_shared && protection.int() & libc::PROT_WRITE != 0;
        if !opened.can_read() || writes && !opened.can_write() {
            return errno(libc::EACCES);
        }
        if matches!(self.get(opened.id)?.kind, DescriptorKind::Zero) {
            return Ok((portable(call, self.guest.forward(call.without_mapped_file()))?, None));
        }
        if opened.kind != libc::S_IFREG {
            return errno(libc::ENODEV);
        }
        let Some(node) = opened.place.node() else {
            let contents = self.file(opened.id)?.copy.clone();
            let file = self.real_copy(contents)?;
            return Ok((portable(call, self.guest.map(call, &file, false))?, None));
        };
        if !self.machine().files.mirrors.contains_key(&node) {
            self.drop_unused_mirrors();
            let mirror = Arc::new(Mirror::new(real(raw::memory_file())?, self.on_real_machine));
            self.volume(node.mount, |volume, _| {
                volume.attach_mirror(node.file, Some(mirror.clone()));
            });
            let mapped = MappedFile { mirror, pages: BTreeSet::new(), memory: self.next_memory() };
            self.machine().files.mirrors.insert(node, mapped);
            self.mirror(node, 0..LEN_MAX)?;
        }
        let (guest, MappedFile { mirror, memory, .. }) =
            (self.guest, &self.machine().files.mirrors[&node]);
        let address = portable(call, guest.map(call, &mirror.file, writes))?;
        if writes {
            mirror.set_writable();
        }
        Ok((address, Some((*memory, opened.can_write()))))
    }

    /// Returns a real file with these contents. A loader maps each library several times, at every start.
    pub(super) fn real_copy(&mut self, contents: Contents) -> Outcome<Arc<File>> {
        let bytes = match contents {
            Contents::Real(file, _) => return Ok(file),
            Contents::Bytes(bytes) => bytes,
        };
        if let Some((_, file)) =
            self.mapped_copies.iter().find(|it| it.0.as_ptr_range() == bytes.as_ptr_range())
        {
            return Ok(file.clone());
        }
        let file = Arc::new(real(raw::constant_file())?);
        real(file.write_all_at(&bytes, 0))?;
        if self.is_isolated() && self.mapped_copies.len() < COPIES_MAX {
            self.mapped_copies.push((bytes, file.clone()));
        }
        Ok(file)
    }

    /// Closes the mirrors of files that can no longer change. Their mappings stay valid.
    fn drop_unused_mirrors(&mut self) {
        let mut mirrors = std::mem::take(&mut self.machine().files.mirrors);
        mirrors.retain(|node, _| {
            self.volume(node.mount, |volume, _| {
                let is_in_use = volume.is_in_use(node.file);
                if !is_in_use {
                    volume.attach_mirror(node.file, None);
                }
                is_in_use
            })
        });
        self.machine().files.mirrors = mirrors;
    }

    /// Copies a file's length, and the pages in `range`, to its mirror if it has one.
    pub(super) fn mirror(&mut self, node: Node, range: Range<u64>) -> Outcome<()> {
        let Some(mut mirror) = self.machine().files.mirrors.remove(&node) else {
            return Ok(());
        };
        let updated = self.volume(node.mount, |volume, caller| {
            real(mirror.update(
                volume.len(caller, node.file)?,
                range.clone(),
                volume.map_pages(node.file, range),
            ))
        });
        self.machine().files.mirrors.insert(node, mirror);
        updated
    }

    /// Sometimes collects the stores to a file, so that a power loss can leave a state between two syncs. The chance
    /// falls with the file's size, which keeps the average cost at about one page.
    pub fn draw_writeback(&mut self) {
        let mirrors = self.machine().files.mirrors.iter();
        let writable = mirrors.filter(|(node, it)| node.mount == DISK && it.mirror.is_writable());
        for file in writable.map(|(node, _)| node.file).collect::<Vec<_>>() {
            let pages = self.volume(DISK, |volume, _| volume.stored_bytes(file)) / PAGE;
            let process = self.process_id();
            if self.schedule(process).below(WRITEBACK_CALLS + pages) == 0 {
                self.volume(DISK, |volume, caller| {
                    volume.collect_stores(caller.now_ns, file, 0..LEN_MAX);
                });
            }
        }
    }

    pub(super) fn msync(&mut self, call: Call) -> Outcome {
        let [address, len, flags, ..] = call.args;
        self.guest.forward(call)?;
        if flags.int() & libc::MS_SYNC != 0 {
            self.drop_unused_mirrors();
            let range = pages(address.size(), len.size());
            let regions = self.process().regions.overlapping(range.clone());
            for region in regions.filter(|region| region.is_synced).cloned().collect::<Vec<_>>() {
                let offset_of = |address: usize| {
                    region.offset
                        + (address.clamp(region.range.start, region.range.end) - region.range.start)
                            as u64
                };
                let mut mirrors = self.machine().files.mirrors.iter();
                if let Some((&node, _)) = mirrors.find(|(_, file)| file.memory == region.memory) {
                    self.sync_node(node, Some(offset_of(range.start)..offset_of(range.end)), None)?;
                }
            }
        }
        Ok(0)
    }
}
