//! The ordered trace of a member's Raft events, which the simulator checks against the protocol's rules.

use super::HOOK;

/// A member's Raft state at the time of an event.
#[derive(Clone, Copy, Debug, Default)]
pub struct RaftState<'a> {
    /// The member's id.
    pub id: u64,
    /// The member's term.
    pub term: u64,
    /// The leader of that term; 0 if unknown.
    pub leader: u64,
    /// The first index in the log.
    pub first: u64,
    /// The last index in the log.
    pub last: u64,
    /// The term of the last entry.
    pub last_term: u64,
    /// The last log index that is durable on disk.
    pub durable: u64,
    /// The commit index.
    pub commit: u64,
    /// The applied index.
    pub applied: u64,
    /// Ticks for which the state machine has had entries to apply but made no progress.
    pub idle_ticks: u32,
    /// The voters of the current configuration.
    pub voters: &'a [u64],
    /// The configured election timeout, in ticks.
    pub election_ticks: u32,
    /// The configured heartbeat interval, in ticks.
    pub heartbeat_ticks: u32,
}

/// The parts of a Raft message that the simulator's checks inspect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MessageSummary {
    /// The id of the other member.
    pub peer: u64,
    /// The message's term.
    pub term: u64,
    /// The message's type and main fields.
    pub word: MessageKind,
}

/// The type of a Raft message, with the fields that checks need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageKind {
    /// A pre-vote request, with the term and index of the candidate's last entry.
    PreVote((u64, u64)),
    /// A vote request.
    Vote {
        /// The term and index of the candidate's last entry.
        log: (u64, u64),
        /// Whether the election is part of a leadership transfer.
        transfer: bool,
    },
    /// A response that grants a pre-vote.
    PreVoteGranted,
    /// A response that grants a vote.
    VoteGranted,
    /// A response that rejects a vote or pre-vote.
    Refused,
    /// An `AppendEntries` request, possibly empty.
    Append {
        /// The index just before the first entry of the message.
        prev: u64,
        /// The index of the last entry, or `prev` if the message is empty.
        last: u64,
    },
    /// A notice that the commit index advanced, with the last index sent to the follower.
    Committed(u64),
    /// A successful append response, with the match index.
    Accepted(u64),
    /// A rejected append, with the highest index at which the logs might match.
    Rejected(u64),
    /// A heartbeat from the leader.
    Heartbeat {
        /// The commit index sent to the follower.
        commit: u64,
        /// The `ReadIndex` round that the heartbeat confirms; 0 if none.
        round: u64,
    },
    /// A heartbeat response, with the heartbeat's `ReadIndex` round.
    HeartbeatAnswer(u64),
    /// The leader's order to campaign immediately, sent to transfer leadership.
    TimeoutNow,
    /// A snapshot was installed.
    Snapshot,
    /// A forwarded proposal, or a `ReadIndex` request or response.
    Other,
}

/// One event in a member's Raft module.
#[derive(Clone, Copy, Debug)]
pub enum RaftEvent<'a> {
    /// The member is about to process a tick.
    Tick(RaftState<'a>),
    /// The member is about to handle a message.
    Hears(RaftState<'a>, MessageSummary),
    /// The member queued a message, which may still wait for an fsync before it is sent.
    Says(MessageSummary),
    /// The member finished handling the last message, and is now in this term.
    Acted(u64),
    /// The member received a `ReadIndex` request: the requester's id and the request context.
    Asked(RaftState<'a>, (u64, &'a [u8])),
    /// The member responds to a `ReadIndex` request: the requester's id, the request context and the read index.
    Confirms(RaftState<'a>, (u64, &'a [u8]), u64),
    /// The member starts a `ReadIndex` round for its pending reads.
    BeginsReads,
    /// The member sends a `ReadIndex` request with this context for the current round.
    Seeks(&'a [u8]),
    /// The member completes the current round using the `ReadIndex` response with this context.
    Finds(&'a [u8]),
    /// The member picks this peer as the target of a leadership transfer for which no target was specified.
    Chooses(RaftState<'a>, u64),
}

/// Reports a Raft event, if a hook is installed.
pub fn raft_event<'a>(event: impl FnOnce() -> RaftEvent<'a>) {
    if let Some(hook) = HOOK.get() {
        hook.raft_event(&event());
    }
}
