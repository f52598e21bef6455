//! One process of a simulated member: how it boots, and why it exits.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use mettle_observe::model::Flags;
use mettle_observe::spec::RunSpec;
use mettle_world::disk::FileClass;
use mettle_world::member::Member;

/// The future of a member's process. It stays on the simulation thread, so it need not be `Send`.
pub type Process = Pin<Box<dyn Future<Output = Result<(), Ended>>>>;

/// What a member's process is started with.
#[derive(Clone, Debug)]
pub struct Boot {
    /// The member.
    pub member: Member,
    /// The boot number, counted from 1.
    pub number: u64,
    /// The plan, whose cluster settings the member should apply.
    pub spec: Arc<RunSpec>,
    /// The flags that set its identity and its cluster.
    pub flags: Flags,
    /// Whether the member joins an existing cluster instead of bootstrapping one.
    pub joins: bool,
    /// Whether the member uses a different peer port than in the initial cluster configuration.
    pub has_moved: bool,
    /// Whether the member writes the file formats of the previous version.
    pub is_downgraded: bool,
    /// The backend quota in bytes, or `None` for no quota.
    pub quota_bytes: Option<u64>,
}

/// The reason why a member exited on its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ended {
    /// A human-readable description.
    pub reason: String,
    /// The kind of disk fault that can explain the exit.
    pub cause: Cause,
    /// Whether the member cannot trust its disk, and so must not be restarted.
    pub for_good: bool,
}

impl Ended {
    /// Creates an exit that no disk fault explains.
    pub fn own(reason: impl fmt::Display) -> Ended {
        Ended { reason: reason.to_string(), cause: Cause::Own, for_good: false }
    }
}

/// The kind of disk fault that can explain a member's exit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// An I/O operation on files of this class failed.
    Error(FileClass),
    /// Files of this class are corrupt.
    Damaged(FileClass),
    /// Files of this class have lost data, or belong to another member.
    Lost(FileClass),
    /// A graceful stop timed out because the disk did not respond or the process was paused.
    Hung,
    /// No disk fault can cause this exit.
    Own,
}
