//! The start and the end of real threads, and of the processes that they belong to.

use std::collections::BTreeMap;
use std::sync::Mutex;

use mettle_kernel::process::{ProcessId, ThreadId};
use mettle_kernel::scheduler::{Deadline, Wait};
use mettle_kernel::{ExitStatus, Kernel, Sys};
use mettle_world::host::{self, ClientNumber, Host};

use super::{
    HARNESS, busy, end_with_escape, lock, locked, output, panic, scheduler, shared_statics, signal,
    wakeups,
};
use crate::outcome::Exit;
use crate::raw::{self, Baton, Start};

/// The part of glibc's thread descriptor that contains the thread's id, in bytes.
const DESCRIPTOR_BYTES: usize = 1024;

struct RealThread {
    baton: &'static Baton,
    handle: libc::pthread_t,
    has_started: bool,
}

static THREADS: Mutex<BTreeMap<ThreadId, RealThread>> = Mutex::new(BTreeMap::new());
/// The process that the harness's next thread belongs to.
static STARTING: Mutex<Option<ProcessId>> = Mutex::new(None);
/// The real id of an ended thread that the real kernel may not have removed yet.
static ENDING: Mutex<Option<usize>> = Mutex::new(None);
/// How each host's latest process ended.
static STATUSES: Mutex<BTreeMap<Host, ExitStatus>> = Mutex::new(BTreeMap::new());

pub(crate) fn exit_status(host: Host) -> Option<ExitStatus> {
    locked(&STATUSES).get(&host).copied()
}

pub(super) fn baton(id: ThreadId) -> &'static Baton {
    locked(&THREADS)[&id].baton
}

#[cfg(target_arch = "x86_64")]
pub(super) fn batons_except(id: ThreadId) -> Vec<&'static Baton> {
    locked(&THREADS)
        .iter()
        .filter(|(other, _)| **other != id)
        .map(|(_, thread)| thread.baton)
        .collect()
}

pub(super) fn has_started(id: ThreadId) -> bool {
    locked(&THREADS).get(&id).is_some_and(|thread| thread.has_started)
}

pub(super) fn with_handle(handle: libc::pthread_t) -> Option<ThreadId> {
    locked(&THREADS).iter().find(|(_, thread)| thread.handle == handle).map(|(id, _)| *id)
}

pub(super) fn add_harness(kernel: &mut Kernel) {
    let host = Host::Client(ClientNumber::OPERATOR);
    let process = kernel.add_process(host::Process { host, incarnation: 0 }, 0);
    assert_eq!(kernel.add_thread(process), HARNESS);
    let baton = Box::leak(Box::new(Baton::new()));
    locked(&THREADS).insert(HARNESS, RealThread { baton, handle: 0, has_started: false });
}

/// Returns the next process's identity on the network, and its incarnation on the disk.
pub(crate) fn power_on(host: Host) -> (host::Process, u64) {
    let kernel = lock();
    assert!(kernel.running_on(host).is_none(), "{host} already runs a process");
    locked(&STATUSES).remove(&host);
    let disk_incarnation = host.member().map_or(0, |member| kernel.disk.boot(member));
    (kernel.net.boot(host), disk_incarnation)
}

/// Powers on `host` and creates a process on it. The harness's next thread becomes its main thread.
pub(crate) fn boot(host: Host) {
    let (owner, disk_incarnation) = power_on(host);
    *locked(&STARTING) = Some(lock().add_process(owner, disk_incarnation));
}

/// Ends the process on `host` with `end`, and then its real threads.
pub(crate) fn end_process(kernel: &mut Kernel, host: Host, end: fn(&mut Kernel, Host)) {
    end(kernel, host);
    for (id, thread) in locked(&THREADS).extract_if(.., |id, _| !kernel.threads.contains_key(id)) {
        panic::forget(id);
        wakeups::forget(id);
        thread.baton.kill();
    }
}

pub(super) fn create(sys: &mut Sys, start: &mut Start<'_>) -> Result<(), i32> {
    let process = locked(&STARTING).take().unwrap_or(sys.process_id());
    let id = sys.clone_thread(process).ok_or(libc::EAGAIN)?;
    let baton = Box::leak(Box::new(Baton::new()));
    let (handle, real_id) = start(id, baton).inspect_err(|_| _ = sys.threads.remove(&id))?;
    sys.threads.entry(id).and_modify(|thread| thread.real_id = real_id);
    locked(&THREADS).insert(id, RealThread { baton, handle, has_started: false });
    Ok(())
}

pub(super) fn start(sys: &mut Sys) {
    raw::set_running();
    locked(&THREADS).entry(sys.me).and_modify(|thread| thread.has_started = true);
    resume(sys);
}

/// Prepares a thread that was chosen to run.
pub(super) fn resume(sys: &mut Sys) {
    busy::runs(sys, sys.me);
    // Until a thread is really gone, libc may or may not reuse its stack, and addresses would differ between runs.
    if let Some(ended) = locked(&ENDING).take() {
        while raw::is_alive(ended) {}
    }
    if let Some(signal) = sys.process().signals.fatal {
        signal::die_of(sys, signal);
    }
}

pub(super) fn join(sys: &mut Sys, handle: libc::pthread_t) {
    // libc rejects a thread that joins itself.
    while let Some(id) = with_handle(handle).filter(|id| *id != sys.me) {
        panic::begin_call(sys, libc::SYS_futex);
        if sys.wait_or_interrupt(Wait::Join(id), Deadline::Never).is_err() {
            signal::deliver(sys);
        }
    }
}

/// Ends the calling thread. libc has already run its destructors.
pub(super) fn exit_thread(sys: &mut Sys, code: i32) -> ! {
    panic::finish_panic(sys);
    if sys.is_last_thread() {
        exit(sys, code);
    }
    let handle = locked(&THREADS).remove(&sys.me).expect("a running thread has not ended").handle;
    sys.end_thread();
    // `pthread_timedjoin_np` waits for the real kernel to clear the id.
    for id in locked(&THREADS).keys() {
        if let Some(thread) = sys.threads.get_mut(id)
            && let Wait::Futex(at, _) = thread.wait
            && at.wrapping_sub(handle as usize) < DESCRIPTOR_BYTES
        {
            thread.wait = Wait::Nothing;
        }
    }
    leave(sys)
}

pub(super) fn exit(sys: &mut Sys, code: i32) -> ! {
    let code = code & 0xff;
    exit_process(sys, format!("exited with code {code}"), ExitStatus::Code(code))
}

/// Ends the calling thread's process at its own request.
pub(crate) fn exit_process(sys: &mut Sys, reason: String, status: ExitStatus) -> ! {
    panic::finish_panic(sys);
    if let Err(reason) = shared_statics::check_stale_signal(sys) {
        end_with_escape(sys, reason);
    }
    remove_process(sys, Exit::Ended(reason), status)
}

/// Ends the calling thread's process, and reports that to the observer.
pub(super) fn remove_process(sys: &mut Sys, exit: Exit, status: ExitStatus) -> ! {
    if sys.me == HARNESS {
        end_with_escape(sys, "the harness exited or aborted".to_owned());
    }
    let host = sys.host();
    sys.record_exit(host);
    report_exit(host, exit, status);
    end_process(sys, host, Kernel::exit);
    leave(sys)
}

pub(super) fn report_exit(host: Host, exit: Exit, status: ExitStatus) {
    locked(&STATUSES).insert(host, status);
    output::report(host, Err(exit));
    scheduler::wake_harness();
}

fn leave(sys: &mut Sys) -> ! {
    *locked(&ENDING) = Some(raw::real_thread_id());
    let next = scheduler::choose(sys);
    sys.record_switch(next, &[]);
    let baton = baton(next);
    sys.unlocked(|| {
        baton.pass();
        raw::die()
    })
}
