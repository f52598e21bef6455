//! Follows the traced processes of a run: attaches gdb at its time, and keeps a copy of each node's latest crash.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};

use mettle_checker::display::time;
use mettle_exec::{Ending, ExitStatus, Process, ProcessView, Watcher};
use mettle_ptrace::{Debugger, Snapshot, ThreadId, Trap, Traps};
use mettle_world::host::Host;

use super::core_file::Core;
use super::gdb::Session;
use super::object_file::ObjectFiles;
use super::stacks::{self, Symbols};
use super::unwind::Place;
use super::{list_targets, select, shell_word};
use crate::{Output, Request, Target};

/// The signals by which a process crashes.
const CRASHES: [i32; 5] = [libc::SIGABRT, libc::SIGBUS, libc::SIGFPE, libc::SIGILL, libc::SIGSEGV];
/// The name of the core file in a report.
const CORE_FILE: &str = "core";

static GDB: Mutex<Gdb> = Mutex::new(Gdb::Unwanted);
static KEEPS_CRASHES: AtomicBool = AtomicBool::new(false);
static LATEST_CRASHES: Mutex<BTreeMap<Host, io::Result<Crash>>> = Mutex::new(BTreeMap::new());

enum Gdb {
    Unwanted,
    Awaited(Awaited),
    /// To a process, by its id in the kernel.
    Attached(Host, usize, Box<Session>),
    Over(Result<(), String>),
}

struct Awaited {
    at_ns: u64,
    target: Target,
    socket: PathBuf,
    is_relayed: bool,
    announce: fn(&str),
    /// The processes that the node had, when none was the target.
    others: Option<String>,
}

struct Crash {
    core: Core,
    /// The name of the process, and the stack of the thread that a signal has killed.
    stack: Option<(String, Vec<Place>)>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Makes the run wait for gdb, once the target exists at or after `at_ns`. `announce` tells the user how to connect.
pub fn serve_gdb(at_ns: u64, Request { target, output }: Request, announce: fn(&str)) {
    if let Output::Gdb { socket, is_relayed } = output {
        *lock(&GDB) =
            Gdb::Awaited(Awaited { at_ns, target, socket, is_relayed, announce, others: None });
        mettle_exec::watch(&Follower);
    }
}

/// Ends the session after the run. Fails if gdb was wanted, but never attached.
pub fn gdb_result() -> Result<(), String> {
    match std::mem::replace(&mut *lock(&GDB), Gdb::Unwanted) {
        Gdb::Unwanted => Ok(()),
        Gdb::Awaited(Awaited { at_ns, target, others: Some(others), .. }) => Err(format!(
            "there is no process {target} from {} on; at that time there are {others}",
            time(at_ns)
        )),
        Gdb::Awaited(Awaited { at_ns, target, .. }) => {
            Err(format!("{} runs no traced program from {} on", target.host(), time(at_ns)))
        }
        Gdb::Attached(_, _, mut session) => {
            session.report_end(Ending::Killed);
            Ok(())
        }
        Gdb::Over(result) => result,
    }
}

/// Keeps the latest crash of each node, for [`report_crash`]. Until one happens, that allocates nothing.
pub fn keep_crashes() {
    KEEPS_CRASHES.store(true, Relaxed);
    mettle_exec::watch(&Follower);
}

/// Replaces the core file of a report with that of a node's latest crash, if it had one. Returns the lines that describe
/// the crash.
pub fn report_crash(host: Option<Host>, report: &Path) -> Vec<String> {
    let _ = std::fs::remove_file(report.join(CORE_FILE));
    let Some((host, crash)) = host.and_then(|host| lock(&LATEST_CRASHES).remove_entry(&host))
    else {
        return Vec::new();
    };
    let lines = crash.and_then(|crash| write_crash(host, crash, report));
    lines.unwrap_or_else(|error| vec![format!("cannot write the core file of {host}: {error}")])
}

fn write_crash(host: Host, Crash { core, stack }: Crash, report: &Path) -> io::Result<Vec<String>> {
    let mut lines = Vec::new();
    if let Some((name, stack)) = stack {
        lines.push(format!("the stack of {name} on {host}:"));
        lines.extend(Symbols::new(stack.iter(), &mut ObjectFiles::default()).lines(&stack, "    "));
    }
    std::fs::create_dir_all(report)?;
    lines.extend(core.save(&report.join(CORE_FILE))?);
    Ok(lines)
}

fn view_of(host: &Process, process: usize) -> Option<ProcessView> {
    host.views().into_iter().find(|view| view.id == process)
}

fn capture_crash(host: &Process, view: &ProcessView, signal: i32) -> io::Result<Crash> {
    let snapshot = host.snapshot(view.id)?;
    let mut threads = view.threads.clone();
    threads.retain(|thread| thread.is_latest && signal != 0);
    let stack = stacks::walk(&snapshot, &threads, &mut ObjectFiles::default())?.pop();
    Ok(Crash {
        core: Core::capture(view, &snapshot, signal)?,
        stack: stack.map(|stack| (view.name.clone(), stack)),
    })
}

fn keep_crash(host: &Process, process: usize, status: ExitStatus) {
    let signal = match status {
        ExitStatus::Signal(signal) if CRASHES.contains(&signal) => signal,
        // The runtimes of Go, Java and Python report a crash themselves, and exit.
        ExitStatus::Code(1..) => 0,
        _ => return,
    };
    let Some(view) = view_of(host, process).filter(|view| view.is_first || signal != 0) else {
        return;
    };
    let mut crashes = lock(&LATEST_CRASHES);
    // A shell exits with the status of its crashed child, whose core is the one that matters.
    let follows_crash =
        matches!(status, ExitStatus::Code(129..)) && crashes.contains_key(&host.host());
    if !follows_crash {
        crashes.insert(host.host(), capture_crash(host, &view, signal));
    }
}

impl Awaited {
    /// Waits for gdb and lets it look, if this is the time and the target exists.
    fn attach(&mut self, host: &Process) -> io::Result<Option<Gdb>> {
        if host.host() != self.target.host() || host.now_ns() < self.at_ns {
            return Ok(None);
        }
        let Some(view) = select(host, &self.target) else {
            self.others.get_or_insert_with(|| list_targets(host));
            return Ok(None);
        };
        let snapshot = host.snapshot(view.id)?;
        let listener = std::os::unix::net::UnixListener::bind(&self.socket)?;
        let now_ns = host.now_ns();
        let name = format!("{}:{} ({})", host.host(), view.pid, view.name);
        (self.announce)(&format!("{name} is stopped at {}", time(now_ns)));
        if host.views().len() > 1 {
            (self.announce)(&format!("the processes of its node are {}", list_targets(host)));
        }
        if !self.is_relayed {
            let connect = shell_word(&format!("target remote {}", self.socket.display()));
            (self.announce)(&format!("attach with: gdb -ex {connect}"));
        }
        let (stream, _) = listener.accept()?;
        std::fs::remove_file(&self.socket)?;
        let process = view.id;
        let (session, traps) = Session::begin(stream, view, snapshot, now_ns, self.announce)?;
        host.attach(process, Box::new(Follower), traps)?;
        Ok(Some(Gdb::Attached(host.host(), process, Box::new(session))))
    }
}

struct Follower;

impl Watcher for Follower {
    fn before_run(&self, host: &Process) {
        let gdb = &mut *lock(&GDB);
        match gdb {
            Gdb::Awaited(awaited) => match awaited.attach(host) {
                Ok(None) => {}
                Ok(Some(attached)) => *gdb = attached,
                Err(error) => *gdb = Gdb::Over(Err(format!("cannot serve gdb: {error}"))),
            },
            Gdb::Attached(own, process, session) if *own == host.host() => {
                if let Some(view) = view_of(host, *process) {
                    session.update(view, host.now_ns());
                }
            }
            _ => {}
        }
    }

    fn before_end(&self, host: &Process, process: usize, ending: Ending) {
        if let (true, Ending::Exit(status)) = (KEEPS_CRASHES.load(Relaxed), ending) {
            keep_crash(host, process, status);
        }
        let gdb = &mut *lock(&GDB);
        if let Gdb::Attached(_, own, session) = gdb
            && *own == process
        {
            if let Ending::Exit(ExitStatus::Signal(signal)) = ending
                && CRASHES.contains(&signal)
                && let Ok(snapshot) = host.snapshot(process)
            {
                session.report_crash(snapshot, signal);
            }
            session.report_end(ending);
            *gdb = Gdb::Over(Ok(()));
        }
    }
}

impl Debugger for Follower {
    fn is_interrupted(&mut self) -> bool {
        match &mut *lock(&GDB) {
            Gdb::Attached(_, _, session) => session.has_input(),
            _ => false,
        }
    }

    fn stop(&mut self, snapshot: Snapshot, thread: ThreadId, trap: Trap) -> Traps {
        match &mut *lock(&GDB) {
            Gdb::Attached(_, _, session) => session.report_trap(snapshot, thread, trap),
            _ => Traps::default(),
        }
    }
}
