//! The kernel that all traced processes of a run share.

use std::sync::Arc;
use std::{fmt, io};

use mettle_kernel::holds::Holds;
use mettle_kernel::{FilePolicy, KernelLock, Sys, Totals};
use mettle_ptrace::{Support, Tuning};
use mettle_world::clock::Clocks;
use mettle_world::disk::DiskHandle;
use mettle_world::host::Host;
use mettle_world::net::NetHandle;
use mettle_world::stream::Streams;
use mettle_world::trace::Trace;

use crate::command::Command;
use crate::failure;
use crate::files::{RealFile, UsedFiles};
use crate::guest::{Callbacks, Traced};
use crate::process::{Process, timer};
use crate::start::{self, Loader};
use crate::view::{View, can_show};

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
        Machines::on(Arc::new(KernelLock::new(streams, net, disk, clocks, trace)), None)
    }

    /// Shares the kernel of another backend.
    pub fn on(kernel: Arc<KernelLock>, policy: Option<&'static dyn FilePolicy>) -> Machines {
        Machines { kernel, used: UsedFiles::new(policy) }
    }

    /// Gives access to the holds of threads.
    pub fn holds<T>(&self, access: impl FnOnce(&mut Holds) -> T) -> T {
        access(&mut self.kernel.lock().holds)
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
        let ids = command.ids();
        let Command { mut program, path, is_inside, mut supplies, reads_requests, .. } = command;
        let given = program.path.to_string_lossy().into_owned();
        let cannot_run = |reason| io::Error::other(format!("cannot run {given:?}: {reason}"));
        let name = program.args[0].to_string_lossy();
        let usual = || format!("/usr/local/bin/{}", name.rsplit('/').next().unwrap_or_default());
        let path = if is_inside {
            given.clone()
        } else {
            path.filter(|it| can_show(it)).unwrap_or_else(usual)
        };
        if !is_inside && program.path.is_file() {
            supplies.mounts.entry(path.clone()).or_insert(program.path.clone());
        }
        let view = View::new(supplies, host, program.user, self.used.clone())?;

        let not_booted = || io::Error::other(format!("{host} must be booted before each process"));
        let mut kernel = self.kernel.lock();
        let owner = kernel.net.with(|net, _| net.process_on(host));
        let has_disk = host.member().is_none_or(|member| kernel.disk.is_running(member));
        let owner = owner.filter(|_| has_disk).ok_or_else(not_booted)?;
        let streams = kernel.streams.at(kernel.clocks.now_ns());
        program.seed = streams.open("executable", host.number(), owner.incarnation).below(u64::MAX);

        let tuning = Tuning::apply();
        let is_direct = !is_inside && !start::is_script(&program.path);
        let direct = is_direct
            .then(|| start::spawn(&program, &view))
            .transpose()
            .map_err(io::Error::other)?;
        let is_init = view.root.as_ref().is_some_and(|root| root.image.is_some() && !root.has_init);
        let (id, main) = kernel.add_isolated_process(host, ids, is_init).ok_or_else(not_booted)?;
        if reads_requests {
            kernel.expect_requests(id);
        }
        drop(kernel);
        let loader = Loader(&view);
        let mut sys = self.kernel.enter(main, &loader);
        sys.name_program(&path, program.args.iter().map(|it| it.as_encoded_bytes()));
        let guest = prepare_files(&mut sys, &view).and_then(|()| {
            direct.map_or_else(
                || start::load_inside(&mut sys, &path, &program, &view).map_err(cannot_run),
                Ok,
            )
        });
        let guest = guest.inspect_err(|_| sys.end_process(host))?;
        drop(sys);
        let Command { tolerance, on_line, on_event, on_notice, channel, .. } = command;
        let callbacks = Callbacks { on_line, on_event, on_notice };
        let traced = Traced::new(view, callbacks, channel, tolerance, tuning);
        Ok(Process::new(self.kernel.clone(), (id, main), guest, traced, timer(sleep_until)))
    }

    /// Hashes every real file that a process has used so far.
    pub fn files(&self) -> io::Result<Vec<RealFile>> {
        self.used.hashes()
    }

    /// Describes the sockets of a host.
    pub fn list_sockets(&self, host: Host) -> Vec<String> {
        self.kernel.lock().list_sockets(host)
    }

    pub fn totals(&self) -> Totals {
        self.kernel.lock().totals
    }
}

fn prepare_files(sys: &mut Sys, view: &View) -> io::Result<()> {
    let failed = |failure| {
        io::Error::other(format!("cannot write the initial files: {}", failure::describe(failure)))
    };
    sys.install_etc(view.initial_etc()).map_err(failed)?;
    if sys.has_blank_disk() {
        let files = view.initial_disk()?;
        if !files.is_empty() || sys.user() != 0 {
            let prepared = view.root.as_ref().map(|root| &root.prepared[..]);
            sys.install(files, prepared.unwrap_or_default()).map_err(failed)?;
        }
    }
    if let Some(root) = &view.root {
        sys.mount_root(root);
    }
    start::enter_directory(sys, view)
}

impl fmt::Debug for Machines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Machines").finish_non_exhaustive()
    }
}
