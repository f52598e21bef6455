//! The harness's interface to a simulated world: it starts, kills and pauses processes, and waits.

use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::task::Waker;
use std::time::Duration;

use mettle_debugger::{NodeStill, Target};
use mettle_kernel::holds::Holds;
use mettle_kernel::scheduler::{Deadline, Wait};
use mettle_kernel::{Event, ExitStatus, Kernel, Notice, Sys, Totals};
use mettle_world::clock::{Clocks, WALL_START_NS};
use mettle_world::disk::{DiskHandle, PowerLoss, PowerLossEffect, Profile, Volume};
use mettle_world::host::Host;
use mettle_world::member::Member;
use mettle_world::net::NetHandle;
use mettle_world::stream::{FaultId, Streams};
use mettle_world::trace::Trace;

use crate::backend::{self, inspect, output, panic, scheduler, signal, threads, traced, wakeups};
use crate::command::{Command, Executables};
use crate::config::Config;
use crate::outcome::{Escape, Exit, LogLine};
use crate::raw::MAIN_STACK_BYTES;
use crate::stack::ThreadStack;
use crate::{ordinary_threads, raw, supervisor, tasks};

/// Maximum size of the events that the trace retains, in bytes.
const TRACE_BYTES: usize = 256 << 20;

static PROFILE: Mutex<Profile> = Mutex::new(Profile::Posix);

/// The simulated machines of one run. Clones refer to the same world.
///
/// Only the harness's tasks may start, kill or pause a process, or wait.
#[derive(Clone, Debug)]
pub struct World {
    /// The random streams.
    pub streams: Streams,
    /// The network.
    pub net: NetHandle,
    /// The members' disks.
    pub disk: DiskHandle,
    /// The hosts' clocks.
    pub clocks: Clocks,
    /// The event trace.
    pub trace: Trace,
}

impl World {
    /// Creates this process's only world, and runs the task that `main` returns until it ends. Its simulated threads
    /// then stay blocked, so the process should leave by [`exit_now`](crate::exit_now).
    ///
    /// The run fails if simulated time stands still for `stall_timeout` of real time.
    pub fn run<F: Future<Output = ()>>(
        config: Config,
        stall_timeout: Duration,
        main: impl FnOnce(World) -> F + Send + 'static,
    ) -> Result<(Totals, Vec<LogLine>), Escape> {
        let ended = backend::create(config)
            .ok_or_else(|| Escape::new("a process can run only one simulation"))?;
        let world = {
            let Kernel { streams, net, disk, clocks, trace, .. } = &*backend::lock();
            World {
                streams: *streams,
                net: net.clone(),
                disk: disk.clone(),
                clocks: clocks.clone(),
                trace: trace.clone(),
            }
        };
        // In the heap, the retained events would move the system's allocations.
        world.trace.retain_in(
            raw::reserve(TRACE_BYTES).map_err(|error| {
                Escape::new(format!("cannot map memory for the trace: {error}"))
            })?,
        );
        let ordinary = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            if raw::is_in_world() { panic::on_panic(panic) } else { ordinary(panic) }
        }));
        let harness = std::thread::Builder::new().stack_size(MAIN_STACK_BYTES).spawn(move || {
            backend::end(enter(stall_timeout).map(|()| {
                tasks::run(main(world));
                traced::end_all();
            }))
        });
        // Dropping the handle would detach a thread that never takes libc's exit path.
        std::mem::forget(
            harness.map_err(|error| Escape::new(format!("cannot start a thread: {error}")))?,
        );
        supervisor::supervise(&ended, stall_timeout)?;
        backend::check_before_end(None)?;
        Ok((backend::lock().totals, output::take_log()))
    }

    /// Returns the time since the start of the run (ns).
    pub fn now_ns(&self) -> u64 {
        backend::now_ns()
    }

    /// Sets the function that is told of each event, and of each process that ends by itself. It must not call the
    /// world, except for [`World::now_ns`], [`World::exit_status`] and [`World::notify`].
    pub fn observe(&self, observer: impl FnMut(Host, Result<Event, Exit>) + Send + 'static) {
        output::set_observer(Box::new(observer));
    }

    /// Like [`World::observe`], for what a process writes to its standard output or error. That need not be whole lines.
    pub fn observe_output(&self, observer: impl FnMut(Host, &str) + Send + 'static) {
        output::set_reader(Box::new(observer));
    }

    /// Like [`World::observe`], for the notices of the commands that start from now on. Those get a file for
    /// assertions, and a call that is not simulated fails with ENOSYS instead of ending the run.
    pub fn observe_notices(&self, observer: impl FnMut(Host, Notice<'_>) + Send + 'static) {
        *backend::locked(&output::LISTENER) = Some(Box::new(observer));
    }

    /// Makes the threads of commands sleep before the computations at which equal runs got [stuck](Notice::Stuck).
    pub fn delay(&self, places: Vec<[u64; 2]>) {
        *backend::locked(&backend::DELAYS) = places;
    }

    /// Preempts commands in the counting loops that equal runs have met, and ends the run at a new one.
    pub fn watch_counting_loops(&self, loops: Vec<[u64; 2]>) {
        *backend::locked(&backend::LOOPS) = Some(loops);
    }

    /// Gives access to the holds of threads. `access` must not call the world.
    pub fn holds<T>(&self, access: impl FnOnce(&mut Holds) -> T) -> T {
        access(&mut backend::lock().holds)
    }

    /// Sets what the wall clocks read at the start of the run, in seconds since the Unix epoch.
    pub fn set_start_date(&self, seconds: u64) {
        backend::lock().date_offset_ns =
            seconds.saturating_mul(1_000_000_000).wrapping_sub(WALL_START_NS) as i64;
    }

    /// Makes the harness's tasks check their conditions before the calling thread's next system call returns.
    pub fn notify(&self) {
        scheduler::wake_harness();
    }

    /// Adds a task to the harness.
    pub fn spawn(&self, task: impl Future<Output = ()> + 'static) {
        tasks::spawn(task);
    }

    /// Waits until `is_done` or `deadline_ns`, and returns whether it was the former. The condition is checked after
    /// any task has continued, after [`World::notify`], and after its waker is woken.
    pub async fn wait(&self, deadline_ns: u64, is_done: impl FnMut(&Waker) -> bool) -> bool {
        tasks::wait(deadline_ns, is_done).await
    }

    /// Powers on `host` and starts a process on it. When `main` returns, the process exits with its text as the reason.
    pub fn start(&self, host: Host, main: impl FnOnce() -> String + Send + 'static) {
        threads::boot(host);
        let builder =
            std::thread::Builder::new().name(host.to_string()).stack_size(MAIN_STACK_BYTES);
        builder
            .spawn(move || {
                let reason = main();
                in_kernel(|sys| threads::exit_process(sys, reason, ExitStatus::Returned));
            })
            .expect("a simulated process starts");
    }

    /// Powers on `host` and starts an executable on it. `command` runs on an ordinary thread, while the world stands still.
    pub fn start_command(&self, host: Host, command: impl FnOnce() -> Command + Send + 'static) {
        threads::power_on(host);
        traced::start(host, command, None);
    }

    /// Like [`World::start_command`], for a command that reads [requests](World::send_request). Its standard output
    /// becomes [answers](Notice::Answer). Any simulated thread may start and kill such a command.
    pub fn start_client(&self, host: Host, command: Command) {
        self.start_command(host, move || Command { reads_requests: true, ..command });
    }

    /// Starts a further program on `host`, with the mounts and files of its first process. Returns its id, which
    /// [`Notice::VisitorEnded`] repeats, or `None` unless that first process is a command or isolated.
    pub fn start_visitor(
        &self,
        host: Host,
        command: impl FnOnce() -> Command + Send + 'static,
    ) -> Option<usize> {
        Some(traced::visit(traced_leader(host)?, command))
    }

    /// Kills a [visitor](World::start_visitor) that still runs.
    pub fn kill_visitor(&self, id: usize) {
        in_kernel(|sys| sys.signal_process(id, libc::SIGKILL)).expect("SIGKILL stops no process");
    }

    /// Writes to the standard input of the [client](World::start_client) on `host`. Returns false unless it all fits.
    pub fn send_request(&self, host: Host, text: &str) -> bool {
        in_kernel(|sys| {
            sys.running_on(host).is_some_and(|id| sys.send_request(id, text.as_bytes()))
        })
    }

    /// Returns whether the process on `host` runs, and has read all its requests.
    pub fn has_read_all_requests(&self, host: Host) -> bool {
        in_kernel(|sys| sys.running_on(host).is_some_and(|id| sys.has_read_all_requests(id)))
    }

    /// Like [`World::wait`], for a thread other than the harness. The condition is checked after its waker is woken.
    pub fn block_until(&self, deadline_ns: u64, mut is_done: impl FnMut(&Waker) -> bool) -> bool {
        let waker = in_kernel(|sys| sys.thread_waker());
        while !is_done(&waker) {
            if deadline_ns <= self.now_ns() {
                return false;
            }
            in_kernel(|sys| {
                panic::begin_call(sys, libc::SYS_futex);
                sys.wait(Wait::Time, Deadline::At(deadline_ns))
            });
        }
        true
    }

    /// Returns whether other hosts can connect to this TCP port of `host`.
    pub fn is_listening(&self, host: Host, port: u16) -> bool {
        backend::lock().is_listening(host, port)
    }

    /// Like [`World::start_command`], for a command that starts this very executable, and makes it call
    /// [`isolated::run`](crate::isolated::run). `serve` answers its requests. It runs inside the kernel, and must not wait.
    pub fn start_isolated(
        &self,
        host: Host,
        command: impl FnOnce() -> Command + Send + 'static,
        serve: impl FnMut(&[u8]) -> Vec<u8> + Send + 'static,
    ) {
        threads::power_on(host);
        traced::start(host, command, Some(Box::new(serve)));
    }

    /// Lets a member's thread wake that of another member through memory. Otherwise the log gets a warning, unless
    /// it only releases a lock.
    pub fn allow_shared_wakeups(&self) {
        wakeups::ARE_ALLOWED.store(true, Ordering::Relaxed);
    }

    /// Returns whether `host` has a process, even a paused one.
    pub fn is_running(&self, host: Host) -> bool {
        backend::lock().running_on(host).is_some()
    }

    /// Kills the process on `host`. Its page cache survives, and its sockets are closed.
    pub fn kill(&self, host: Host) {
        check_before_end(host);
        raw::forwarding(|| threads::end_process(&mut backend::lock(), host, Kernel::kill));
    }

    /// Sends SIGTERM to the process on `host`; see [`World::signal`].
    pub fn terminate(&self, host: Host) -> bool {
        self.signal(host, libc::SIGTERM)
    }

    /// Sends a signal to the process on `host`, and returns whether there is one. The process acts on it when it next
    /// runs. If shared statics could carry the signal to another node, the run ends with an escape.
    pub fn signal(&self, host: Host, signal: i32) -> bool {
        assert!((1..=64).contains(&signal), "{signal} is not the number of a signal");
        in_kernel(|sys| signal::send(sys, host, signal)).unwrap_or_else(|reason| {
            backend::end(Err(Escape { host: Some(host), ..Escape::new(reason) }))
        })
    }

    /// Returns how the latest process on `host` ended. Returns `None` while it runs, and after a kill or a power loss.
    pub fn exit_status(&self, host: Host) -> Option<ExitStatus> {
        threads::exit_status(host)
    }

    /// Lets a panic unwind if the system catches it. One that would end its thread still ends its process.
    pub fn unwind_panics(&self) {
        panic::state().unwinds = true;
    }

    /// Returns the number of panics that the system has caught after [`World::unwind_panics`].
    pub fn caught_panics(&self) -> u64 {
        panic::state().caught
    }

    /// Returns where each thread on `host` waits. This adds no event and takes no simulated time, but it allocates.
    pub fn stacks(&self, host: Host) -> Vec<ThreadStack> {
        in_kernel(|sys| inspect::stacks(sys, host))
    }

    /// Describes the traced processes of `host`, its sockets and its unsynced files. The run should end afterwards.
    pub fn describe(&self, host: Host) -> NodeStill {
        let leader = traced_leader(host);
        let unsynced = host.member().map(|member| self.disk.with(member, Volume::list_unsynced));
        let sockets = backend::lock().list_sockets(host);
        NodeStill {
            name: host.to_string(),
            sockets,
            processes: leader.map(traced::describe).unwrap_or_default(),
            unsynced: unsynced.unwrap_or_default(),
            ..NodeStill::default()
        }
    }

    /// Writes a core file of a traced process, and returns the lines that tell how to open it.
    pub fn write_core(&self, target: Target, path: PathBuf) -> Result<Vec<String>, String> {
        let leader = traced_leader(target.host()).ok_or_else(|| target.absence())?;
        traced::write_core(leader, target, path)
    }

    /// Selects the file system of all disks. It affects only power losses, so runs are equal up to the first one.
    pub fn set_file_system(&self, profile: Profile) {
        *backend::locked(&PROFILE) = profile;
    }

    /// Cuts the power of `member`. It stops responding, and `policy` decides which unsynced data survives.
    /// [`DiskHandle::last_loss`] then describes the rest.
    pub fn power_loss(&self, id: FaultId, member: Member, policy: PowerLoss) -> PowerLossEffect {
        check_before_end(Host::Member(member));
        self.net.power_off(Host::Member(member));
        let profile = *backend::locked(&PROFILE);
        let effect = self.disk.with(member, |volume, now_ns| {
            volume.set_profile(profile);
            volume.independent_power_loss(now_ns, id, policy)
        });
        raw::forwarding(|| {
            threads::end_process(&mut backend::lock(), Host::Member(member), Kernel::end_process);
        });
        effect
    }

    /// Stops or resumes the threads of the process on `host`.
    pub fn set_paused(&self, host: Host, is_paused: bool) {
        backend::lock().set_paused(host, is_paused);
    }
}

/// Makes the calling thread the harness.
fn enter(stall_timeout: Duration) -> Result<(), Escape> {
    // A switch between threads is several times cheaper on one core.
    #[cfg(target_arch = "x86_64")]
    mettle_exec::claim_core();
    traced::spawn_tracer()
        .map_err(|error| Escape::new(format!("cannot start a thread: {error}")))?;
    // Give up before the supervisor does, which would blame a simulated thread.
    ordinary_threads::await_sleep(stall_timeout / 2)?;
    raw::enter(backend::HANDLERS)
        .map_err(|error| Escape::new(format!("cannot install a seccomp filter: {error}")))
}

/// Returns the first process of `host`, if it runs and is traced.
fn traced_leader(host: Host) -> Option<usize> {
    backend::lock().running_on(host).filter(|id| traced::contains(*id))
}

fn check_before_end(host: Host) {
    let checked = backend::check_before_end(Some(host));
    if checked.is_err() {
        backend::end(checked);
    }
}

fn in_kernel<T>(work: impl FnOnce(&mut Sys) -> T) -> T {
    let me = raw::simulated().expect("only a simulated thread calls the world");
    raw::forwarding(|| work(&mut backend::enter(me)))
}

/// Decides which real files the traced processes see. Only the first call counts, and it must precede the run.
pub fn set_file_policy(policy: &'static dyn mettle_kernel::FilePolicy) {
    backend::FILE_POLICY.get_or_init(|| policy);
}

/// Describes what the traced processes have used, if there were any. Call it only after the run.
pub fn executables() -> std::io::Result<Option<Executables>> {
    traced::executables()
}

/// Returns the output of a run that has ended with an escape.
pub fn take_log() -> Vec<LogLine> {
    output::take_log()
}

/// Returns the host of the calling thread, or of the request that it serves. Returns `None` outside a world, and in its
/// harness and its observer.
pub fn current_host() -> Option<Host> {
    matches!(raw::simulated(), Some(1..))
        .then(|| in_kernel(|sys| sys.host()))
        .or_else(traced::requester)
}

/// Lets the harness's tasks run now if [`World::notify`] was called, so that a fault can start at this very place.
/// Otherwise, and on a thread without a host, it does nothing.
pub fn scheduling_point() {
    if let Some(1..) = raw::simulated() {
        in_kernel(scheduler::scheduling_point);
    }
}
