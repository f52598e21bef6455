//! What a world reports: process exits, log output and escapes.

use std::backtrace::Backtrace;
use std::fmt;
use std::sync::Arc;

use mettle_world::host::Host;

/// Why a process ended by itself.
#[derive(Clone, Debug)]
pub enum Exit {
    /// It exited, or its main function returned. The text says how.
    Ended(String),
    /// A thread panicked, aborted or crashed.
    Panicked(String, Arc<Backtrace>),
}

/// How the message of [`Exit::Panicked`] begins if SIGABRT has ended the process.
pub(crate) const ABORTED: &str = "the process aborted";

impl Exit {
    /// Returns whether SIGABRT has ended the process.
    pub fn is_abort(&self) -> bool {
        matches!(self, Exit::Panicked(message, _) if message.starts_with(ABORTED))
    }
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
