//! The probes (named points in the server's code) at which a randomly drawn fault may begin.
//!
//! A crash between two steps of an operation tests whether the first step is safe without the second. A scenario may
//! name any probe, but most probes are rarely reached, and a fault that waits for one of those is wasted.

/// Probes inside multi-step operations that many runs reach.
pub const CRASH_PROBES: &[&str] = &[
    "compaction applied",
    "compaction takes another step",
    "consensus append rejected",
    "consensus conflicting entries cut",
    "consensus follower needs a snapshot",
    "consensus leadership handed over",
    "consensus membership changed",
    "consensus read held until the term's first commit",
    "consensus vote given",
    "lease ran out",
    "log cut",
    "member added",
    "member removed",
    "member taken in anew",
    "member takes the state of another",
    "proposal handed out again",
    "snapshot in place",
    "snapshot sent",
    "snapshot takes another chunk",
    "snapshot written, not yet in place",
    "wal entries overwritten",
    "wal segment recycled",
    "wal segment rolled",
    "wal segments removed",
    "wal written, not yet synced",
    "watcher is behind the recent changes",
];
