//! The impact of each fault on availability. The availability checks exempt only failures within this impact.
//!
//! The *target* is the set of members that the fault is applied to. A *slowed* member or link still works, with higher
//! latency.

/// The part of the system that a fault may make unavailable or slow while it is active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultImpact {
    /// The fault exempts no failure from the availability checks.
    Nothing,
    /// The target members are unavailable.
    Group,
    /// The target members are slowed.
    GroupSlowed,
    /// The target members are slowed one at a time, and a leader among them transfers its leadership.
    EachInTurn,
    /// All members are unavailable.
    Everybody,
    /// All members are slowed.
    EverybodySlowed,
    /// The links between the target and the other members are down.
    Across,
    /// The links between the target and the other members are slowed.
    AcrossSlowed,
    /// All links of the target members are down. The key `between`, or a link as the target, selects other links.
    Links,
    /// The same links as for `Links` are slowed.
    LinksSlowed,
    /// The target's connections to other members break, and so do its client connections unless the target is a link.
    Connections,
    /// The links between the target members and their clients are down.
    Clients,
    /// Watch streams on the target members may stall or break.
    Streams,
    /// Calls to the target members may fail.
    Calls,
    /// Calls to any member may fail.
    AllCalls,
}

/// The state of a member's process while a fault affects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessState {
    /// The process keeps running.
    Running,
    /// The process is paused, and keeps its memory.
    Frozen,
    /// The process has exited.
    Down,
}
