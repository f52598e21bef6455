//! The reasons why a guest cannot start or continue.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use nix::errno::Errno;

/// The result of an operation on a guest.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A failure of the simulation. It must never become the result of a guest's call.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The machine refuses to trace a child, or to fix its addresses.
    #[error(
        "ptrace or personality(ADDR_NO_RANDOMIZE) is not permitted here: {0}; check the container's seccomp \
         profile, that kernel.yama.ptrace_scope is at most 1, and that no debugger follows child processes"
    )]
    NotPermitted(io::Error),
    /// The file is not a program that can be run.
    #[error("cannot run {path:?}: {reason}")]
    Program {
        /// The path as it was given.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// A thread exceeded the compute limit.
    #[error(
        "a thread computed for {limit:?} without making a system call or repeating its state, near {address:#x}"
    )]
    Stuck {
        /// Where it was interrupted. This differs between runs.
        address: u64,
        /// The limit, in CPU time.
        limit: Duration,
    },
    /// A thread waits in a loop that counts its turns, and that the guest was not told of.
    #[error(
        "a thread waits in a loop that makes no system call and counts its turns, at {address:#x}"
    )]
    CountingLoop {
        /// An instruction that every turn passes. It is the same in equal runs.
        address: u64,
        /// The first bytes there.
        code: u64,
    },
    /// The guest did something that cannot be simulated.
    #[error("{0} is not simulated")]
    Unsupported(&'static str),
    /// The real process no longer answers.
    #[error("the traced process was killed from outside, or was started by another thread")]
    Lost,
    /// A real system call failed.
    #[error("the real machine cannot run the traced process: {0}")]
    Host(#[from] io::Error),
}

impl From<Errno> for Error {
    fn from(errno: Errno) -> Error {
        if errno == Errno::ESRCH { Error::Lost } else { Error::Host(errno.into()) }
    }
}

/// The guest could not access this memory itself: EFAULT.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("bad address")]
pub struct BadAddress;

impl From<BadAddress> for Error {
    fn from(_: BadAddress) -> Error {
        Errno::EFAULT.into()
    }
}
