//! Memory mappings of simulated files.
//!
//! A mapped file gets a real in-memory *mirror*, which every later change updates. Reads through a mapping take no time
//! and meet no I/O error. Writes through a shared mapping would bypass the simulated disk, and so are an escape.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use mettle_world::disk::PAGE;

use super::file::LEN_MAX;
use super::mount::Node;
use crate::kernel::descriptor::Kind;
use crate::kernel::{Failure, Outcome, Sys, errno, escape};
use crate::raw::{self, Call};

const ARGUMENT_ERRORS: [i32; 4] = [libc::EINVAL, libc::EEXIST, libc::EOVERFLOW, libc::EOPNOTSUPP];

pub(super) struct Mirror {
    file: File,
    /// The offsets of the pages that it has data in.
    pages: BTreeSet<u64>,
    /// The addresses at which `msync` syncs the file.
    shared: Vec<Range<usize>>,
}

impl Mirror {
    fn update(&mut self, len: u64, range: Range<u64>, pages: Vec<(u64, &[u8])>) -> io::Result<()> {
        let mut emptied: BTreeSet<u64> =
            self.pages.extract_if(range.start / PAGE * PAGE..range.end, |_| true).collect();
        for (at, bytes) in pages {
            self.file.write_all_at(bytes, at)?;
            self.pages.insert(at);
            emptied.remove(&at);
        }
        emptied.range(..len).try_for_each(|at| self.file.write_all_at(&[0; PAGE as usize], *at))?;
        self.file.set_len(len)
    }
}

fn forward(call: Call) -> Outcome {
    let result = raw::forward(call);
    usize::try_from(result).or_else(|_| errno(-result as i32))
}

/// The limits of the real machine must not become a result of the run.
fn real<T>(result: io::Result<T>) -> Outcome<T> {
    result.or_else(|error| escape(format!("the real machine cannot provide a mapping: {error}")))
}

/// Makes an `mmap` call. The caller gets only the errors that its arguments cause on any machine.
fn forward_mmap(call: Call) -> Outcome {
    let is_too_long = call.args[1].size() >= 1 << 48;
    forward(call).or_else(|failure| match failure {
        Failure::Errno(libc::ENOMEM) if is_too_long => Err(failure),
        Failure::Errno(code) if !ARGUMENT_ERRORS.contains(&code) => {
            real(Err(io::Error::from_raw_os_error(code)))
        }
        _ => Err(failure),
    })
}

fn map(call: Call, file: &File) -> Outcome {
    // With a read-only descriptor, `mprotect` cannot make the mapping writable later.
    let read_only = real(File::open(format!("/proc/self/fd/{}", file.as_raw_fd())))?;
    forward_mmap(call.with_mapped_file(read_only.as_raw_fd()))
}

fn overlap(a: &Range<usize>, b: &Range<usize>) -> bool {
    a.start < b.end && b.start < a.end
}

impl Sys {
    pub(super) fn mmap(&mut self, call: Call) -> Outcome {
        let [_, len, protection, flags, fd, _] = call.args;
        let (opened, is_shared) = (self.opened(fd.int())?, flags.int() & libc::MAP_SHARED != 0);
        let writes = is_shared && protection.int() & libc::PROT_WRITE != 0;
        if !opened.can_read() || writes && !opened.can_write() {
            return errno(libc::EACCES);
        }
        if matches!(self.get(opened.id)?.kind, Kind::Zero) {
            return forward_mmap(call.without_mapped_file());
        }
        if opened.kind != libc::S_IFREG {
            return errno(libc::ENODEV);
        }
        if writes {
            return escape("writes through a shared mapping would bypass the simulated disk");
        }
        let Some(node) = opened.place.node() else {
            let file = real(raw::memory_file())?;
            real(file.write_all_at(&self.file(opened.id)?.copy, 0))?;
            return map(call, &file);
        };
        if !self.process().files.mirrors.contains_key(&node) {
            self.drop_unused_mirrors();
            let mirror = Mirror {
                file: real(raw::memory_file())?,
                pages: BTreeSet::new(),
                shared: Vec::new(),
            };
            self.process_mut().files.mirrors.insert(node, mirror);
            self.mirror(node, 0..LEN_MAX)?;
        }
        let address = map(call, &self.process().files.mirrors[&node].file)?;
        let mapped = address..address + len.size();
        for (mirrored, mirror) in &mut self.process_mut().files.mirrors {
            mirror.shared.retain(|old| !overlap(old, &mapped));
            if *mirrored == node && is_shared && opened.can_write() {
                mirror.shared.push(mapped.clone());
            }
        }
        Ok(address)
    }

    /// Closes the mirrors of files that can no longer change. Their mappings stay valid.
    fn drop_unused_mirrors(&mut self) {
        let mut mirrors = std::mem::take(&mut self.process_mut().files.mirrors);
        mirrors.retain(|node, _| self.volume(node.mount, |volume, _| volume.is_in_use(node.file)));
        self.process_mut().files.mirrors = mirrors;
    }

    /// Copies a file's length, and the pages in `range`, to its mirror if it has one.
    pub(super) fn mirror(&mut self, node: Node, range: Range<u64>) -> Outcome<()> {
        let Some(mut mirror) = self.process_mut().files.mirrors.remove(&node) else {
            return Ok(());
        };
        let updated = self.volume(node.mount, |volume, caller| {
            real(mirror.update(
                volume.len(caller, node.file)?,
                range.clone(),
                volume.map_pages(node.file, range),
            ))
        });
        self.process_mut().files.mirrors.insert(node, mirror);
        updated
    }

    /// No mapping has changes of its own, but Linux also syncs what `write` has changed.
    pub(super) fn msync(&mut self, call: Call) -> Outcome {
        let [address, len, flags, ..] = call.args;
        forward(call)?;
        if flags.int() & libc::MS_SYNC != 0 {
            self.drop_unused_mirrors();
            let range = address.size()..address.size().saturating_add(len.size());
            let mirrors = self.process().files.mirrors.iter();
            let mapped =
                mirrors.filter(|(_, mirror)| mirror.shared.iter().any(|it| overlap(it, &range)));
            for node in mapped.map(|(node, _)| *node).collect::<Vec<_>>() {
                self.sync_node(node, None, None)?;
            }
        }
        Ok(0)
    }
}
