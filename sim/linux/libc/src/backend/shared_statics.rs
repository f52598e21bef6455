//! Signal handling that lives in statics, which all simulated processes share.
//!
//! tokio and signal-hook install their handler once in a program, and keep its listeners and its socket pair in statics.
//! So a later process inherits that handler, and gets its own copy of the pair. Where a signal could reach another
//! process, or may have been lost, the run ends with an escape.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{LazyLock, Mutex, MutexGuard};

use mettle_kernel::descriptor::{CREATION_FLAGS, FIRST};
use mettle_kernel::process::ProcessId;
use mettle_kernel::signal::{Action, name};
use mettle_kernel::{Kernel, Outcome, Sys};
use mettle_world::host::Host;

use super::{escape_if_any, locked, now_ns, traced};
use crate::outcome::Escape;
use crate::raw::{self, Changes};

/// After this time (ns), a process that an inherited handler has not stopped may have missed the signal.
const EXIT_NS: u64 = 1_000_000_000;

#[derive(Default)]
struct SharedStatics {
    /// The first handler of each signal, or `None` once a second process has installed its own.
    handlers: BTreeMap<i32, Option<Installed>>,
    /// The processes that have inherited a handler.
    heirs: BTreeSet<ProcessId>,
    /// When each process first got a signal from the harness that asks it to stop (ns).
    stopping: BTreeMap<ProcessId, u64>,
    /// What the handler of such a signal last left in statics.
    left: Option<(i32, Changes)>,
}

#[derive(Clone, Copy)]
struct Installed {
    action: Action,
    /// `None` for the test, before the run.
    by: Option<ProcessId>,
    /// The age of that process at the time (ns).
    age_ns: u64,
}

fn shared() -> MutexGuard<'static, SharedStatics> {
    static SHARED: LazyLock<Mutex<SharedStatics>> = LazyLock::new(Mutex::default);
    locked(&SHARED)
}

/// Notes the action that the caller has just set.
pub(super) fn note_action(sys: &Sys, signal: i32) {
    let (process, action, mut shared) =
        (sys.process_id(), sys.process().signals.actions[&signal], shared());
    if action.has_handler() {
        let age_ns = now_ns() - sys.process().started_ns;
        let installed = Installed { action, by: Some(process), age_ns };
        let first = shared.handlers.entry(signal).or_insert(Some(installed));
        *first = first.filter(|first| first.by == installed.by).and(Some(installed));
    }
}

/// Gives a process the handler that a static has kept it from installing. Fails if other nodes share that handler.
pub(super) fn resolve_shared_handler(
    kernel: &mut Kernel,
    process: ProcessId,
    signal: i32,
) -> Result<(), String> {
    let real = || {
        let (handler, flags) = raw::real_handler(signal)?;
        let mut action = Action::DEFAULT;
        (action.handler, action.flags) = (handler, flags);
        Some(Installed { action, by: None, age_ns: 0 })
    };
    let Some(first) = shared().handlers.get(&signal).copied().unwrap_or_else(real) else {
        return Ok(());
    };
    let own = kernel.processes[process].signals.actions.get(&signal).copied();
    let is_shared = match own {
        // A handler that dispatches to a list of listeners needs SA_SIGINFO.
        Some(own) => own.has_handler() && own.flags & libc::SA_SIGINFO != 0,
        None => now_ns() - kernel.processes[process].started_ns > first.age_ns,
    };
    if !is_shared {
        return Ok(());
    }
    if let Some(other) = other_nodes(kernel, process).next() {
        return Err(format!(
            "{} could also reach {}: its handler was installed once for all nodes, as tokio and signal-hook do, and \
             nodes share statics",
            name(signal),
            kernel.processes[other].socket_owner.host
        ));
    }
    if own.is_none() {
        kernel.processes[process].signals.actions.insert(signal, first.action);
        shared().heirs.insert(process);
    }
    Ok(())
}

fn other_nodes(kernel: &Kernel, process: ProcessId) -> impl Iterator<Item = ProcessId> {
    let nodes = kernel
        .processes
        .iter()
        .enumerate()
        .filter(|(_, it)| it.is_running && it.socket_owner.host.member().is_some());
    nodes.map(|(id, _)| id).filter(move |id| *id != process && !traced::contains(*id))
}

pub(super) fn expect_exit(process: ProcessId, signal: i32) {
    if matches!(signal, libc::SIGTERM | libc::SIGINT) {
        shared().stopping.entry(process).or_insert(now_ns());
    }
}

/// Fails if an inherited handler has not stopped the process on `host`, or on any host. It may have run before the
/// process had a listener, when Linux would have ended the process.
pub(super) fn check_lost_signals(kernel: &Kernel, host: Option<Host>) -> Result<(), Escape> {
    let shared = shared();
    let overdue =
        |id: &&ProcessId| shared.stopping.get(id).is_some_and(|at_ns| at_ns + EXIT_NS <= now_ns());

    let reason = "the process has not stopped, and may have missed its signal: an earlier process installed the \
                  handler, and they share statics";
    escape_if_any(kernel, shared.heirs.iter().filter(overdue).copied(), host, reason)
}

/// Fails if a handler has changed a static that another node with the same handler would read.
pub(super) fn check_changed_statics(
    sys: &mut Sys,
    signal: i32,
    action: Action,
    changes: Changes,
) -> Result<(), String> {
    if !changes.remain() {
        return Ok(());
    }
    let others = other_nodes(sys, sys.process_id()).map(|id| &sys.processes[id]);
    let reached = others.filter(|it| {
        it.signals.actions.get(&signal).is_none_or(|own| own.handler == action.handler)
    });
    if let Some(other) = reached.map(|it| it.socket_owner.host).min() {
        return Err(format!(
            "{} also reaches {other}: its handler changes a static, and nodes share statics",
            name(signal)
        ));
    }
    if shared().stopping.contains_key(&sys.process_id()) {
        shared().left = Some((signal, changes));
    }
    Ok(())
}

/// Fails if the process may be exiting because of the signal of an earlier one.
pub(super) fn check_stale_signal(sys: &Sys) -> Result<(), String> {
    let shared = shared();
    if let Some((signal, changes)) = &shared.left
        && sys.host().member().is_some()
        && !shared.stopping.contains_key(&sys.process_id())
        && changes.remain()
    {
        let signal = name(*signal);
        return Err(format!(
            "the process exits while a static still records the {signal} of an earlier one: reset it in the start function"
        ));
    }
    Ok(())
}

/// Returns whether a write only wakes the listener of an ended process, which an inherited handler still knows.
pub(super) fn wakes_ended_listener(sys: &Sys, fd: i32, len: usize) -> bool {
    len == size_of::<u64>()
        && shared().heirs.contains(&sys.process_id())
        && (FIRST..sys.process().first_descriptor).contains(&fd)
        && !sys.is_open(fd)
        && sys.object(fd).is_err()
}

/// Gives the process its own pair in place of `fd` and `fd + 1`, if those are a non-blocking socket pair of another
/// process or of the test. Each tokio runtime duplicates the first end of such a pair.
pub(super) fn unshare_pair(sys: &mut Sys, fd: i32) -> Outcome<()> {
    let ends = [fd, fd.saturating_add(1)];
    let is_foreign = if sys.process().aliases.contains_key(&fd) {
        false
    } else if (3..FIRST).contains(&fd) {
        ends.into_iter().all(raw::is_nonblocking_pair)
    } else {
        sys.is_foreign_pair(ends)
    };
    if is_foreign {
        let own = sys.add_pair(libc::SOCK_STREAM | CREATION_FLAGS)?;
        sys.process_mut().aliases.extend(ends.into_iter().zip(own));
    }
    Ok(())
}
