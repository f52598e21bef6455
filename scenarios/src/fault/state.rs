//! The states of a member that a fault can wait for.

/// A condition that holds for a member over some time. A member can be in several at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemberState {
    /// The process has started, but not yet its event loop.
    Starting,
    /// The member knows no leader.
    Leaderless,
    /// The member has voted for itself, and waits for the other votes.
    Candidate,
    /// The member leads, and has committed no entry of its term.
    NewLeader,
    /// The member leads, and has uncommitted entries.
    Uncommitted,
    /// The member has entries that are not yet durable.
    Unsynced,
    /// The member has committed entries that are not yet applied.
    Unapplied,
    /// The member leads, and searches for the end of a follower's log.
    Probing,
    /// The member leads, and sends a snapshot.
    SendingSnapshot,
    /// The member writes a new state file, from a snapshot or to defragment.
    ReplacingState,
}

impl MemberState {
    /// Every state, with its name in `after = "state:NAME"` and its description.
    pub const ALL: [(MemberState, &'static str, &'static str); 10] = [
        (Self::Starting, "starting", "has started its process, but not yet its event loop"),
        (Self::Leaderless, "leaderless", "knows no leader"),
        (Self::Candidate, "candidate", "has voted for itself, and waits for the other votes"),
        (Self::NewLeader, "new_leader", "leads, and has committed no entry of its term"),
        (Self::Uncommitted, "uncommitted", "leads, and has uncommitted entries"),
        (Self::Unsynced, "unsynced", "has entries that are not yet durable"),
        (Self::Unapplied, "unapplied", "has committed entries that are not yet applied"),
        (Self::Probing, "probing", "leads, and searches for the end of a follower's log"),
        (Self::SendingSnapshot, "sending_snapshot", "leads, and sends a snapshot"),
        (
            Self::ReplacingState,
            "replacing_state",
            "writes a new state file, from a snapshot or to defragment",
        ),
    ];

    /// Returns the state's name, such as `new_leader`.
    pub fn word(self) -> &'static str {
        MemberState::ALL[self as usize].1
    }

    pub(super) fn named(word: &str) -> Option<MemberState> {
        MemberState::ALL.iter().find(|it| it.1 == word).map(|it| it.0)
    }
}
