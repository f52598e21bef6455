//! What the consensus of a member hears and says, in the order in which that happens.

use super::HOOK;

/// What a member knows of itself at a moment.
#[derive(Clone, Copy, Debug, Default)]
pub struct Own<'a> {
    /// The member's id.
    pub id: u64,
    /// The member's term.
    pub term: u64,
    /// Who leads that term; 0 for nobody.
    pub leader: u64,
    /// The first entry of the log.
    pub first: u64,
    /// The last entry of the log.
    pub last: u64,
    /// The term of the last entry.
    pub last_term: u64,
    /// The log is on the disk up to here.
    pub durable: u64,
    /// The log is committed up to here.
    pub commit: u64,
    /// The log is applied up to here.
    pub applied: u64,
    /// For so many ticks the member holds that its state machine has stood still.
    pub idle_ticks: u32,
    /// The voters of the membership in force.
    pub voters: &'a [u64],
    /// The election timeout that is configured.
    pub election_ticks: u32,
    /// The interval of heartbeats that is configured.
    pub heartbeat_ticks: u32,
}

/// A message, as far as rules look into messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Note {
    /// The other member.
    pub peer: u64,
    /// The message's term.
    pub term: u64,
    /// What the message says.
    pub word: Word,
}

/// The kinds of messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Word {
    /// Asks for a pre-vote, with term and index of the asker's last entry.
    PreVote((u64, u64)),
    /// Asks for a vote.
    Vote {
        /// Term and index of the asker's last entry.
        log: (u64, u64),
        /// Whether a leader wishes the election.
        transfer: bool,
    },
    /// A pre-vote is given.
    PreVoteGranted,
    /// A vote is given.
    VoteGranted,
    /// A vote or a pre-vote is not given.
    Refused,
    /// Entries, or none.
    Append {
        /// The entry before the first.
        prev: u64,
        /// The last entry, or `prev`.
        last: u64,
    },
    /// More is committed; the log was sent up to this entry.
    Committed(u64),
    /// The log matches up to this entry.
    Accepted(u64),
    /// The log does not match; at best it matches up to this entry.
    Rejected(u64),
    /// The leader is alive.
    Heartbeat {
        /// What is committed.
        commit: u64,
        /// The round of reads; 0 for none.
        round: u64,
    },
    /// The answer to a heartbeat of this round.
    HeartbeatAnswer(u64),
    /// Leadership is handed over.
    TimeoutNow,
    /// A snapshot was installed.
    Snapshot,
    /// A proposal, or a read's question or answer.
    Other,
}

/// One thing that happens in the consensus of a member.
#[derive(Clone, Copy, Debug)]
pub enum Talk<'a> {
    /// A tick is about to pass.
    Tick(Own<'a>),
    /// The member is about to act on a message.
    Hears(Own<'a>, Note),
    /// The member has made a message, which may still wait for the disk.
    Says(Note),
    /// The member has acted on the message that it heard last, and is in this term.
    Acted(u64),
    /// The member is asked for a read index: by whom, and the name of the question.
    Asked(Own<'a>, (u64, &'a [u8])),
    /// The member answers such a question with an index.
    Confirms(Own<'a>, (u64, &'a [u8]), u64),
    /// The reads that wait at the member begin a round.
    BeginsReads,
    /// The member asks for an index for the reads of the round: the name of the question.
    Seeks(&'a [u8]),
    /// The member serves the reads of the round by the answer to this question.
    Finds(&'a [u8]),
    /// The member chooses this one to hand over to. Nobody has told the member whom to choose.
    Chooses(Own<'a>, u64),
}

/// Tells the hook, if there is one.
pub fn talk<'a>(talk: impl FnOnce() -> Talk<'a>) {
    if let Some(hook) = HOOK.get() {
        hook.talk(&talk());
    }
}
