//! The kernel that all traced processes of a run share.

use std::sync::Arc;
use std::{fmt, io};

use mettle_kernel::{KernelLock, Totals};
use mettle_ptrace::{Guest, Support, Tuning};
use mettle_world::clock::Clocks;
use mettle_world::disk::DiskHandle;
use mettle_world::host::Host;
use mettle_world::net::NetHandle;
use mettle_world::stream::Streams;
use mettle_world::trace::Trace;

use crate::command::Command;
use crate::files::{RealFile, UsedFiles, View};
use crate::guest::Traced;
use crate::lines::Lines;
use crate::process::{Process, timer};

/// Finds out whether executables can be traced here. The error says why not.
pub fn check_support() -> io::Result<Support> {
    mettle_ptrace::probe().map_err(io::Error::other)
}

/// The simulated Linux machines of one run. Clones refer to the same machines.
#[derive(Clone)]
pub struct Machines {
    kernel: Arc<KernelLock>,
    used: UsedFiles,
}

impl Machines {
    /// Gives a world a kernel, and its network Linux's timeouts. No link may be in use yet, and the disks must come
    /// from [`DiskHandle::with_file_system`] or [`DiskHandle::for_linux`].
    pub fn new(
        streams: Streams,
        net: NetHandle,
        disk: DiskHandle,
        clocks: Clocks,
        trace: Trace,
    ) -> Machines {
        Machines::on(Arc::new(KernelLock::new(streams, net, disk, clocks, trace)))
    }

    /// Shares the kernel of another backend.
    pub fn on(kernel: Arc<KernelLock>) -> Machines {
        Machines { kernel, used: UsedFiles::default() }
    }

    /// Starts a process on a host that the caller has just booted, on the network and on its disk.
    ///
    /// `sleep_until` takes a simulated time (ns), and must not round it: the process sleeps for about a microsecond
    /// before each system call. While a process exists, this thread has a [`Tuning`], and must not start other programs.
    pub fn spawn<F: Future<Output = ()> + 'static>(
        &self,
        host: Host,
        command: Command,
        sleep_until: impl Fn(u64) -> F + 'static,
    ) -> io::Result<Process> {
        let Command { mut program, files, libraries, on_line, on_event, channel } = command;
        let view = View::new(files, libraries, self.used.clone())?;
        let not_booted = || io::Error::other(format!("{host} must be booted before each process"));
        let mut kernel = self.kernel.lock();
        let owner = kernel.net.with(|net, _| net.process_on(host));
        let has_disk = host.member().is_none_or(|member| kernel.disk.is_running(member));
        let owner = owner.filter(|_| has_disk).ok_or_else(not_booted)?;
        let streams = kernel.streams.at(kernel.clocks.now_ns());
        program.seed = streams.open("executable", host.number(), owner.incarnation).below(u64::MAX);

        let tuning = Tuning::apply();
        let guest = Guest::spawn(&program).map_err(io::Error::other)?;
        for path in guest.mapped_files().map_err(io::Error::other)? {
            self.used.add(path)?;
        }
        let id = kernel.add_isolated_process(host).ok_or_else(not_booted)?;
        let traced = Traced::new(guest, view, Lines::new(on_line), on_event, channel, tuning);
        drop(kernel);
        Ok(Process::new(self.kernel.clone(), id, traced, timer(sleep_until)))
    }

    /// Hashes every program, loader and library that a process has used so far.
    pub fn files(&self) -> io::Result<Vec<RealFile>> {
        self.used.hashes()
    }

    pub fn totals(&self) -> Totals {
        self.kernel.lock().totals
    }
}

impl fmt::Debug for Machines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Machines").finish_non_exhaustive()
    }
}
