//! What a plan says about its place in a sweep's portfolio.

use serde::{Deserialize, Serialize};

/// A boot that several runs share. Until their traffic begins, such runs are the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Boot {
    /// The seed of every random stream until then.
    pub seed: u64,
    /// The time within which the nodes must be ready, and each script of the setup must end.
    pub within_ns: u64,
}

/// A kind of run that is cheaper than a full one, because it looks for one kind of bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Focus {
    /// A few seconds of dense faults.
    Short,
    /// Faults that outlast the system's timeouts.
    LongFaults,
    /// Threads that are held at random places.
    HeldThreads,
    /// What lies beyond something new that an earlier run has reached.
    Continuation,
}
