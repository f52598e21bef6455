//! What a world reports: events, process exits, log output and escapes.

use std::backtrace::Backtrace;
use std::fmt;
use std::sync::Arc;

use mettle_world::host::Host;

/// Something that a simulated process does, at which a fault can aim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Event {
    /// A write is in the page cache.
    FileWritten,
    /// A file was truncated or extended, and its length is not durable yet.
    FileResized,
    /// A file was created, renamed or removed, and its directory is not synced yet.
    NameChanged,
    /// A sync has begun.
    SyncStarted,
    /// A sync is about to return.
    SyncFinished,
    /// Data was sent while a sync of the same process is under way.
    SentDuringSync,
    /// A connection was accepted.
    ConnectionAccepted,
}

/// Why a process ended by itself.
#[derive(Clone, Debug)]
pub enum Exit {
    /// It exited, or its main function returned. The text says how.
    Ended(String),
    /// A thread panicked, aborted or crashed.
    Panicked(String, Arc<Backtrace>),
}

/// How a process ended, as its parent would see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ExitStatus {
    /// Its main function returned.
    Returned,
    /// It called `exit`. These are the low eight bits of the code.
    Code(i32),
    /// The default action of this signal ended it.
    Signal(i32),
    /// A thread panicked, aborted or crashed.
    Panicked,
}

/// What a process wrote to its standard output or error in one call.
#[derive(Clone, Debug)]
pub struct LogLine {
    /// Simulated time of the write (ns).
    pub at_ns: u64,
    /// The process's host.
    pub host: Host,
    /// The text, in which invalid UTF-8 is replaced.
    pub text: String,
}

/// Counters for a whole run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Threads started.
    pub threads: u64,
    /// Times that another thread took over.
    pub switches: u64,
    /// System calls served.
    pub calls: u64,
    /// Syncs of files and directories.
    pub syncs: u64,
    /// Bytes written to files.
    pub bytes_written: u64,
    /// Bytes sent over TCP and UDP.
    pub bytes_sent: u64,
}

/// The reason why a run cannot be trusted: the simulated code left the simulation, or the simulator failed.
#[derive(Debug)]
pub struct Escape {
    /// What happened. It names the system call, if there was one.
    pub reason: String,
    /// The host of the offending thread, if it is known.
    pub host: Option<Host>,
    /// The stack of the offending thread, if it is known.
    pub backtrace: Option<Backtrace>,
}

impl Escape {
    pub(crate) fn new(reason: impl Into<String>) -> Escape {
        Escape { reason: reason.into(), host: None, backtrace: None }
    }
}

impl fmt::Display for Escape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(host) = self.host {
            write!(f, "{host}: ")?;
        }
        f.write_str(&self.reason)?;
        let Some(backtrace) = &self.backtrace else { return Ok(()) };
        crate::stack::frames(backtrace).iter().try_for_each(|frame| write!(f, "\n    {frame}"))
    }
}

impl std::error::Error for Escape {}
