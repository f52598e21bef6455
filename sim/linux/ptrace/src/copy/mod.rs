//! Copies all guests of a supervisor, for a copy of that supervisor.
//!
//! Linux lets only a tracer fork its tracee, and `fork` does not pass tracees on. So the original forks each guest and
//! lets go of the copy, and the supervisor's copy attaches to it. The copies remain children of the original, which must
//! [reap](Originals::reap) them. `fork` also keeps shared memory shared, so each copy then gets its own.

mod regions;
mod shared_files;

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileExt as _;

use nix::unistd::Pid;

use crate::error::{Error, Result};
use crate::guest::start_timer;
use crate::raw::{self, PAGE, traps};
use crate::tracee::{Slot, Tracee, live};
use crate::tuning;
use regions::Region;
use shared_files::SharedFiles;

/// Not in the `libc` crate for every target.
const PR_SET_PTRACER: u64 = 0x5961_6d61;

/// The guests of this process, which must never run again.
pub struct Originals {
    guests: Vec<Original>,
    files: SharedFiles,
    /// The supervisor's own mappings of those files.
    own_regions: Vec<Region>,
    bytes: u64,
}

struct Original {
    slot: Slot,
    /// The regions that `fork` does not copy as they are.
    regions: Vec<Region>,
    /// The pages that it has changed in its private mappings of shared files, by their addresses.
    changed_pages: BTreeMap<u64, Vec<u8>>,
}

/// A copy of each guest. They have no tracer, and sleep.
pub struct Copies(Vec<Pid>);

impl Originals {
    /// Prepares the guests for being copied. Fails if they and the supervisor use more than `bytes_max` of memory.
    pub fn freeze(bytes_max: u64) -> Result<Originals> {
        let (mut own_regions, mut bytes) = Region::all(Pid::this())?;
        own_regions.retain(Region::is_of_shared_file);
        let mut guests = Vec::new();
        for slot in live::all() {
            let (mut regions, own_bytes) = Region::all(slot.pid()?)?;
            regions.retain(|it| it.is_of_shared_file() || it.fork_advice.is_some());
            bytes += own_bytes;
            guests.push(Original { slot, regions, changed_pages: BTreeMap::new() });
        }
        let mut files = SharedFiles::of_supervisor()?;
        let mappers = guests.iter().map(|guest| Ok((guest.slot.pid()?, &guest.regions[..])));
        let mappers = mappers.chain([Ok((Pid::this(), &own_regions[..]))]);
        files.recover(&mappers.collect::<Result<Vec<_>>>()?, bytes_max)?;
        bytes += files.bytes()?;
        if bytes > bytes_max {
            return Err(too_large(bytes, bytes_max).into());
        }
        for guest in &mut guests {
            guest.prepare()?;
        }
        tuning::release_core();
        Ok(Originals { guests, files, own_regions, bytes })
    }

    /// Returns the memory that the guests and the supervisor use.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Forks each guest.
    pub fn fork(&self) -> Result<Copies> {
        let fork = |guest: &Original| {
            let mut copy = Tracee::borrowed(&guest.slot).fork()?;
            // With Yama, only its ancestors could attach to it. Without, the call fails.
            copy.call(libc::SYS_prctl, &[PR_SET_PTRACER, std::process::id().into()])?;
            let death = [libc::PR_SET_PDEATHSIG as u64, libc::SIGKILL as u64];
            copy.require("tie it to its parent", libc::SYS_prctl, &death)?;
            copy.release()
        };
        self.guests.iter().map(fork).collect::<Result<_>>().map(Copies)
    }

    /// Makes the copies the guests of this process, which is a fork of the supervisor and has only this thread.
    pub fn adopt(self, Copies(pids): Copies) -> Result<()> {
        live::forget_cost();
        // The threads that the caller is about to start would inherit them.
        traps::disable();
        tuning::claim_core();
        let cores = raw::affinity()?;
        let files = self.files.separate()?;
        for region in &self.own_regions {
            raw::copy::remap(&region.mapping, &files[&region.inode])?;
        }
        for (guest, pid) in self.guests.iter().zip(pids) {
            raw::copy::set_affinity_of(pid, &cores);
            guest.slot.set(pid);
            let tracee = &mut Tracee::borrowed(&guest.slot);
            tracee.take_over()?;
            guest.restore(tracee, &files)?;
            start_timer(tracee)?;
        }
        Ok(())
    }

    /// Reaps the children that have ended. Returns whether any are left.
    pub fn reap(&self) -> bool {
        raw::copy::reap_children()
    }

    /// Ends the guests, so that their CPU time counts as that of this process's children.
    pub fn end(&self) {
        for guest in &self.guests {
            Tracee::borrowed(&guest.slot).end();
        }
    }
}

impl Original {
    fn prepare(&mut self) -> Result<()> {
        let (pid, tracee) = (self.slot.pid()?, &mut Tracee::borrowed(&self.slot));
        for region in &self.regions {
            if region.fork_advice.is_some() {
                advise(tracee, region, libc::MADV_DOFORK)?;
                advise(tracee, region, libc::MADV_KEEPONFORK)?;
            }
            if region.is_of_shared_file() && !region.mapping.is_shared {
                self.changed_pages.extend(region.changed_pages(pid)?);
            }
        }
        Ok(())
    }

    /// Maps the copies of the shared files in a copy of this guest.
    fn restore(&self, copy: &mut Tracee, files: &BTreeMap<u64, File>) -> Result<()> {
        // The usual scratch space is still the original's.
        let (access, flags) =
            (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
        let args = [0, PAGE, access as u64, flags as u64, u64::MAX, 0];
        let scratch = copy.require("map a page", libc::SYS_mmap, &args)?;
        for region in &self.regions {
            if region.is_of_shared_file() {
                remap(copy, region, &files[&region.inode], scratch)?;
            }
            if let Some(advice) = region.fork_advice {
                advise(copy, region, advice)?;
            }
        }
        copy.require("unmap a page", libc::SYS_munmap, &[scratch, PAGE])?;
        if !self.changed_pages.is_empty() {
            // Unlike `process_vm_writev`, this also writes to read-only pages.
            let memory = File::options().write(true).open(copy.proc_path("mem"))?;
            for (address, bytes) in &self.changed_pages {
                memory.write_all_at(bytes, *address)?;
            }
        }
        Ok(())
    }
}

fn remap(guest: &mut Tracee, region: &Region, file: &File, scratch: u64) -> Result<()> {
    let Region { mapping, may_write, .. } = region;
    let path = format!("/proc/{}/fd/{}\0", std::process::id(), file.as_raw_fd());
    guest.write(scratch, path.as_bytes()).or(Err(Error::Lost))?;
    let mode = if *may_write && mapping.is_shared { libc::O_RDWR } else { libc::O_RDONLY };
    let fd = guest.require("open its shared memory", libc::SYS_open, &[scratch, mode as u64])?;
    let (access, flags) = (mapping.protection() as u64, mapping.fixed_flags() as u64);
    let args = [mapping.range.start, mapping.len(), access, flags, fd, mapping.offset];
    guest.require("map its shared memory", libc::SYS_mmap, &args)?;
    guest.require("close its shared memory", libc::SYS_close, &[fd]).map(drop)
}

fn advise(guest: &mut Tracee, region: &Region, advice: i32) -> Result<i64> {
    guest
        .call(libc::SYS_madvise, &[region.mapping.range.start, region.mapping.len(), advice as u64])
}

fn too_large(bytes: u64, bytes_max: u64) -> io::Error {
    io::Error::other(format!(
        "it uses {} MiB, and the limit is {} MiB",
        bytes >> 20,
        bytes_max >> 20
    ))
}
