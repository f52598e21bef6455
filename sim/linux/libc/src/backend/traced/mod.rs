//! The processes that `mettle-exec` traces. They share the kernel and the time with the simulated threads.
//!
//! They belong to the *tracer*, an ordinary thread that works only while a simulated one waits for it. A simulated
//! thread would pass its filter on to each process, and pay for a signal at each use of ptrace.

mod agenda;
mod messages;
mod process;
mod snapshot;

use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use mettle_debugger::Target;
use mettle_exec::Machines;
pub use mettle_exec::functions_at;
use mettle_kernel::process::ProcessId;
use mettle_world::host::Host;

use super::{FILE_POLICY, KERNEL, end, lock, locked, panic, scheduler};
use crate::command::{Command, Executables, Server};
use crate::outcome::Escape;
use crate::raw::{self, Baton};
use crate::stack::ThreadStack;
pub(crate) use agenda::{contains, due_ns};
pub(crate) use messages::requester;
use process::Process;
pub use snapshot::{Side, Snapshot, Unfinished, take_snapshot};

type Processes = BTreeMap<ProcessId, Process>;
type Job = Box<dyn FnOnce(&mut Processes) -> Result<(), Escape> + Send>;

static MACHINES: OnceLock<Machines> = OnceLock::new();
static JOB: Mutex<Option<Job>> = Mutex::new(None);
static TRACER: Baton = Baton::new();
static CALLER: Baton = Baton::new();
/// The simulated thread that waits for the tracer.
static CALLING_THREAD: AtomicUsize = AtomicUsize::new(0);
static IS_RUNNING: AtomicBool = AtomicBool::new(false);

/// The caller must not have the filter yet.
pub(crate) fn spawn_tracer() -> io::Result<()> {
    let builder = std::thread::Builder::new().stack_size(raw::MAIN_STACK_BYTES);
    let tracer = builder.spawn(|| {
        let mut processes = Processes::new();
        let escape = loop {
            CALLER.pass();
            TRACER.wait();
            let job = locked(&JOB).take().expect("the caller has left a job");
            match catch_unwind(AssertUnwindSafe(|| job(&mut processes))) {
                Ok(Ok(())) => {}
                Ok(Err(escape)) => break escape,
                Err(payload) => {
                    let message = raw::panic_text(&*payload).unwrap_or(panic::NO_MESSAGE);
                    end(Err(Escape::new(format!("the test or the simulator panicked: {message}"))));
                }
            }
        };
        processes.clear();
        end(Err(escape))
    })?;
    // Dropping the handle would detach a thread that never takes libc's exit path.
    std::mem::forget(tracer);
    CALLER.wait();
    Ok(())
}

/// Waits while the tracer does a job. The kernel must be unlocked. An error ends the run.
fn on_tracer(job: impl FnOnce(&mut Processes) -> Result<(), Escape> + Send + 'static) {
    *locked(&JOB) = Some(Box::new(job));
    CALLING_THREAD.store(raw::thread_id().unwrap_or_default(), Ordering::Relaxed);
    TRACER.pass();
    CALLER.wait();
}

/// Starts a process on a host that has just been powered on.
pub(crate) fn start(
    host: Host,
    command: impl FnOnce() -> Command + Send + 'static,
    server: Option<Server>,
) {
    on_tracer(move |processes| {
        let machines = MACHINES.get_or_init(|| {
            Machines::on(KERNEL.get().expect("a world exists").clone(), FILE_POLICY.get().copied())
        });
        let process = Process::start(machines, host, command(), server)
            .map_err(|error| Escape { host: Some(host), ..Escape::new(error.to_string()) })?;
        processes.insert(process.id, process);
        Ok(())
    });
}

/// Starts another program on the host of a traced process, and returns its id.
pub(crate) fn visit(
    leader: ProcessId,
    command: impl FnOnce() -> Command + Send + 'static,
) -> ProcessId {
    let host = lock().processes[leader].socket_owner.host;
    let started = Arc::new(OnceLock::new());
    let shared = started.clone();
    on_tracer(move |processes| {
        let id = processes.get_mut(&leader).expect("the process is traced").visit(command());
        let id =
            id.map_err(|error| Escape { host: Some(host), ..Escape::new(error.to_string()) })?;
        shared.get_or_init(|| id);
        Ok(())
    });
    *started.get().expect("an error ends the run")
}

/// Runs the processes and advances the time, until a simulated thread has work.
pub(crate) fn run() {
    IS_RUNNING.store(true, Ordering::Relaxed);
    on_tracer(|processes| {
        while let Some(id) = next() {
            if !processes.get_mut(&id).expect("the agenda has only live processes").step()? {
                processes.remove(&id);
            }
        }
        Ok(())
    });
    IS_RUNNING.store(false, Ordering::Relaxed);
}

fn next() -> Option<ProcessId> {
    let mut kernel = lock();
    kernel.settle();
    let (due_ns, id) = agenda::first(&kernel)?;
    scheduler::skip_to(&mut kernel, due_ns).then_some(id)
}

/// Returns whether a traced process has the turn. It has its own limit for a computation.
pub(crate) fn is_running() -> bool {
    IS_RUNNING.load(Ordering::Relaxed)
}

pub(crate) fn stacks(id: ProcessId) -> Vec<ThreadStack> {
    let stacks = Arc::new(Mutex::new(Vec::new()));
    let shared = stacks.clone();
    on_tracer(move |processes| {
        *locked(&shared) = processes[&id].stacks();
        Ok(())
    });
    std::mem::take(&mut locked(&stacks))
}

/// Lets `look` see a traced process, on the tracer's thread.
fn look_at<T: Send + 'static>(
    id: ProcessId,
    look: impl FnOnce(&mettle_exec::Process) -> T + Send + 'static,
) -> T {
    let result = Arc::new(Mutex::new(None));
    let shared = result.clone();
    on_tracer(move |processes| {
        *locked(&shared) = Some(look(&processes[&id].future));
        Ok(())
    });
    locked(&result).take().expect("the tracer has done the job")
}

pub(crate) fn describe(id: ProcessId) -> Vec<String> {
    look_at(id, mettle_debugger::describe_processes)
}

pub(crate) fn write_core(
    id: ProcessId,
    target: Target,
    path: PathBuf,
) -> Result<Vec<String>, String> {
    look_at(id, move |host| mettle_debugger::write_core(host, &target, &path))
}

/// Reaps the real processes, which a container without `init` would not do.
pub(crate) fn end_all() {
    on_tracer(|processes| {
        processes.clear();
        Ok(())
    });
}

pub(crate) fn executables() -> io::Result<Option<Executables>> {
    let Some(machines) = MACHINES.get() else { return Ok(None) };
    let fixes_cpu = mettle_exec::check_support()?.fixes_cpu || !mettle_exec::has_generated_code();
    let mut used = Executables { fixes_cpu, ..Executables::default() };
    for file in machines.files()? {
        used.listings.extend(file.names.map(|names| (file.path.clone(), names)));
        used.valid_bytecode.extend(file.is_valid_bytecode.then(|| file.path.clone()));
        used.hashes.insert(file.path, file.hash);
    }
    Ok(Some(used))
}

/// Returns the CPU time of this process and its traced ones, and the largest peak of memory among those (KiB).
pub fn usage() -> (std::time::Duration, u64) {
    let mettle_exec::Usage { cpu, peak_kib } = mettle_exec::usage();
    (cpu, peak_kib)
}
