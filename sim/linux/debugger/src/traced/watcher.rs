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
use super::gdb::{self, Session};
use super::object_file::ObjectFiles;
use super::stacks::{self, Symbols};
use super::travel::{Position, Progress, Subject, TURN, Travel};
use super::unwind::Place;
use super::{list_targets, select, shell_word};
use crate::socket::TRAVEL_NOTE;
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
    /// A replay that looks for the position that gdb goes back to.
    Travelling(Box<Traveller>),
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
    /// The turn after each process's latest `exec`.
    first_turns: BTreeMap<usize, u64>,
}

struct Traveller {
    travel: Travel,
    awaited: Awaited,
    /// The process as it was at the start of the turn, with the time (ns), and its traps.
    seen: Option<(ProcessView, u64)>,
    traps: Option<Traps>,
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
        let travel = Travel::take(&socket.with_file_name(TRAVEL_NOTE));
        let awaited = Awaited {
            at_ns,
            target,
            socket,
            is_relayed,
            announce,
            others: None,
            first_turns: BTreeMap::new(),
        };
        *lock(&GDB) = match travel {
            Some(travel) => {
                Gdb::Travelling(Box::new(Traveller { travel, awaited, seen: None, traps: None }))
            }
            None => Gdb::Awaited(awaited),
        };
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
        Gdb::Travelling(mut traveller) => Err(traveller.end()),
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
    fn place(&self, subject: Subject) -> gdb::Place {
        gdb::Place { subject, socket: self.socket.clone(), announce: self.announce }
    }

    /// Waits for gdb and lets it look, if this is the time and the target exists.
    fn attach(&mut self, host: &Process) -> gdb::Result<Option<Gdb>> {
        if host.host() != self.target.host() || host.now_ns() < self.at_ns {
            return Ok(None);
        }
        let Some(view) = select(host, &self.target) else {
            self.others.get_or_insert_with(|| list_targets(host));
            return Ok(None);
        };
        let snapshot = host.snapshot(view.id)?;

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
        let process = view.id;
        let first_turn = self.first_turns.get(&process).copied().unwrap_or(0);
        let (session, traps) =
            Session::begin(self.place(Subject { process, first_turn }), view, snapshot, now_ns)?;
        host.attach(process, Box::new(Follower), traps)?;
        Ok(Some(Gdb::Attached(host.host(), process, Box::new(session))))
    }
}

impl Traveller {
    /// Sets the traps for a turn, or lets gdb look at the start of the process.
    fn before_run(&mut self, host: &Process) -> gdb::Result<Option<Gdb>> {
        let Subject { process, first_turn } = self.travel.subject;
        if host.host() != self.awaited.target.host() || TURN.load(Relaxed) < first_turn {
            return Ok(None);
        }
        let Some(view) = view_of(host, process) else { return Ok(None) };
        let (progress, traps) = (self.travel.begin_turn(), self.travel.traps(&view));
        self.seen = Some((view, host.now_ns()));
        match progress {
            Progress::Rewind => self.rewind(),
            Progress::Arrived(_) => {
                let mut session = self.resume(host.snapshot(process)?)?;
                host.attach(process, Box::new(Follower), session.report_beginning())?;
                return Ok(Some(self.attached(session)));
            }
            Progress::Continue if self.traps.as_ref() == Some(&traps) => {}
            Progress::Continue => {
                host.attach(process, Box::new(Follower), self.traps.insert(traps).clone())?;
            }
        }
        Ok(None)
    }

    /// Returns the next traps, and the session if gdb has taken over.
    fn stop(
        &mut self,
        snapshot: Snapshot,
        thread: ThreadId,
        trap: Trap,
    ) -> gdb::Result<(Traps, Option<Gdb>)> {
        let own = self.seen.iter().flat_map(|(view, _)| &view.threads).find(|it| it.id == thread);
        let progress =
            own.map(|own| self.travel.stop(Position::of(&snapshot, thread), own.tid, trap));
        match progress {
            Some(Progress::Rewind) => self.rewind(),
            Some(Progress::Arrived(Some(trap))) => {
                let mut session = self.resume(snapshot.clone())?;
                Ok((session.report_trap(snapshot, thread, trap), Some(self.attached(session))))
            }
            _ => Ok((self.traps.clone().unwrap_or_default(), None)),
        }
    }

    fn resume(&mut self, snapshot: Snapshot) -> gdb::Result<Session> {
        let (view, now_ns) = self.seen.take().ok_or("the process has not run")?;
        Session::resume(
            self.awaited.place(self.travel.subject),
            view,
            snapshot,
            now_ns,
            self.travel.traps_of_gdb(),
        )
    }

    fn attached(&self, session: Session) -> Gdb {
        Gdb::Attached(self.awaited.target.host(), self.travel.subject.process, Box::new(session))
    }

    fn rewind(&self) -> ! {
        self.travel.rewind(&self.awaited.socket.with_file_name(TRAVEL_NOTE))
    }

    /// Is called when the process ends. Returns only if the replay has missed the position at which it was to stop.
    fn end(&mut self) -> String {
        if let Progress::Rewind = self.travel.conclude() {
            self.rewind();
        }
        "gdb cannot go back there, because the replay has not repeated itself".to_owned()
    }
}

impl Gdb {
    fn advance(&mut self, next: gdb::Result<Option<Gdb>>) {
        match next {
            Ok(None) => {}
            Ok(Some(next)) => *self = next,
            Err(error) => *self = Gdb::Over(Err(format!("cannot serve gdb: {error}"))),
        }
    }
}

struct Follower;

impl Watcher for Follower {
    fn before_run(&self, host: &Process) {
        TURN.fetch_add(1, Relaxed);
        let gdb = &mut *lock(&GDB);
        match gdb {
            Gdb::Awaited(awaited) => {
                let next = awaited.attach(host);
                gdb.advance(next);
            }
            Gdb::Travelling(traveller) => {
                let next = traveller.before_run(host);
                gdb.advance(next);
            }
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
        match gdb {
            Gdb::Awaited(awaited) if ending == Ending::Replaced => {
                awaited.first_turns.insert(process, TURN.load(Relaxed) + 1);
            }
            Gdb::Travelling(traveller)
                if traveller.travel.subject.process == process && traveller.seen.is_some() =>
            {
                *gdb = Gdb::Over(Err(traveller.end()));
            }
            _ => {}
        }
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
        let gdb = &mut *lock(&GDB);
        match gdb {
            Gdb::Attached(_, _, session) => session.report_trap(snapshot, thread, trap),
            Gdb::Travelling(traveller) => {
                let mut traps = Traps::default();
                let next = traveller.stop(snapshot, thread, trap).map(|(own, next)| {
                    traps = own;
                    next
                });
                gdb.advance(next);
                traps
            }
            _ => Traps::default(),
        }
    }
}
