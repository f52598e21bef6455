//! Copies a guest, as `fork` does.

use std::os::fd::AsFd as _;

use super::{Guest, ThreadId, Threads, start};
use crate::error::Result;
use crate::raw::vdso::{self, SharedPage};
use crate::tracee::succeeded;

impl Guest {
    /// Copies the guest's memory, and a thread that has stopped at `fork`. In the copy, that is [`ThreadId::MAIN`],
    /// and its call returns 0. Shared mappings stay shared.
    pub fn fork(&mut self, parent: ThreadId, stack: u64, tls: Option<u64>) -> Result<Guest> {
        let mut thread = self.copy_thread(parent, stack, tls)?;
        thread.signals = self.threads.get(parent).signals.clone();
        let (page, shared) = SharedPage::new()?;
        let mut child = Guest {
            tracee: self.tracee.fork()?,
            page,
            cpu: self.cpu.fork(),
            auxiliary_vector: self.auxiliary_vector.clone(),
            sites: self.sites.clone(),
            breakpoints: self.breakpoints.clone(),
            threads: Threads([(ThreadId::MAIN, thread)].into()),
            newest: ThreadId::MAIN,
            loaded: None,
            atomics: self.atomics.clone(),
            file_code: None,
            loops: self.loops.clone(),
            replaced: self.replaced.clone(),
            initial_vectors: self.initial_vectors.clone(),
            ..*self
        };
        // It must not read its parent's clock and answers.
        let (access, flags) =
            (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_SHARED | libc::MAP_FIXED);
        let fd = child.open(shared.as_fd(), true)?;
        let args = [vdso::CLOCK, vdso::IMAGE - vdso::CLOCK, access as u64, flags as u64, fd, 0];
        succeeded("map its vDSO", child.tracee.call(libc::SYS_mmap, &args)?)?;
        child.tracee.require("close its vDSO", libc::SYS_close, &[fd])?;
        start::start_timer(&mut child.tracee)?;
        Ok(child)
    }
}
